package fault

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/weir-project/weir/jepsen/internal/sleep"
)

// Goal is a minimum number of faults of one kind that hit work in flight.
type Goal struct {
	Kind  *Kind
	Count int
	// CountMisses also counts the faults that hit nothing.
	CountMisses bool
}

// Reached returns the number of records that count toward the goal.
func (g Goal) Reached(records []Record) (n int) {
	for i := range records {
		if r := &records[i]; r.Kind == g.Kind.Name && r.Unreal == "" && (g.CountMisses || r.Hit()) {
			n++
		}
	}
	return n
}

// Quota is a schedule that lasts until its goals are reached.
type Quota struct {
	Goals []Goal
	// Concurrency is the maximum number of active faults, which never share a target.
	Concurrency int
	// PauseMin and PauseMax bound the delay before each fault.
	PauseMin, PauseMax time.Duration
	// AnyWriter counts a fault of a server as a hit if any agent is in a sink call.
	AnyWriter bool
	// Ready optionally reports whether a target has recovered from its last fault. It must do so within a minute.
	Ready func(ctx context.Context, target string) bool
	// More optionally extends the schedule beyond its goals, for as long as it returns true.
	More func(ctx context.Context) bool
}

// Fill injects faults until a quota is met or ctx is done. It waits until they are healed, and returns all records so far. It
// returns false after an error, which [Scheduler.Script] reports.
func (s *Scheduler) Fill(ctx context.Context, q *Quota) ([]Record, bool) {
	r, unready := rand.New(rand.NewPCG(s.Seed, 0x9007a)), map[string]time.Time{}
	for ctx.Err() == nil && !s.failed() {
		s.awaitFewer(ctx, max(1, q.Concurrency))
		goals := s.unmet(q)
		if len(goals) == 0 && q.More != nil && q.More(ctx) {
			goals = q.Goals
		}
		if len(goals) == 0 {
			s.healing.Wait()
			if len(s.unmet(q)) == 0 { // the faults that were still active have hit work too
				break
			}
			continue
		}
		sleep.For(ctx, time.Millisecond+between(r, q.PauseMin, q.PauseMax))
		g := goals[r.IntN(len(goals))]
		f := s.chooseTargets(ctx, g.Kind, r)
		if f == nil || !s.ready(ctx, q, f.record.Targets[0], unready) {
			continue
		}
		f.quota = q
		if s.awaitInFlight(ctx, f, time.Second) || g.CountMisses {
			s.launch(ctx, f, between(r, g.Kind.Least, g.Kind.Most), rand.New(rand.NewPCG(s.Seed, r.Uint64())))
		}
	}
	s.healing.Wait()
	return slices.Clone(s.records), !s.failed()
}

// unmet lists each goal once for every fault that it still needs, so that a random element favors the goals that are furthest
// behind. It assumes that the active faults will count.
func (s *Scheduler) unmet(q *Quota) (goals []Goal) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, g := range q.Goals {
		missing := g.Count - g.Reached(s.records)
		for _, f := range s.active {
			if f.kind == g.Kind {
				missing--
			}
		}
		for range missing {
			goals = append(goals, g)
		}
	}
	return goals
}

// ready reports whether a target is eligible. unready holds the time since which each target has been recovering.
func (s *Scheduler) ready(ctx context.Context, q *Quota, target string, unready map[string]time.Time) bool {
	s.mu.Lock()
	busy := slices.ContainsFunc(s.active, func(f *activeFault) bool { return slices.Contains(f.record.Targets, target) })
	s.mu.Unlock()
	switch {
	case busy:
	case q.Ready == nil || q.Ready(ctx, target):
		delete(unready, target)
		return true
	case unready[target].IsZero():
		unready[target] = time.Now()
	case time.Since(unready[target]) > recoveryTimeout:
		s.fail(fmt.Errorf("%s has not recovered after %v", target, recoveryTimeout))
	}
	return false
}
