package fault

import (
	"context"
	"slices"
	"time"

	"github.com/weir-project/weir/jepsen/internal/sleep"
)

// For overlapWindow after the start of a procedure, other faults are injected without waiting, so that they overlap it. After
// that, a fault that is planned to run alone waits as usual, which gives the procedure undisturbed time to finish.
const overlapWindow = 4 * time.Second

// adjust changes a planned fault so that the run reaches its minimum counts. It returns false to skip the fault. The first rule
// that applies decides:
//
//  1. While a procedure runs, no other procedure starts.
//  2. A required kind that is due replaces the planned fault. While one is not due yet, no procedure starts, because it could
//     still be running then.
//  3. If too few faults have overlapped, this one does not wait for the others to end.
//  4. A kind that rewinds the log is injected only once.
func (s *Scheduler) adjust(next plannedFault, elapsed time.Duration) (plannedFault, bool) {
	if s.rarelyHits() {
		next.trigger = ""
	}
	if f := s.runningProcedure(); f != nil {
		if time.Since(f.since) < overlapWindow {
			next.alone, next.trigger, next.pause = false, "", max(next.pause, 100*time.Millisecond)
		}
		return next, !next.kind.serial()
	}
	for i, k := range s.Required {
		switch {
		case s.hasBegun(k):
		case elapsed < time.Duration(i+1)*s.Spacing:
			return next, !next.kind.Procedure
		default:
			return plannedFault{kind: k, alone: true, pause: 100 * time.Millisecond, lasts: k.Most, seed: next.seed}, true
		}
	}
	if s.rarelyOverlaps() {
		next.alone = false
		return next, next.kind.Takes != Majority
	}
	return next, next.kind.Needs&Rewinds == 0 || !s.hasBegun(next.kind)
}

// serial reports whether a kind must not overlap another serial kind. Besides procedures, that applies to snapshot-rejoin: a
// server that joins could still have the entries that the fault wants compacted, and supply them.
func (k *Kind) serial() bool { return k.Procedure || k.Name == SnapshotRejoin }

// rarelyHits reports whether some faults hit work in flight, but so few that the run may miss its minimum. Faults then wait
// longer for such work, and ignore triggers.
func (s *Scheduler) rarelyHits() bool {
	fraction := s.fraction((*Record).Hit)
	return fraction > 0 && fraction < 0.6
}

// rarelyOverlaps reports whether so few faults overlap or are triggered that the run may miss its minimum. It is false if every
// kind of the run takes a server down or is a procedure, since those may be unable to overlap.
func (s *Scheduler) rarelyOverlaps() bool {
	return s.fraction(func(r *Record) bool { return r.Overlaps > 0 || r.Trigger != "" }) < 0.3 &&
		slices.ContainsFunc(s.Kinds, func(k *Kind) bool { return k.Takes == Nothing && !k.Procedure })
}

// fraction returns the fraction of the healed faults that have a property, or 1 while there are too few to tell.
func (s *Scheduler) fraction(has func(*Record) bool) float64 {
	const enough = 8
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.records) < enough {
		return 1
	}
	n := 0.0
	for i := range s.records {
		if has(&s.records[i]) {
			n++
		}
	}
	return n / float64(len(s.records))
}

// Extend prolongs a run: it returns once every required kind has begun. If a restore is under way, it also waits until 20 s
// after the restore, so that faults hit the restored cluster. That delays the run little, because a restored cluster places no
// dispatcher for 37 s anyway.
func (s *Scheduler) Extend(ctx context.Context) {
	const afterRestore = 20 * time.Second
	for end := time.Now(); ctx.Err() == nil && !s.failed(); sleep.For(ctx, 50*time.Millisecond) {
		if f := s.runningProcedure(); f != nil && f.kind.Needs&Rewinds != 0 {
			end = time.Now().Add(afterRestore)
		}
		if !s.pending() && !time.Now().Before(end) {
			return
		}
	}
}

func (s *Scheduler) pending() bool {
	return slices.ContainsFunc(s.Required, func(k *Kind) bool { return !s.hasBegun(k) })
}

func (s *Scheduler) hasBegun(k *Kind) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.ContainsFunc(s.active, func(f *activeFault) bool { return f.kind == k }) || Completed(s.records, k.Name) > 0
}

func (s *Scheduler) runningProcedure() *activeFault {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, f := range s.active {
		if f.kind.serial() {
			return f
		}
	}
	return nil
}
