package availability

import "time"

// The bounds on gaps. A shard without a working owner needs one of the excuses in excuses.go at every instant.
//
// Each bound is a promise to users, in terms of what they can observe. None is derived from the scheduler's rules: a checker that
// repeated those rules would accept whatever they do. If a scheduler misses a bound, change the scheduler, or change the promise in
// the manual.
const (
	// Slack is how long Weir may take to start a shard once nothing keeps it from doing so.
	Slack = 2 * time.Second
	// Election is how long the servers may take to elect a leader, and the workers to find it.
	Election = 2 * time.Second
	// Retry is the longest pause between the attempts of a shard that keeps failing.
	Retry = 3 * time.Second
	// Learning is how long a poison shard or a bad release may keep interrupting healthy shards.
	Learning = time.Minute
	// A shard that is lost CrashLoop times within Learning cannot be told from one that kills its workers. Weir may then take
	// Diagnosis longer to start it.
	CrashLoop = 3
	Diagnosis = 10 * time.Second
	// Recovery is the longest pause between the attempts of a poison shard, and so bounds its wait after a repair.
	Recovery = 30 * time.Second
	// Established is the age from which Weir must prefer a healthy worker to those of a release that keeps crashing.
	Established = 30 * time.Second
	// MinContainment is for how long each defect must be observed after Learning. A shorter time could fall between two crashes.
	MinContainment = 30 * time.Second
	// MinShare is the share of each ShareWindow in which healthy shards must work, apart from the waits that no policy can avoid.
	MinShare    = 0.9
	ShareWindow = time.Minute

	// recordSkew is by how much the record of a handler may end before that of its process.
	recordSkew = 500 * time.Millisecond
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

// The bounds on a worker of a service that runs its shards, but does not serve their callers.
const (
	// Detection is for how long it may own shards unnoticed. If its handler fails, that time begins after EvidentErrors.
	Detection     = 12 * time.Second
	EvidentErrors = 30
	// TrialPause is how long it must have been without shards before it is tried again.
	TrialPause = 20 * time.Second
)
