package leader

import (
	"fmt"
	"slices"
	"sync"

	"github.com/weir-project/weir/dispatcher/session"
	"github.com/weir-project/weir/fence/clock"
	"github.com/weir-project/weir/fsm"
)

// nodeSession holds the inbound and outbound queues of one session.
//
// The leader's loops serve all nodes, so they must never wait for a slow one. They only add to these queues, which never
// blocks, and one goroutine per session sends. The queues are bounded in two ways. A newer heartbeat ack, batch of orders or
// watermark replaces an unsent one. Other messages are dropped when their queue is full, which is safe because the node
// retransmits its reports until it gets a response.
type nodeSession struct {
	stream   session.LeaderStream
	hello    session.Hello
	inc      fsm.Incarnation
	peer     *peer
	wake     chan struct{} // signalled when there is a message to send
	reported chan struct{} // signalled when a report is queued
	closing  chan struct{} // closed by close
	done     chan struct{} // closed when the session has ended

	mu        sync.Mutex
	closeMsg  *session.Close
	ack       *session.Ack
	acks      []session.ReportAck
	ackedN    int // pairs in acks
	responses []session.BarrierAnswer
	listDue   bool
	polls     []fsm.BarrierKey // unsent barrier polls
	releases  releases
	orders    orderQueue
	reports   inbox
	barriers  barrierInbox
	// listView is the view at the time of the outstanding list request, or nil if there is none.
	listView *fsm.View
}

func newNodeSession(stream session.LeaderStream, hello session.Hello) *nodeSession {
	return &nodeSession{
		stream: stream, hello: hello, inc: hello.Incarnation,
		wake: make(chan struct{}, 1), reported: make(chan struct{}, 1),
		closing: make(chan struct{}), done: make(chan struct{}),
		orders:  newOrderQueue(),
		reports: inbox{queued: make(map[session.ReportedPair]struct{})},
	}
}

// close drops all unsent messages and queues c as the last one. Only the first call has an effect.
func (k *nodeSession) close(c session.Close) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.closeMsg != nil {
		return
	}
	k.closeMsg = &c
	k.ack, k.acks, k.responses, k.listDue, k.polls, k.orders.batch, k.releases.due = nil, nil, nil, false, nil, nil, nil
	close(k.closing)
	signal(k.wake)
}

// write sends queued messages until the session is closed or fails.
func (k *nodeSession) write() error {
	for {
		msg, ok := k.next()
		if !ok {
			select {
			case <-k.wake:
			case <-k.done:
				return nil
			}
			continue
		}
		if err := k.stream.Send(msg); err != nil {
			return fmt.Errorf("send to node %s: %w", k.hello.Node, err)
		}
		if msg.Close != nil {
			return nil
		}
	}
}

// next dequeues the message with the highest priority. Heartbeat acks precede other traffic, because leases depend on them.
func (k *nodeSession) next() (session.FromLeader, bool) {
	k.mu.Lock()
	defer k.mu.Unlock()
	var m session.FromLeader
	switch {
	case k.closeMsg != nil:
		m.Close = k.closeMsg
	case k.ack != nil:
		m.Ack, k.ack = k.ack, nil
	case len(k.acks) > 0:
		first := k.acks[0]
		m.ReportAck, k.acks = &first, k.acks[1:]
		k.ackedN -= len(first.Pairs)
		k.orders.noteAck(&first)
	case len(k.responses) > 0:
		first := k.responses[0]
		m.Barrier, k.responses = &first, k.responses[1:]
	case k.listDue:
		m.AskList, k.listDue = &session.AskList{}, false
	case len(k.polls) > 0:
		m.AskBarriers, k.polls = &session.AskBarriers{Key: k.polls[0]}, k.polls[1:]
	case len(k.orders.batch) > 0:
		m.Orders = k.orders.take()
	case len(k.releases.due) > 0:
		m.Release = k.releases.take()
	default:
		return m, false
	}
	return m, true
}

