package worker

import (
	"context"
	"fmt"
	"time"

	"github.com/weir-project/weir/dispatcher/session"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/node/noderuntime"
)

// workload starts the shards of one incarnation, and passes the leader's other messages to its warm-ups and barriers.
type workload struct {
	worker   *Worker
	parent   context.Context //nolint:containedctx // the runtime's interface cannot pass it
	inc      *noderuntime.Incarnation
	ahead    map[fsm.DispatcherID]*warmUp // guarded by the incarnation's lock
	barriers *barriers
}

// Workload returns the workload of an incarnation. ctx ends when the worker shuts down, and is the parent of its handlers' contexts.
func (w *Worker) Workload(ctx context.Context, inc *noderuntime.Incarnation) noderuntime.Workload {
	return &workload{worker: w, parent: ctx, inc: inc, ahead: map[fsm.DispatcherID]*warmUp{}, barriers: newBarriers(w.Node, inc)}
}

// NewRunner implements noderuntime.Workload.
func (l *workload) NewRunner(p *noderuntime.Placement) noderuntime.Runner {
	s := &Shard{worker: l.worker, inc: l.inc, placement: p}
	s.arrival.barriers, s.arrival.turn, s.arrival.asked = l.barriers, make(chan struct{}, 1), make(chan string, 1)
	s.arrival.heldAt = l.barriers.join(s)
	return &runner{Shard: s, parent: l.parent, warmUp: l.adoptWarmUp(p.Pair.Dispatcher)}
}

// Resource identifies a shard by name and not by id, so that a hung handler also excludes a shard that was removed and added again.
func (*workload) Resource(work *fsm.Work) noderuntime.Resource { return shardName(work.Shard) }

type shardName string

func (n shardName) String() string { return fmt.Sprintf("shard %q", string(n)) }

// OrdersAccepted implements noderuntime.Extension.
func (l *workload) OrdersAccepted(orders *session.Orders) {
	if l.worker.WarmUp != nil {
		l.obeyWarmUps(orders.Orders)
	}
	for i := range orders.Barriers {
		l.barriers.obey(&orders.Barriers[i])
	}
}

// SessionOpened implements noderuntime.Extension. No order could be repeated while there was no session.
func (l *workload) SessionOpened() {
	for _, u := range l.ahead {
		u.orderedAt = l.worker.Node.Elapsed()
	}
	l.barriers.resend()
}

// Flush implements noderuntime.Extension.
func (l *workload) Flush(stream session.NodeStream) (time.Duration, error) {
	if reports := l.dueWarmUps(); len(reports) > 0 {
		return 0, stream.Send(session.FromNode{Report: &session.Report{Reports: reports}})
	}
	message, wait := l.barriers.due(l.inc.Timing.Heartbeat)
	if message == nil {
		return wait, nil
	}
	return wait, stream.Send(session.FromNode{Barrier: message})
}

// ReportsAcked implements noderuntime.Extension.
func (*workload) ReportsAcked() {}

// PlacementEnded implements noderuntime.Extension.
func (l *workload) PlacementEnded(pair session.Pair) { l.barriers.leave(pair) }

// Receive implements noderuntime.Extension.
func (l *workload) Receive(m session.FromLeader) {
	if m.Barrier != nil {
		l.barriers.receive(m.Barrier)
	}
}
