// Package availability checks that every shard of a group had a working owner, and that Weir told the truth about it.
//
// Its input is what the workers and the test have recorded themselves. Weir's own reports are only compared with those records, and
// never excuse a gap. The package is pure, so that simulations, fault tests and benchmarks share one definition. The bounds
// are listed in docs/internals/availability.md.
package availability

import "time"

// Run is the record of one group. All times are offsets from an origin that the caller chooses.
type Run struct {
	Group string
	// Span is the time that is checked and measured. The records may extend beyond it.
	Span Interval
	// Lease, StopGrace and ProgressDeadline are the workers' settings.
	Lease, StopGrace, ProgressDeadline time.Duration

	Shards  []Shard
	Workers []Worker
	// Outages are the faults that left the servers without a quorum or a leader. The loss of a leader is an interval of no length:
	// the checker adds the time of the election.
	Outages []Interval
	// SlowDisks are the times at which the servers took longer to commit.
	SlowDisks []SlowDisk
	Defects   []Defect
	Reports   []Report
	// Coincidence selects the longer bounds of coincidence.go. A caller that sets it must also check that few runs need it.
	Coincidence bool
}

// Defect is a time in which a poison shard or a bad release was present. Weir has [Learning] to contain it.
type Defect struct {
	Interval
	// Shard names a poison shard, which kills every process that runs it. It is empty for a bad release.
	Shard string
}

// Shard is the record of one shard.
type Shard struct {
	Name       string
	Ownerships []Ownership
	// Broken is when the shard could work on no worker, for example because its database was down. A poison shard is a [Defect].
	Broken []Interval
}

// Ownership is one call of a handler.
type Ownership struct {
	// Worker is the ID of the process.
	Worker string
	// Held lasts until the handler returned or its process ended.
	Held Interval
	// Work is when the handler made progress. [Steps] computes it from the times of single steps.
	Work []Interval
	// Canceled is when the handler was told to stop, or 0. It matters only for a handler that is slow to return.
	Canceled time.Duration
	// Failed marks a handler that returned an error before it was canceled, and Stuck one that hung after its last work.
	Failed, Stuck bool
}

// Worker is the record of one process.
type Worker struct {
	// ID is unique. Name is the name under which the process registers, and may be left empty if no other process has the same.
	ID, Name string
	Alive    Interval
	// Killed means that the process ended without a goodbye.
	Killed bool
	// Defective marks a process of a bad release.
	Defective bool
	// Crashed means that the application itself has killed the process: through its release, a poison shard or a stuck handler.
	Crashed bool
	// Unreachable is when the process was paused, or partitioned from the servers.
	Unreachable []Interval
	// Ineligible is when it could not be given shards for another reason, such as a drain or its shutdown.
	Ineligible []Interval
}

// SlowDisk is a time in which every write to the servers' log took Write.
type SlowDisk struct {
	Interval
	Write time.Duration
}

// Report is one sample of what Weir said about the group. Take one about every second from each source.
type Report struct {
	At time.Duration
	// Source names the surface, such as "GetGroup" or "metrics". Each is checked by itself.
	Source string
	// Health is the value of weir.v1.Group.health.
	Health           string
	Running, Workers int
	// NamesShards marks a source that says which shard is killing its workers. Isolated is that shard, if there is one.
	NamesShards bool
	Isolated    string
}
