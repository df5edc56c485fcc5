package dispatcher

import (
	"context"
	"errors"
	"fmt"
	"math"
	"strings"
	"sync"
	"time"

	"github.com/weir-project/weir/dispatcher/internal/placement"
	"github.com/weir-project/weir/dispatcher/session"
	"github.com/weir-project/weir/fence"
	"github.com/weir-project/weir/fence/clock"
	"github.com/weir-project/weir/fsm"
)

const (
	// maxReports limits the reports per message and maxDetail the text per report, to stay within Raft entry size limits.
	maxReports = 100
	maxDetail  = 1000
	// maxSessionBackoff lets a node reconnect within a new leader's fence.Timing.ReconnectGrace, however long its lease.
	maxSessionBackoff = 250 * time.Millisecond
)

// errQuiet ends a session whose leader does not acknowledge heartbeats.
var errQuiet = errors.New("LEADER_QUIET: no heartbeat was acknowledged for half a lease; reconnecting")

// closedError wraps the leader's Close message.
type closedError struct{ session.Close }

func (e *closedError) Error() string { return e.Reason + ": " + e.Text }

// sessionLoop keeps one session with the leader open, reconnecting with backoff, until ctx is done or the gate is fenced.
func (l *incarnation) sessionLoop(ctx context.Context) {
	lease := l.timing.TimeoutLease()
	openTimeout := lease / 2 // as long as an open session waits for an ack
	for attempt := 1; ctx.Err() == nil; attempt++ {
		before := l.gate.State().NewestAck
		err := l.runSession(ctx, openTimeout)
		l.setSession(SessionStatus{LastError: errorText(err)})
		if ctx.Err() != nil || l.gate.State().State == fence.Fenced {
			return
		}
		openTimeout = lease / 2
		if l.gate.State().NewestAck > before {
			attempt, openTimeout = 1, lease/4 // if this call hangs, another still fits into the lease
		}
		l.log.Warn("session ended; reconnecting", "error", err, "attempt", attempt)
		wait := backoff(string(l.node.cfg.Node), attempt, l.node.cfg.Limits.BackoffMin, min(l.node.cfg.Limits.BackoffMax, maxSessionBackoff))
		if clock.Sleep(ctx, l.node.cfg.Timers, wait) != nil {
			return
		}
	}
}

// runSession opens a session and serves it until it fails. It returns after all of the session's goroutines have exited.
func (l *incarnation) runSession(ctx context.Context, openTimeout time.Duration) error {
	call, cancel := context.WithTimeout(ctx, openTimeout)
	stream, err := l.node.cfg.Dialer.Open(call, session.Hello{
		Cluster: l.cluster, Node: l.node.cfg.Node, Incarnation: l.id, Protocol: session.Protocol, Schemes: l.node.cfg.schemes(),
	})
	cancel()
	if err != nil {
		l.fenceIfExpired(l.node.reason(err))
		return fmt.Errorf("open session: %w", err)
	}
	l.node.count(func(c *Counters) { c.Sessions++ })
	l.mu.Lock()
	l.placements.Resend()
	l.barriers.resend(l.node.elapsed())
	for p, w := range l.workers {
		l.unreported[p], w.sent = 0, session.Progress{LagMS: -1} // the leader may be a new one
	}
	l.mu.Unlock()
	l.setSession(SessionStatus{Connected: true})

	sctx, end := context.WithCancelCause(ctx)
	var wg sync.WaitGroup
	wg.Go(func() { end(l.receive(stream)) })
	wg.Go(func() { end(l.send(sctx, stream)) })
	wg.Go(func() { end(l.watchAcks(sctx)) })
	<-sctx.Done()
	stream.Close()
	wg.Wait()
	return context.Cause(sctx)
}

// fenceIfExpired fences the incarnation if the reason code shows that the cluster no longer accepts it.
func (l *incarnation) fenceIfExpired(code string) {
	switch code {
	case codeStaleIncarnation, codeNodeExpired, codeNodeFenced:
		l.fence(fence.ReasonExpired)
	}
}

