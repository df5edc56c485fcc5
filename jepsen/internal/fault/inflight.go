package fault

import (
	"context"
	"slices"
	"time"

	"github.com/weir-project/weir/jepsen/cluster"
	"github.com/weir-project/weir/jepsen/history"
	"github.com/weir-project/weir/jepsen/internal/evidence"
)

// inFlightTimeout is how long a fault of the random schedule waits for work to interrupt.
func (s *Scheduler) inFlightTimeout(trigger string) time.Duration {
	switch {
	case trigger != "":
		return 5 * time.Millisecond // a longer wait would miss the event
	case s.rarelyHits():
		return 2 * time.Second
	default:
		return 300 * time.Millisecond
	}
}

// awaitInFlight waits until the fault would hit work in flight. It returns false on a timeout.
func (s *Scheduler) awaitInFlight(ctx context.Context, f *activeFault, timeout time.Duration) bool {
	writers := s.writers(f)
	return spin(ctx, timeout, func() bool {
		return slices.ContainsFunc(writers, s.Scene.inSinkCall) || len(s.requestsNeeding(ctx, f.record.Targets)) > 0
	})
}

// spin polls fast enough to catch a sink call. It returns false on a timeout.
func spin(ctx context.Context, timeout time.Duration, done func() bool) bool {
	for end := time.Now().Add(timeout); ctx.Err() == nil && time.Now().Before(end); time.Sleep(200 * time.Microsecond) {
		if done() {
			return true
		}
	}
	return false
}

func (env *Environment) inSinkCall(agent *cluster.Process) bool {
	open, err := evidence.LastIsAttempt(env.Cluster.Ledger(agent.Name))
	return open || err != nil // countCalls reports the error
}

// writers returns the agents whose sink calls count as hit by a fault.
func (s *Scheduler) writers(f *activeFault) []*cluster.Process {
	agents := slices.DeleteFunc(slices.Clone(f.targets), func(p *cluster.Process) bool { return p.Role != cluster.AgentRole })
	if len(agents) == 0 && f.quota != nil && f.quota.AnyWriter {
		return s.Scene.Cluster.Agents
	}
	return agents
}

// countCalls records the number of sink calls that a fault hit.
func (s *Scheduler) countCalls(f *activeFault) error {
	const lookBack = int64(10 * time.Second)
	for _, p := range s.writers(f) {
		since, at := f.record.Begun-lookBack, f.record.Begun
		for _, incarnation := range p.Incarnations() { // calls of an earlier incarnation stay unfinished forever, and must not count
			if incarnation.Started <= at {
				since = max(since, incarnation.Started)
			}
		}
		if f.quota != nil && slices.Contains(f.targets, p) { // for a quota, a call that returned during the injection was not hit
			at = f.record.Injected
		}
		calls, err := evidence.InFlightSince(s.Scene.Cluster.Ledger(p.Name), since, at)
		if err != nil {
			return err
		}
		f.record.Calls += calls
	}
	return nil
}

// requestsNeeding returns the requests in flight that depend on one of the targets. Every request depends on the leader, and on
// a spare machine, which changes the quorum when it joins. A follower matters only to the requests that were sent to it.
func (s *Scheduler) requestsNeeding(ctx context.Context, targets []string) []history.Operation {
	if s.Recorder == nil {
		return nil
	}
	if slices.ContainsFunc(s.Scene.Cluster.Spares, func(p *cluster.Process) bool { return slices.Contains(targets, p.Name) }) {
		return s.Recorder.InFlight()
	}
	if !slices.ContainsFunc(s.Scene.Cluster.Servers, func(p *cluster.Process) bool { return slices.Contains(targets, p.Name) }) {
		return nil
	}
	leads := slices.Contains(targets, s.Scene.Leader(ctx))
	return slices.DeleteFunc(s.Recorder.InFlight(), func(op history.Operation) bool {
		return !leads && (len(op.Tries) == 0 || !slices.Contains(targets, op.Tries[len(op.Tries)-1]))
	})
}

// stillOpen counts the requests that were still in flight at the given time.
func (s *Scheduler) stillOpen(ops []history.Operation, at int64) (n int) {
	for _, op := range ops {
		if end := s.Recorder.Returned(op.ID); end == 0 || end > at {
			n++
		}
	}
	return n
}
