package availability

import "time"

// ServiceRun is the record of a group that serves requests. Its Shards are keys, so that resizes do not change them, and an ownership
// lasts from the end of the warm-up until the shard begins to stop.
type ServiceRun struct {
	Run

	// Load is how long a warm-up takes. WarmUpTimeout and StreamGrace are the workers' settings.
	Load, WarmUpTimeout, StreamGrace time.Duration

	Calls       []Call
	Streams     []Stream
	Faults      []Fault
	FailedLoads []FailedLoad
}

// FailedLoad is a warm-up that failed or hung.
type FailedLoad struct {
	Interval

	// Keys are those of its shard. Hung means that it returned only when it was canceled.
	Keys []string
	Hung bool
}

// Outcome is what a caller has learned of its request.
type Outcome string

// The outcomes.
const (
	Served      Outcome = "served"
	Failed      Outcome = "failed" // the handler has responded with an error
	NotExecuted Outcome = "not-executed"
	Unknown     Outcome = "unknown"
)

// Call is a request that increments the counter of a key, as its caller saw it.
type Call struct {
	Interval

	// Keys holds the request's key, and then those that its handler calls.
	Keys []string
	// Entry is the ID of the worker to which it was sent. It is empty for a direct client.
	Entry   string
	Outcome Outcome
	// Withdrawn marks a nested call whose outer request has ended first. Only that request had to be served.
	Withdrawn bool
	// Response is the body, or the error.
	Response string
	// Commits has the counter's value in the store after each execution. A served call must have received the only one.
	Commits []string
}

// Stream lasts from its response's header until its caller saw it end.
type Stream struct {
	Interval

	// Entry and Owner are IDs of workers.
	Key, Entry, Owner string
}

// Fault is a time in which a worker ran its shards, but could not serve their callers.
type Fault struct {
	Interval

	Worker string
	// Unreachable means that its address was wrong. Otherwise its handler failed every request, at the times in Errors.
	Unreachable bool
	Errors      []time.Duration
}

// CallCounts says how much a run has checked.
type CallCounts struct {
	// Prompt counts the calls that were served within [Slack], and so needed no excuse.
	Calls, Prompt, Streams int
}

// Plus returns the sums.
func (c CallCounts) Plus(d CallCounts) CallCounts {
	return CallCounts{c.Calls + d.Calls, c.Prompt + d.Prompt, c.Streams + d.Streams}
}

// CountCalls summarizes the callers' records.
func CountCalls(run ServiceRun) CallCounts {
	counts := CallCounts{Calls: len(run.Calls), Streams: len(run.Streams)}
	for _, c := range run.Calls {
		if c.Outcome == Served && c.Length() <= Slack {
			counts.Prompt++
		}
	}
	return counts
}
