package run

import (
	"context"
	"fmt"
	"path/filepath"
	"time"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/jepsen/checker"
	"github.com/weir-project/weir/jepsen/history"
	"github.com/weir-project/weir/jepsen/internal/jsonfile"
)

// restFile stores the [checker.Rest] of a run.
const restFile = "rest.json"

// settleTimeout is the time allowed for convergence after the last fault.
const settleTimeout = 90 * time.Second

// settled waits for the cluster to converge, and saves the time taken or the pending work. The dispatchers and watermarks of
// feeds must reach the end of their logs.
func (s *Stage) settled(ctx context.Context, feeds []*feed) error {
	rest := converge(ctx, history.Now, func() ([]checker.Left, uint64, error) { return s.left(ctx, feeds) })
	return jsonfile.Write(s.path(restFile), &rest)
}

// converge polls until no work is left, or until the watermarks have not advanced for settleTimeout. A cluster that drains its
// backlog slowly is therefore reported as late, and the safety checkers do not mistake its backlog for lost work.
func converge(ctx context.Context, now func() int64, poll func() ([]checker.Left, uint64, error)) checker.Rest {
	rest := checker.Rest{Begun: now(), Bound: int64(settleTimeout)}
	advanced, highest := rest.Begun, uint64(0)
	for ; ; pause(ctx, 100*time.Millisecond) {
		left, watermarks, err := poll()
		if err != nil {
			left = []checker.Left{{What: "the cluster's state cannot be read", Why: err.Error()}}
		}
		rest.Ended, rest.Left = now(), left
		if watermarks > highest {
			advanced, highest = rest.Ended, watermarks
		}
		if len(left) == 0 || rest.Ended-advanced > rest.Bound || ctx.Err() != nil {
			return rest
		}
	}
}

// left lists the pending work, with the causes that the cluster reports. It also returns the sum of the watermarks of feeds.
func (s *Stage) left(ctx context.Context, feeds []*feed) (left []checker.Left, watermarks uint64, _ error) {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	for op, err := range s.admin.Operators(ctx, &weirv1.ListOperatorsRequest{State: weirv1.OperatorState_OPERATOR_STATE_RUNNING}) {
		if err != nil {
			return nil, 0, fmt.Errorf("list operators: %w", err)
		}
		left = append(left, checker.Left{
			What: fmt.Sprintf("operator %d of dispatcher %d is running", op.GetId(), op.GetDispatcher()), Why: op.GetWaitsFor(),
		})
	}
	for b, err := range s.admin.Barriers(ctx, &weirv1.ListBarriersRequest{}) {
		if err != nil {
			return nil, 0, fmt.Errorf("list barriers: %w", err)
		}
		left = append(left, checker.Left{
			What: fmt.Sprintf("the barrier of %s at %d is open", b.GetChangefeed(), b.GetAt().GetTs()), Why: b.GetWaitsFor(),
		})
	}
	ends := map[string]uint64{}
	for _, f := range feeds {
		ends[f.name] = f.log.Position()
		c, err := s.admin.Changefeed(ctx, f.name, nil)
		if err != nil {
			return nil, 0, fmt.Errorf("look at changefeed %s: %w", f.name, err)
		}
		at := c.GetWatermark().GetTs()
		watermarks += min(at, f.log.Position())
		if at < f.log.Position() {
			left = append(left, checker.Left{
				What: fmt.Sprintf("the watermark of %s is at %d of %d", f.name, at, f.log.Position()), Why: c.GetHold().GetText(), Running: true,
			})
		}
	}
	list, err := s.Observer.dispatchers(ctx)
	if err != nil {
		return nil, 0, fmt.Errorf("list dispatchers: %w", err)
	}
	for _, d := range list {
		if one, ok := s.dispatcherLeft(ctx, d, ends[d.GetChangefeed()]); ok {
			left = append(left, one)
		}
	}
	return left, watermarks, nil
}

// dispatcherLeft reports whether a dispatcher is not running or has not reached end.
func (s *Stage) dispatcherLeft(ctx context.Context, d *weirv1.Dispatcher, end uint64) (checker.Left, bool) {
	name := fmt.Sprintf("dispatcher %d (%s.%s)", d.GetId(), d.GetChangefeed(), d.GetTable())
	if d.GetPhase() != weirv1.Phase_PHASE_RUNNING {
		why := ""
		if e, err := s.admin.ExplainDispatcher(ctx, d.GetId(), nil); err == nil && len(e.GetLines()) > 0 {
			why = e.GetLines()[len(e.GetLines())-1].GetText()
		}
		return checker.Left{What: name + " is " + enumName(d.GetPhase().String(), "PHASE_"), Why: why}, true
	}
	if d.GetProgress().GetEpoch() != d.GetEpoch() || d.GetProgress().GetPosition().GetTs() < end {
		what := fmt.Sprintf("%s on %s has reached %d of %d", name, d.GetNode(), d.GetProgress().GetPosition().GetTs(), end)
		return checker.Left{What: what, Running: true}, true
	}
	return checker.Left{}, false
}

// checkRest checks that the cluster converged in time.
func checkRest(_ context.Context, folder string, s *Summary) error {
	var rest checker.Rest
	if err := jsonfile.Read(filepath.Join(folder, restFile), &rest); err != nil {
		return err
	}
	s.add(checker.Progress(&rest))
	return nil
}
