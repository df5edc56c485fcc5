package fault

import (
	"context"
	"slices"
	"time"

	"github.com/weir-project/weir/jepsen/cluster"
	"github.com/weir-project/weir/jepsen/evidence"
	"github.com/weir-project/weir/jepsen/history"
)

// inFlightTimeout is how long a fault of the random schedule waits for work to interrupt.
func (c *Conductor) inFlightTimeout(trigger string) time.Duration {
	switch {
	case trigger != "":
		return 5 * time.Millisecond // a longer wait would miss the event
	case c.rarelyHits():
		return 2 * time.Second
	default:
		return 300 * time.Millisecond
	}
}

// awaitInFlight waits until the fault would hit work in flight. It returns false on a timeout.
func (c *Conductor) awaitInFlight(ctx context.Context, in *activeFault, timeout time.Duration) bool {
	writers := c.writers(in)
	return spin(ctx, timeout, func() bool {
		return slices.ContainsFunc(writers, c.Scene.inSinkCall) || len(c.aimedAt(ctx, in.record.Targets)) > 0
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

func (s *Scene) inSinkCall(agent *cluster.Process) bool {
	open, err := evidence.LastIsAttempt(s.Cluster.Ledger(agent.Name))
	return open || err != nil // countCalls reports the error
}

// writers returns the agents whose sink calls count as hit by a fault.
func (c *Conductor) writers(in *activeFault) []*cluster.Process {
	agents := slices.DeleteFunc(slices.Clone(in.targets), func(p *cluster.Process) bool { return p.Role != cluster.AgentRole })
	if len(agents) == 0 && in.quota != nil && in.quota.AnyWriter {
		return c.Scene.Cluster.Agents
	}
	return agents
}

// countCalls records the number of sink calls that a fault hit.
func (c *Conductor) countCalls(in *activeFault) error {
	const lookBack = int64(10 * time.Second)
	for _, p := range c.writers(in) {
		since, at := in.record.Begun-lookBack, in.record.Begun
		for _, life := range p.Lives() { // calls of an earlier process stay unfinished forever
			if life.Started <= at {
				since = max(since, life.Started)
			}
		}
		if in.quota != nil && slices.Contains(in.targets, p) { // a quota does not count a call that returned during the injection
			at = in.record.Injected
		}
		calls, err := evidence.InFlightSince(c.Scene.Cluster.Ledger(p.Name), since, at)
		if err != nil {
			return err
		}
		in.record.Calls += calls
	}
	return nil
}

// aimedAt returns the requests in flight that need one of the targets: all, if that is the leader or changes the quorum by joining.
func (c *Conductor) aimedAt(ctx context.Context, targets []string) []history.Operation {
	if c.Recorder == nil {
		return nil
	}
	if slices.ContainsFunc(c.Scene.Cluster.Spares, func(p *cluster.Process) bool { return slices.Contains(targets, p.Name) }) {
		return c.Recorder.InFlight()
	}
	if !slices.ContainsFunc(c.Scene.Cluster.Servers, func(p *cluster.Process) bool { return slices.Contains(targets, p.Name) }) {
		return nil
	}
	leads := slices.Contains(targets, c.Scene.Leader(ctx))
	return slices.DeleteFunc(c.Recorder.InFlight(), func(op history.Operation) bool {
		return !leads && (len(op.Tries) == 0 || !slices.Contains(targets, op.Tries[len(op.Tries)-1]))
	})
}

// stillOpen counts the requests that were still in flight at the given time.
func (c *Conductor) stillOpen(ops []history.Operation, at int64) (n int) {
	for _, op := range ops {
		if end := c.Recorder.Returned(op.ID); end == 0 || end > at {
			n++
		}
	}
	return n
}
