package worker

import (
	"maps"
	"slices"
	"sync"

	"github.com/weir-project/weir/internal/node/noderuntime"
)

// census counts a worker's handlers, including those that outlast their incarnation.
type census struct {
	mu         sync.Mutex
	shards     map[*Shard]struct{} // those whose handler has been called, until it has returned
	starts     uint64
	failures   map[string]uint64
	load       uint64 // of the handlers that have ended
	lastFailed bool
}

// Counts is a snapshot of a worker's handlers.
type Counts struct {
	// Shards counts the handlers. Working ones still own their shard, and report no stall.
	Shards, Working, Stalled int
	// The remaining fields are totals since the worker's start. Failures are by reason code.
	Starts, Load uint64
	Failures     map[string]uint64
}

// Counts returns a snapshot, in a time that is proportional to the number of shards.
func (w *Worker) Counts() Counts {
	c := &w.census
	c.mu.Lock()
	shards := slices.Collect(maps.Keys(c.shards))
	counts := Counts{Shards: len(shards), Starts: c.starts, Load: c.load, Failures: maps.Clone(c.failures)}
	for _, s := range shards {
		counts.Load += s.load.Load()
	}
	c.mu.Unlock()
	for _, s := range shards {
		if _, stalled := s.stalls.oldest(); stalled {
			counts.Stalled++
		} else if s.ready.Load() && s.Check() == nil { // it fails once the handler has returned
			counts.Working++
		}
	}
	return counts
}

func (c *census) running() []*Shard {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Collect(maps.Keys(c.shards))
}

// Idle reports whether the worker has no shard.
func (w *Worker) Idle() bool {
	w.census.mu.Lock()
	defer w.census.mu.Unlock()
	return len(w.census.shards) == 0
}

func (c *census) begin(s *Shard) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.shards == nil {
		c.shards = map[*Shard]struct{}{}
		// A series that first appears with the value 1 shows no increase, so the usual reasons start at 0.
		c.failures = map[string]uint64{reasonFailed: 0, reasonPanicked: 0, reasonReturned: 0, reasonStuck: 0}
	}
	c.shards[s] = struct{}{}
	c.starts++
}

func (c *census) end(s *Shard, report noderuntime.FinalReport) (empty bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.shards, s)
	c.load += s.load.Load()
	c.lastFailed = failed(report)
	if c.lastFailed {
		c.failures[report.Reason]++
	}
	return len(c.shards) == 0
}

// outOfWork reports whether the worker's last shard has failed, as opposed to a standby, which has none by plan.
func (c *census) outOfWork() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return len(c.shards) == 0 && c.lastFailed
}
