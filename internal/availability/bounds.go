package availability

import "time"

// The bounds on gaps. A shard without a working owner needs one of the excuses in excuses.go at every instant.
const (
	// Slack is how long Weir may take to start a shard once nothing keeps it from doing so.
	Slack = 2 * time.Second
	// Election is how long the servers may take to elect a leader, and the workers to find it.
	Election = 2 * time.Second
	// Backoff is the longest delay after a handler has failed within QuickFailure of its start. Later failures have none.
	Backoff      = 3 * time.Second
	QuickFailure = time.Second
	// SuspectWait is the further delay of a shard that has been lost with its worker SuspectLosses times in a row.
	SuspectWait   = 10 * time.Second
	SuspectLosses = 3
	// IsolationBackoff is the longest delay between the attempts of a shard that kills its process.
	IsolationBackoff = 30 * time.Second
	// Learning is how long a poison shard or a bad release may keep interrupting healthy shards.
	Learning = time.Minute
	// ProbationMargin is added to one and a half times the life of a crashing worker. An older worker is known to be better.
	ProbationMargin = 5 * time.Second
	// MinShare is the share of each ShareWindow in which healthy shards must work, apart from the waits that no policy can avoid.
	MinShare    = 0.9
	ShareWindow = time.Minute

	// commitTime is how long a report may take to be committed.
	commitTime = 100 * time.Millisecond
	// commitsPerStart counts the log writes, of the leader and then of a follower, between the end of one owner and the start of
	// the next: two commands, each of which may wait for an earlier one.
	commitsPerStart = 8
)

// The bounds on reports.
const (
	// Lag is how far a report may be behind the records. It is also how long Weir may take a silent worker for alive.
	Lag = 3 * time.Second
	// Tolerance is for how long, within any ToleranceWindow, reports may contradict even the records of the last Lag.
	Tolerance       = 3 * time.Second
	ToleranceWindow = 20 * time.Second
	// Settling is how long after the last trouble health may still be other than ok.
	Settling = time.Minute
)
