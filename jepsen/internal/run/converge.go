package run

import (
	"context"
	"fmt"
	"time"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/jepsen/history"
	"github.com/weir-project/weir/jepsen/internal/checker"
	"github.com/weir-project/weir/jepsen/internal/jsonfile"
	"github.com/weir-project/weir/jepsen/internal/sleep"
)

// convergenceFile stores the [checker.Convergence] of a run.
const convergenceFile = "rest.json"

// settleTimeout is the time allowed for convergence after the last fault.
const settleTimeout = 90 * time.Second

// awaitConvergence waits for the cluster to converge, and saves the time taken or the pending work. The dispatchers and
// watermarks of feeds must reach the end of their logs.
func (env *Environment) awaitConvergence(ctx context.Context, feeds []*feed) error {
	result := converge(ctx, history.Now, func() ([]checker.PendingWork, uint64, error) { return env.pendingWork(ctx, feeds) })
	return jsonfile.Write(env.path(convergenceFile), &result)
}

// converge polls until no work is pending, or until the watermarks have not advanced for settleTimeout.
//
// It deliberately goes on past settleTimeout while the watermarks advance. If it gave up on a cluster that is only slow, the
// safety checkers would report the backlog as lost rows. Instead, that cluster is reported as late.
func converge(ctx context.Context, now func() int64, poll func() ([]checker.PendingWork, uint64, error)) checker.Convergence {
	result := checker.Convergence{Begun: now(), Bound: int64(settleTimeout)}
	advanced, highest := result.Begun, uint64(0)
	for ; ; sleep.For(ctx, 100*time.Millisecond) {
		pending, watermarks, err := poll()
		if err != nil {
			pending = []checker.PendingWork{{What: "the cluster's state cannot be read", Why: err.Error()}}
		}
		result.Ended, result.Left = now(), pending
		if watermarks > highest {
			advanced, highest = result.Ended, watermarks
		}
		if len(pending) == 0 || result.Ended-advanced > result.Bound || ctx.Err() != nil {
			return result
		}
	}
}

// pendingWork lists the pending work, with the causes that the cluster reports. It also returns the sum of the watermarks of
// feeds, as a measure of progress.
func (env *Environment) pendingWork(ctx context.Context, feeds []*feed) (pending []checker.PendingWork, watermarks uint64, _ error) {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	for op, err := range env.admin.Operators(ctx, &weirv1.ListOperatorsRequest{State: weirv1.OperatorState_OPERATOR_STATE_RUNNING}) {
		if err != nil {
			return nil, 0, fmt.Errorf("list operators: %w", err)
		}
		pending = append(pending, checker.PendingWork{
			What: fmt.Sprintf("operator %d of dispatcher %d is running", op.GetId(), op.GetDispatcher()), Why: op.GetWaitsFor(),
		})
	}
	for b, err := range env.admin.Barriers(ctx, &weirv1.ListBarriersRequest{}) {
		if err != nil {
			return nil, 0, fmt.Errorf("list barriers: %w", err)
		}
		pending = append(pending, checker.PendingWork{
			What: fmt.Sprintf("the barrier of %s at %d is open", b.GetChangefeed(), b.GetAt().GetTs()), Why: b.GetWaitsFor(),
		})
	}
	ends := map[string]uint64{}
	for _, f := range feeds {
		ends[f.name] = f.log.Position()
		c, err := env.admin.Changefeed(ctx, f.name, nil)
		if err != nil {
			return nil, 0, fmt.Errorf("look at changefeed %s: %w", f.name, err)
		}
		at := c.GetWatermark().GetTs()
		watermarks += min(at, f.log.Position())
		if at < f.log.Position() {
			pending = append(pending, checker.PendingWork{
				What: fmt.Sprintf("the watermark of %s is at %d of %d", f.name, at, f.log.Position()), Why: c.GetHold().GetText(), Running: true,
			})
		}
	}
	list, err := env.Observer.dispatchers(ctx)
	if err != nil {
		return nil, 0, fmt.Errorf("list dispatchers: %w", err)
	}
	for _, d := range list {
		if one, ok := env.dispatcherPending(ctx, d, ends[d.GetChangefeed()]); ok {
			pending = append(pending, one)
		}
	}
	return pending, watermarks, nil
}

// dispatcherPending reports whether a dispatcher is not running or has not reached end.
func (env *Environment) dispatcherPending(ctx context.Context, d *weirv1.Dispatcher, end uint64) (checker.PendingWork, bool) {
	name := fmt.Sprintf("dispatcher %d (%s.%s)", d.GetId(), d.GetChangefeed(), d.GetTable())
	if d.GetPhase() != weirv1.Phase_PHASE_RUNNING {
		why := ""
		if e, err := env.admin.ExplainDispatcher(ctx, d.GetId(), nil); err == nil && len(e.GetLines()) > 0 {
			why = e.GetLines()[len(e.GetLines())-1].GetText()
		}
		return checker.PendingWork{What: name + " is " + enumName(d.GetPhase().String(), "PHASE_"), Why: why}, true
	}
	if d.GetProgress().GetEpoch() != d.GetEpoch() || d.GetProgress().GetPosition().GetTs() < end {
		what := fmt.Sprintf("%s on %s has reached %d of %d", name, d.GetNode(), d.GetProgress().GetPosition().GetTs(), end)
		return checker.PendingWork{What: what, Running: true}, true
	}
	return checker.PendingWork{}, false
}

// checkConvergence checks that the cluster converged in time.
func checkConvergence(_ context.Context, rec *recording, s *Summary) error {
	var result checker.Convergence
	if err := jsonfile.Read(rec.path(convergenceFile), &result); err != nil {
		return err
	}
	s.add(checker.Progress(&result))
	return nil
}
