package fsm

import (
	"iter"
	"slices"
)

// This file has rules of [Level5] only. They remain so that its logs replay to the same state, and must not change. Later levels use
// worker_losses.go.
//
// A shard can kill the worker that runs it, and a dead worker cannot say which of its shards did. The state
// therefore keeps the evidence: each shard counts the workers that it has been lost with in a row. The guilty shard is in every
// crash, and the scheduler sends the suspects to different workers, so that shard soon has a higher count than all others.
//
// A record ends when the shard has run clearly longer than it did before its crashes. Nothing is written at that moment, because
// the shard's worker may be dead and not yet expired. The record is updated when the placement ends.

const (
	// RepeatedCrashes is the number of crashes in a row from which a shard is a suspect. Fewer happen to any shard, for example
	// when machines are lost one after another.
	RepeatedCrashes = 3
	// A crash that comes more than promptCrashMS after a shard's start is weak evidence, because unrelated crashes look the same. It
	// takes lateCrashes of those in a row to isolate the shard.
	promptCrashMS = 5_000
	lateCrashes   = 5
	// crashHorizonMS is the longest run of a shard, or life of a worker, that says anything about the cause of its end.
	crashHorizonMS = 300_000
	// proofMarginMS covers the error in the time of a crash, which is known only from the worker's last heartbeat.
	proofMarginMS = 2_000
	// The run that clears an isolated shard doubles with each crash that it has alone, up to maxDoubledProofMS.
	maxDoubledProofMS = 30_000
	maxProofDoublings = 4
)

// ShardCrashes describes the crashes of workers that a shard has been lost in, without a long run between them. Only [Level5]
// maintains it, and it is zero for a changefeed's table.
type ShardCrashes struct {
	Count uint32
	// Suspects is the number of shards in the latest crash that had at least that count, this one included.
	Suspects uint32
	// SingledOut counts the latest crashes in which it was a suspect, and no other shard had as high a count. A crash that comes after a
	// clearly different run than the earlier ones begins a new count.
	SingledOut uint32
	// RanMS is how long it ran before a crash, and ProofMS how long it still has to run to be cleared.
	RanMS, ProofMS uint64
}

// Isolated reports whether the shard is taken to kill its workers.
func (c ShardCrashes) Isolated() bool {
	return c.SingledOut > 0 && (c.Prompt() || c.Count >= lateCrashes)
}

// Prompt reports whether the crashes came right after the shard's start.
func (c ShardCrashes) Prompt() bool { return c.RanMS <= promptCrashMS }

// IsolatedShards yields the group's shards whose record says that they are isolated, oldest first.
func (d *data) IsolatedShards(group ChangefeedID) iter.Seq2[Table, Dispatcher] {
	return func(yield func(Table, Dispatcher) bool) {
		for id := range d.isolated.of(uint64(group)) {
			t, _ := d.Table(TableID(id))
			for row := range d.DispatchersOfTable(t.ID) {
				if !yield(t, row) {
					return
				}
			}
		}
	}
}

// replayRun is called when a running shard is stopped or fails while its worker lives. Short runs add up, so that a shard that
// restarts after rare errors is cleared too.
func (s *State) replayRun(row *Dispatcher) {
	if s.recordsLosses() || row.Phase != Running {
		return
	}
	n, _ := s.NodeOf(row.Incarnation)
	if lost := n.Status == NodeStatusExpired || n.Status == NodeStatusExited; lost || !s.recordsShardRuns(&n) {
		return
	}
	t, _ := s.Table(row.Table)
	switch ranMS := s.ranMS(row); {
	case t.Crashes.Count == 0:
		return
	case ranMS >= t.Crashes.ProofMS:
		t.Crashes = ShardCrashes{}
	default:
		t.Crashes.ProofMS -= ranMS
	}
	s.setTable(t)
}

