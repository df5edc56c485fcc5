package worker

import (
	"context"
	"fmt"
	"runtime/debug"
	"time"

	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/node/noderuntime"
)

const (
	// minKeepWarm is a few of the leader's retransmission intervals.
	minKeepWarm = 2 * time.Second
	// maxWarmReports limits a message, like one of placement reports.
	maxWarmReports = 100
)

// warmUp loads the state of one shard. It begins before the worker owns the shard if it can, and belongs to the runner from the start
// order on.
type warmUp struct {
	discard context.CancelFunc // ends the context of the user's function, which lasts as long as the state is in use
	adopted chan struct{}      // closed when a runner waits for the result
	done    chan struct{}      // closed when the next two fields are set
	state   any
	err     error

	// Guarded by the incarnation's lock.
	move      fsm.OpID
	orderedAt time.Duration
	reported  bool // since the latest order
}

// beginWarmUp calls the user's function once. If a runner has adopted the warm-up, a failure is the shard's.
func (w *Worker) beginWarmUp(parent context.Context, inc *noderuntime.Incarnation, work fsm.Work, adopted bool) *warmUp {
	ctx, discard := context.WithCancel(context.WithoutCancel(parent)) // a handler may use the state until it returns
	u := &warmUp{discard: discard, adopted: make(chan struct{}), done: make(chan struct{})}
	if adopted {
		close(u.adopted)
	}
	go func() {
		defer inc.Wake()
		defer close(u.done)
		u.call(ctx, w, inc, &work)
	}()
	go func() {
		select {
		case <-inc.Ended():
			if !isClosed(u.adopted) { // no start order can follow
				discard()
			}
		case <-u.adopted:
		case <-ctx.Done():
		}
	}()
	return u
}

func (u *warmUp) call(ctx context.Context, w *Worker, inc *noderuntime.Incarnation, work *fsm.Work) {
	defer func() {
		if value := recover(); value != nil {
			u.err = fmt.Errorf("panic: %v\n%s", value, debug.Stack())
		}
		if u.err == nil {
			return
		}
		if ctx.Err() == nil && !isClosed(u.adopted) {
			inc.Log.Warn("cannot warm up; the shard keeps working on its present worker", "shard", work.Shard, "error", u.err)
		}
		u.discard() // releases whatever the call has left behind
	}()
	u.err = errGoexit
	u.state, u.err = w.WarmUp(ctx, work)
}

func (u *warmUp) failed() bool { return isClosed(u.done) && u.err != nil }

func (u *warmUp) succeeded() bool { return isClosed(u.done) && u.err == nil }

// needsRetry reports whether an order calls for a new attempt. An earlier move's failure must not end a later move.
func (u *warmUp) needsRetry(move fsm.OpID) bool { return u.failed() && move != u.move }

// report returns the result of a warm-up that is done.
func (u *warmUp) report(id fsm.DispatcherID) fsm.PlacementReport {
	r := fsm.PlacementReport{Dispatcher: id, Epoch: fsm.Epoch(u.move), What: fsm.ReportWarm}
	if u.err != nil {
		r.What, r.Reason, r.Detail = fsm.ReportStartFailed, fsm.WarmUpFailed, noderuntime.TruncateDetail(u.err.Error())
	}
	return r
}

// result waits for the user's function even after ctx has ended, so that a function that hangs is treated like a handler that does.
func (u *warmUp) result(ctx context.Context) (any, error) {
	stop := context.AfterFunc(ctx, u.discard)
	defer stop()
	<-u.done
	if u.err != nil {
		return nil, fmt.Errorf("warm up: %w", u.err)
	}
	return u.state, ctx.Err()
}

func isClosed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}

// adoptWarmUp returns nil after a failover. There has then been no order to warm up, so the runner begins with that.
func (l *workload) adoptWarmUp(id fsm.DispatcherID) *warmUp {
	u := l.ahead[id]
	delete(l.ahead, id)
	if u == nil || u.failed() {
		return nil
	}
	close(u.adopted)
	return u
}

// obeyWarmUps follows the leader's orders to warm up.
//
// The leader repeats such an order for as long as the move is on its way here. Each repetition is therefore answered again, which makes
// acknowledgements unnecessary, and a warm-up whose order has ceased is discarded.
func (l *workload) obeyWarmUps(orders []fsm.Order) {
	for i := range orders {
		o := &orders[i]
		u := l.ahead[o.Dispatcher]
		if o.Kind != fsm.OrderWarmUp || l.inc.Leaving() && (u == nil || !u.succeeded()) {
			continue
		}
		if u == nil || u.needsRetry(o.Operator) {
			u = l.worker.beginWarmUp(l.parent, l.inc, o.Work, false)
			l.ahead[o.Dispatcher] = u
		}
		u.move, u.orderedAt, u.reported = o.Operator, l.worker.Node.Elapsed(), false
	}
}

func (l *workload) dueWarmUps() (reports []fsm.PlacementReport) {
	if l.worker.WarmUp == nil {
		return nil
	}
	now := l.worker.Node.Elapsed()
	l.inc.Lock()
	defer l.inc.Unlock()
	warm := false
	for id, u := range l.ahead {
		if now-u.orderedAt > max(l.worker.Lease, minKeepWarm) {
			u.discard()
			delete(l.ahead, id)
			continue
		}
		if !u.reported && isClosed(u.done) && !l.inc.Leaving() && len(reports) < maxWarmReports {
			u.reported = true
			reports = append(reports, u.report(id))
		}
		warm = warm || u.succeeded()
	}
	l.inc.SetWarm(warm)
	return reports
}