// acknowledge queues a heartbeat ack. If an older ack is still unsent, the new one replaces it and adds its elapsed time, which
// must cover the whole interval since the last ack that the node receives.
func (k *nodeSession) acknowledge(a session.Ack) {
	k.mu.Lock()
	defer k.mu.Unlock()
	switch {
	case k.closeMsg != nil:
		return
	case k.ack != nil && k.ack.Seq >= a.Seq:
		return
	case k.ack != nil:
		a.ElapsedNS += k.ack.ElapsedNS
	}
	k.ack = &a
	signal(k.wake)
}

func (k *nodeSession) acknowledgeReports(a session.ReportAck) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.closeMsg != nil || len(a.Pairs) == 0 || k.ackedN+len(a.Pairs) > maxQueuedAcks {
		return
	}
	k.acks = append(k.acks, a)
	k.ackedN += len(a.Pairs)
	signal(k.wake)
}

// respondBarrier queues a response. If the queue is full, the response is dropped and the node retransmits.
func (k *nodeSession) respondBarrier(a session.BarrierAnswer) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.closeMsg != nil || len(k.responses) >= maxQueuedBarrierMessages {
		return
	}
	k.responses = append(k.responses, a)
	signal(k.wake)
}

// pollBarrier queues a poll, unless it is already queued or the queue is full.
func (k *nodeSession) pollBarrier(key fsm.BarrierKey) bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.closeMsg != nil || len(k.polls) >= maxQueuedBarrierMessages || slices.Contains(k.polls, key) {
		return false
	}
	k.polls = append(k.polls, key)
	signal(k.wake)
	return true
}

// requestList requests the node's placement list, unless a request is outstanding.
func (k *nodeSession) requestList(view *fsm.View) bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.closeMsg != nil || k.listView != nil {
		return false
	}
	k.listDue, k.listView = true, view
	signal(k.wake)
	return true
}

// finishListRequest clears the outstanding request and returns its view.
func (k *nodeSession) finishListRequest() *fsm.View {
	k.mu.Lock()
	defer k.mu.Unlock()
	view := k.listView
	k.listView = nil
	return view
}

// deriveOrders queues the orders that are due; see orderQueue.
func (k *nodeSession) deriveOrders(view *fsm.View, now clock.Reading) (orders int) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.closeMsg != nil {
		return 0
	}
	orders = k.orders.derive(view, k.inc, now)
	if orders > 0 {
		signal(k.wake)
	}
	return orders
}

// addOrphans schedules stop orders that the state does not call for. It returns the number of new pairs.
func (k *nodeSession) addOrphans(pairs ...session.Pair) int {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.orders.addOrphans(pairs)
}

func (k *nodeSession) hasOrphans() bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	return len(k.orders.orphans) > 0
}

// removeOrphan is called when the node reports that the pair has ended.
func (k *nodeSession) removeOrphan(p session.Pair) {
	k.mu.Lock()
	defer k.mu.Unlock()
	delete(k.orders.orphans, p)
}

// due returns the index of the latest outstanding orders, or 0.
func (k *nodeSession) due() uint64 {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.orders.due
}

// ordersApplied reports whether a node that has applied the orders up to index has none outstanding on this session.
func (k *nodeSession) ordersApplied(index uint64) bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	return len(k.orders.batch) == 0 && len(k.orders.orphans) == 0 && index >= k.orders.newest
}

func (k *nodeSession) enqueueReports(reports []fsm.PlacementReport) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.closeMsg == nil {
		k.reports.put(reports)
		signal(k.reported)
	}
}

func (k *nodeSession) enqueueBarriers(m session.BarrierReport) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.closeMsg == nil {
		k.barriers.put(m)
		signal(k.reported)
	}
}

// dequeueBarriers returns the barrier reports for one log entry.
func (k *nodeSession) dequeueBarriers() []session.BarrierReport {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.barriers.take()
}

// dequeueReports returns the placement reports for one log entry.
func (k *nodeSession) dequeueReports() []fsm.PlacementReport {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.reports.take()
}

func (k *nodeSession) hasReports() bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	return len(k.reports.queue) > 0
}

func signal(c chan struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}