// workerCrash is what is known of a crash; see undetectedMS.
type workerCrash struct {
	undetectedMS, slackMS uint64
	// usualAge means that the worker has died at the usual age of its group's workers, and together that another worker was lost at
	// the same time. Both suggest another cause, so the evidence against an isolated shard does not grow.
	usualAge, together bool
	expired            bool
}

// blameShards records a worker's crash for each of its shards. It returns true if one of them was isolated already, and so
// explains the crash.
func (s *State) blameShards(n Node, crash workerCrash) (explained bool) {
	var shards []Table
	var counts []uint32
	for _, row := range slices.Collect(s.DispatchersOn(n.Incarnation)) {
		if row.Phase == Stopping { // the time for which it ran is no longer known
			continue
		}
		// A worker is silent for a whole lease before it expires, and renews that several times in half a lease.
		if crash.expired && row.Phase == Starting && s.meta.TimeMS-row.PhaseMS < (crash.undetectedMS-crash.slackMS)/2 {
			continue // it was placed on a worker that was dead already
		}
		t, _ := s.Table(row.Table)
		wasIsolated := t.Crashes.Isolated()
		ranMS := s.ranMS(&row) - min(s.ranMS(&row), crash.undetectedMS)
		if wasIsolated && row.Phase == Starting { // it may never have started, so this crash cannot contradict the earlier ones
			ranMS = t.Crashes.RanMS
		}
		t.Crashes = t.Crashes.after(ranMS)
		explained = explained || (wasIsolated && t.Crashes.Count >= RepeatedCrashes)
		shards, counts = append(shards, t), append(counts, t.Crashes.Count)
	}
	slices.Sort(counts)
	doubtful := crash.usualAge || crash.together
	for _, t := range shards {
		c := &t.Crashes
		fewer, _ := slices.BinarySearch(counts, c.Count)
		c.Suspects = uint32(len(counts) - fewer)
		if c.Count >= RepeatedCrashes && c.Suspects == 1 && (c.SingledOut == 0 || !doubtful) {
			c.SingledOut++
		}
		c.ProofMS = min(2*c.RanMS+crash.slackMS+proofMarginMS, crashHorizonMS)
		if c.SingledOut > 1 {
			c.ProofMS = max(c.ProofMS, min(c.ProofMS<<min(c.SingledOut-1, maxProofDoublings), maxDoubledProofMS))
		}
		s.setTable(t)
	}
	return explained && !crash.usualAge
}

// doubtIsolations is called when some isolated shards may have been blamed wrongly. It takes back as many of the crashes that have
// singled a shard out as doubted returns, except for the first.
func (s *State) doubtIsolations(group ChangefeedID, doubted func(*Dispatcher) uint32) {
	var changed []Table
	for t, row := range s.IsolatedShards(group) {
		if crashes := min(doubted(&row), t.Crashes.SingledOut-1); crashes > 0 {
			t.Crashes.SingledOut -= crashes
			changed = append(changed, t)
		}
	}
	for _, t := range changed {
		s.setTable(t)
	}
}

// after returns the record with one more crash. The run before the first crash says little, because the shard's data may have
// turned bad at any time during it.
func (c ShardCrashes) after(ranMS uint64) ShardCrashes {
	switch {
	case ranMS >= crashHorizonMS:
		return ShardCrashes{Count: 1}
	// A short run in one of the first crashes may be a coincidence, so a prompt crash does not clear the shard yet.
	case ranMS >= c.ProofMS && (c.Count == 0 || c.Count >= RepeatedCrashes || ranMS > promptCrashMS):
		return ShardCrashes{Count: 1, RanMS: ranMS}
	case c.Count == 1:
		return ShardCrashes{Count: 2, RanMS: ranMS}
	}
	next := ShardCrashes{Count: c.Count + 1, RanMS: max(ranMS, c.RanMS-c.RanMS/4)}
	if alike(ranMS, c.RanMS) {
		next.SingledOut = c.SingledOut
	}
	return next
}