// watchAcks ends the session after half a lease without an ack, which leaves the other half to reach another leader. It
// checks once per heartbeat period.
func (l *incarnation) watchAcks(ctx context.Context) error {
	newest, since := l.gate.State().NewestAck, l.node.cfg.Clock.Now()
	ticker := l.node.cfg.Timers.NewTicker(l.heartbeatPeriod)
	defer ticker.Stop()
	for {
		select {
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-ticker.C():
		}
		now := l.node.cfg.Clock.Now()
		if ack := l.gate.State().NewestAck; ack != newest {
			newest, since = ack, now
		}
		if clock.MaxElapsed(since, now) >= l.timing.TimeoutLease()/2 {
			return errQuiet
		}
	}
}

// receive handles the leader's messages until the stream fails or the leader closes it.
func (l *incarnation) receive(stream session.NodeStream) error {
	for {
		m, err := stream.Recv()
		if err != nil {
			return fmt.Errorf("receive: %w", err)
		}
		switch {
		case m.Ack != nil:
			l.handleAck(*m.Ack)
		case m.Orders != nil:
			l.applyOrders(*m.Orders)
		case m.ReportAck != nil:
			l.mu.Lock()
			l.placements.Acked(placement.Version{Term: m.ReportAck.Term, Index: m.ReportAck.Index}, m.ReportAck.Pairs)
			l.barriers.updateNextDue(l.placements) // acknowledging "running" may have made barrier reports sendable
			l.mu.Unlock()
			signal(l.wake)
		case m.Barrier != nil:
			l.handleBarrierResponse(m.Barrier)
		case m.AskBarriers != nil:
			l.resendBarrier(m.AskBarriers.Key)
		case m.AskList != nil:
			l.mu.Lock()
			l.listRequested = true
			l.mu.Unlock()
			signal(l.wake)
		case m.Release != nil:
			l.release(m.Release)
		case m.Close != nil:
			l.fenceIfExpired(m.Close.Reason)
			return &closedError{*m.Close}
		}
	}
}

func (l *incarnation) handleAck(a session.Ack) {
	result := l.gate.Acked(fence.Ack{
		Incarnation: uint64(l.id), Seq: a.Seq, Term: a.Term, Elapsed: durationNS(a.ElapsedNS),
	})
	switch result {
	case fence.AckOpened:
		l.recordAckTerm(a.Term, true)
		l.log.Info("writes are allowed", "term", a.Term, "seq", a.Seq)
	case fence.AckStalled:
		l.log.Error("the local clock was paused; fencing the incarnation", "term", a.Term, "seq", a.Seq)
	case fence.AckExtended:
		l.recordAckTerm(a.Term, false)
	case fence.AckLate, fence.AckOld, fence.AckOldTerm, fence.AckForeign, fence.AckFenced:
	}
	if l.log.IsDebug() && (result == fence.AckOpened || result == fence.AckExtended) {
		now, remaining := l.node.cfg.Clock.Now(), l.gate.State().Remaining
		l.log.Debug("lease renewed", "seq", a.Seq, "remaining", remaining, "deadline_boottime_ns", int64(now.Boot+remaining))
	}
}

// send sends periodic heartbeats, and reports and lists as they become due.
func (l *incarnation) send(ctx context.Context, stream session.NodeStream) error {
	heartbeats := l.node.cfg.Timers.NewTicker(l.heartbeatPeriod)
	defer heartbeats.Stop()
	flushTimer := l.node.cfg.Timers.NewTimer(l.heartbeatPeriod)
	defer flushTimer.Stop()
	for {
		if err := l.heartbeat(stream); err != nil {
			return err
		}
		for due := false; !due; {
			wait, err := l.flush(stream)
			if err != nil {
				return err
			}
			flushTimer.Reset(wait)
			select {
			case <-ctx.Done():
				return context.Cause(ctx)
			case <-heartbeats.C():
				due = true
			case <-flushTimer.C():
			case <-l.wake:
			}
		}
	}
}

