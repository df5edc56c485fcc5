package dispatcher

import (
	"github.com/weir-project/weir/dispatcher/session"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/node/noderuntime"
)

// workload connects replication to one incarnation of the node runtime. It creates a worker for each placement, and handles the
// session's messages about barriers and watermarks, which the runtime does not know.
type workload struct {
	*noderuntime.Incarnation
	node     *Node
	barriers *barrierTracker // guarded by the incarnation's lock
}

// The runtime finds the extension with a type assertion, so a missing method would otherwise silently disable barriers.
var _ noderuntime.Extension = (*workload)(nil)

func (n *Node) newWorkload(inc *noderuntime.Incarnation) noderuntime.Workload {
	return &workload{Incarnation: inc, node: n, barriers: newBarrierTracker()}
}

// NewRunner implements noderuntime.Workload.
func (l *workload) NewRunner(p *noderuntime.Placement) noderuntime.Runner { return newWorker(l, p) }

// workerOf converts a runner that NewRunner has returned.
func workerOf(r noderuntime.Runner) *worker { return r.(*worker) }

// Resource implements noderuntime.Workload: two placements exclude each other if they write the same keys of one table.
func (*workload) Resource(work *fsm.Work) noderuntime.Resource { return sinkTableOf(work) }

// sinkTable identifies a table among all the sinks of the process.
type sinkTable struct {
	sink  string
	table TableName
}

func (t sinkTable) String() string { return t.table.String() }

// sinkTableOf returns the table that a placement writes. A trigger writes no rows, so it gets one pseudo-table per changefeed.
func sinkTableOf(work *fsm.Work) sinkTable {
	if work.Trigger {
		return sinkTable{work.Sink, TableName{Name: "events of " + work.Changefeed}}
	}
	return sinkTable{work.Sink, TableName{work.Schema, work.Table}}
}

// Receive implements noderuntime.Extension.
func (l *workload) Receive(m session.FromLeader) {
	switch {
	case m.Barrier != nil:
		l.handleBarrierResponse(m.Barrier)
	case m.AskBarriers != nil:
		l.resendBarrier(m.AskBarriers.Key)
	case m.Release != nil:
		l.release(m.Release)
	}
}

// release passes a watermark to the changefeed's trigger, if it runs here. It replaces one that the trigger has not yet taken.
func (l *workload) release(m *session.Release) {
	l.Lock()
	defer l.Unlock()
	for r := range l.Runners() {
		w := workerOf(r)
		if !w.work.Trigger || w.work.ChangefeedID != m.Changefeed || w.work.Run != m.Run {
			continue
		}
		select {
		case <-w.source.released:
		default:
		}
		w.source.released <- m.Watermark // cannot block: the channel is empty and has no other sender
	}
}
