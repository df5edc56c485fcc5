package fault

import (
	"slices"
	"time"
)

// overlapWindow is how long other faults come without waiting after a procedure has begun. Later a fault that comes alone gives
// the procedure the calm that it may need to finish.
const overlapWindow = 4 * time.Second

// adjust fits a cue to the required kinds and to the running procedure. It returns false for a cue to skip.
func (c *Conductor) adjust(next cue, elapsed time.Duration) (cue, bool) {
	if since, running := c.procedureSince(); running {
		if time.Since(since) < overlapWindow {
			next.alone, next.trigger, next.pause = false, "", max(next.pause, 100*time.Millisecond)
		}
		return next, !next.kind.Procedure
	}
	for i, k := range c.Required {
		switch {
		case c.hasBegun(k):
		case elapsed < time.Duration(i+1)*c.Spacing:
			return next, !next.kind.Procedure
		default:
			return cue{kind: k, alone: true, pause: 100 * time.Millisecond, lasts: k.Most, seed: next.seed}, true
		}
	}
	return next, next.kind.Needs&Rewinds == 0 || !c.hasBegun(next.kind)
}

// Pending reports whether a required kind is still to come.
func (c *Conductor) Pending() bool {
	return !c.failed() && slices.ContainsFunc(c.Required, func(k *Kind) bool { return !c.hasBegun(k) })
}

func (c *Conductor) hasBegun(k *Kind) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.ContainsFunc(c.active, func(in *injury) bool { return in.kind == k }) || Completed(c.records, k.Name) > 0
}

func (c *Conductor) procedureSince() (since time.Time, running bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, in := range c.active {
		if in.kind.Procedure {
			return in.since, true
		}
	}
	return since, false
}