// heartbeat sends one heartbeat. It calls gate.Send before building the message, because the lease counts from that clock
// reading.
func (l *incarnation) heartbeat(stream session.NodeStream) error {
	seq, err := l.gate.Send()
	if err != nil {
		return err
	}
	s := l.gate.State()
	h := session.Heartbeat{Seq: seq, GateOpen: s.State == fence.Open, NewestAck: s.NewestAck, HighestGeneration: l.node.highestGeneration()}
	if !h.GateOpen {
		h.GateReason = s.Reason.String()
	}
	l.mu.Lock()
	h.OrdersTerm, h.OrdersIndex = l.placements.Applied.Term, l.placements.Applied.Index
	h.SetHash, h.Dispatchers = l.placements.SetHash, l.placements.Counted
	h.Progress = l.progress()
	h.Crews = l.runningSets()
	l.mu.Unlock()
	if err := stream.Send(session.FromNode{Heartbeat: &h}); err != nil {
		return fmt.Errorf("send heartbeat %d: %w", seq, err)
	}
	l.node.count(func(c *Counters) { c.Heartbeats++ })
	return nil
}

// flush sends at most one message each of placement reports, barrier reports and the placement list, so that a backlog
// cannot delay heartbeats. It returns the maximum delay until the next flush.
func (l *incarnation) flush(stream session.NodeStream) (wait time.Duration, err error) {
	if l.gate.State().State == fence.Fenced {
		return 0, fence.ErrFenced // a fenced incarnation sends nothing
	}
	if err := l.flushReports(stream); err != nil {
		return 0, err
	}
	wait, err = l.flushBarriers(stream)
	if err != nil {
		return 0, err
	}
	return wait, l.flushList(stream)
}

func (l *incarnation) flushReports(stream session.NodeStream) error {
	var reports []fsm.PlacementReport
	l.mu.Lock()
	if !l.holdReports {
		reports = l.placements.Due(l.node.elapsed(), l.node.cfg.Limits.ReportRepeat, maxReports)
	}
	l.mu.Unlock()
	if len(reports) > 0 {
		if err := stream.Send(session.FromNode{Report: &session.Report{Reports: reports}}); err != nil {
			return fmt.Errorf("send %d reports: %w", len(reports), err)
		}
		signal(l.wake)
	}
	return nil
}

func (l *incarnation) flushBarriers(stream session.NodeStream) (wait time.Duration, err error) {
	now := l.node.elapsed()
	l.mu.Lock()
	m, more := l.barriers.due(now, l.node.cfg.Limits.ReportRepeat, l.placements)
	wait = min(l.heartbeatPeriod, max(l.barriers.next-now, time.Millisecond))
	l.mu.Unlock()
	if m == nil {
		return wait, nil
	}
	if err := stream.Send(session.FromNode{Barrier: m}); err != nil {
		return 0, fmt.Errorf("send %d barrier reports: %w", len(m.Reports), err)
	}
	if more {
		signal(l.wake)
	}
	return wait, nil
}

func (l *incarnation) flushList(stream session.NodeStream) error {
	l.mu.Lock()
	requested := l.listRequested
	l.listRequested = false
	var pairs []session.Pair
	if requested {
		pairs = l.placements.List()
	}
	l.mu.Unlock()
	if !requested {
		return nil
	}
	if err := stream.Send(session.FromNode{List: &session.List{Pairs: pairs}}); err != nil {
		return fmt.Errorf("send list of %d: %w", len(pairs), err)
	}
	return nil
}

func (l *incarnation) setSession(s SessionStatus) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.session = s
}

func errorText(err error) string {
	if err == nil {
		return ""
	}
	return err.Error()
}

func startFailed(p session.Pair, reason, detail string) fsm.PlacementReport {
	return fsm.PlacementReport{
		PlacementPosition: fsm.PlacementPosition{Dispatcher: p.Dispatcher, Epoch: p.Epoch},
		What:              fsm.ReportStartFailed, Reason: reason, Detail: truncateDetail(detail),
	}
}

// durationNS converts nanoseconds from the wire, saturating on overflow.
func durationNS(ns uint64) time.Duration { return time.Duration(min(ns, math.MaxInt64)) }

// truncateDetail truncates s to maxDetail bytes at a character boundary. It also replaces invalid UTF-8, which protobuf
// cannot encode: one such error message would break every session.
func truncateDetail(s string) string {
	s = strings.ToValidUTF8(s, "\uFFFD")
	if len(s) <= maxDetail {
		return s
	}
	cut := maxDetail
	for cut > 0 && s[cut]&0xC0 == 0x80 {
		cut--
	}
	return s[:cut] + "..."
}
