package fault

import (
	"context"
	"slices"
	"time"
)

// overlapWindow is how long other faults come without waiting after a procedure has begun. Later a fault that comes alone gives
// the procedure the calm that it may need to finish.
const overlapWindow = 4 * time.Second

// adjust adapts a planned fault to the required kinds and the running procedure. It returns false to skip the fault.
func (c *Conductor) adjust(next plannedFault, elapsed time.Duration) (plannedFault, bool) {
	if c.rarelyHits() {
		next.trigger = ""
	}
	if in := c.runningProcedure(); in != nil {
		if time.Since(in.since) < overlapWindow {
			next.alone, next.trigger, next.pause = false, "", max(next.pause, 100*time.Millisecond)
		}
		return next, !next.kind.serial()
	}
	for i, k := range c.Required {
		switch {
		case c.hasBegun(k):
		case elapsed < time.Duration(i+1)*c.Spacing:
			return next, !next.kind.Procedure
		default:
			return plannedFault{kind: k, alone: true, pause: 100 * time.Millisecond, lasts: k.Most, seed: next.seed}, true
		}
	}
	if c.rarelyOverlaps() {
		next.alone = false
		return next, next.kind.Takes != Majority
	}
	return next, next.kind.Needs&Rewinds == 0 || !c.hasBegun(next.kind)
}

// serial kinds exclude each other. A server that joins could supply the entries that snapshot-rejoin wants compacted.
func (k *Kind) serial() bool { return k.Procedure || k.Name == SnapshotRejoin }

// rarelyHits reports whether the run is close to missing its minimum share of faults that hit work in flight, although there is
// such work. Faults then wait longer for it.
func (c *Conductor) rarelyHits() bool {
	share := c.share((*Record).Hit)
	return share > 0 && share < 0.6
}

// rarelyOverlaps reports the same of the share of overlapping faults, if the run has a kind that can overlap any other.
func (c *Conductor) rarelyOverlaps() bool {
	return c.share(func(r *Record) bool { return r.Overlaps > 0 || r.Trigger != "" }) < 0.3 &&
		slices.ContainsFunc(c.Kinds, func(k *Kind) bool { return k.Takes == Nothing && !k.Procedure })
}

// share returns the fraction of finished faults that have a property, or 1 while there are too few to tell.
func (c *Conductor) share(has func(*Record) bool) float64 {
	const enough = 8
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.records) < enough {
		return 1
	}
	n := 0.0
	for i := range c.records {
		if has(&c.records[i]) {
			n++
		}
	}
	return n / float64(len(c.records))
}

// Extend returns when every required kind has begun. If a restore is under way, it also leaves time for faults after it, which
// costs little: a restored cluster places nothing for 37 s.
func (c *Conductor) Extend(ctx context.Context) {
	const afterRestore = 20 * time.Second
	for end := time.Now(); ctx.Err() == nil && !c.failed(); sleep(ctx, 50*time.Millisecond) {
		if in := c.runningProcedure(); in != nil && in.kind.Needs&Rewinds != 0 {
			end = time.Now().Add(afterRestore)
		}
		if !c.pending() && !time.Now().Before(end) {
			return
		}
	}
}

func (c *Conductor) pending() bool {
	return slices.ContainsFunc(c.Required, func(k *Kind) bool { return !c.hasBegun(k) })
}

func (c *Conductor) hasBegun(k *Kind) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.ContainsFunc(c.active, func(in *activeFault) bool { return in.kind == k }) || Completed(c.records, k.Name) > 0
}

func (c *Conductor) runningProcedure() *activeFault {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, in := range c.active {
		if in.kind.serial() {
			return in
		}
	}
	return nil
}
