package noderuntime

import (
	"context"
	"errors"
	"fmt"
	"math"
	"sync"
	"time"

	"github.com/weir-project/weir/dispatcher/session"
	"github.com/weir-project/weir/fence"
	"github.com/weir-project/weir/fence/clock"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/base/dialer"
	"github.com/weir-project/weir/internal/base/version"
	"github.com/weir-project/weir/internal/node/noderuntime/placement"
)

// A session is one stream to the leader. It can break at any time, and a leader that has been partitioned or deposed can keep
// it open without renewing the lease. The incarnation must then find the real leader before the lease lapses.
//
// No message depends on one session. Reports stay in the placement table until they are acknowledged, the leader derives its
// orders from the replicated state, and heartbeats are numbered per incarnation. The response to every failure is therefore the
// same: close the stream, open another one, and send everything again.
//
// Each session has three goroutines, and the first to fail ends it:
//
//   - send is the only sender. It sends a heartbeat once per period, and reports in between.
//   - receive is the only receiver. It passes acks to the gate, and orders to the placement table.
//   - watchAcks ends the session if the leader has stopped acknowledging heartbeats.

const (
	// maxReports limits the reports per message, so that the leader can propose a message as one Raft entry.
	maxReports = 100
	// maxSessionBackoff caps the delay between attempts to open a session. A new leader waits only fence.Timing.ReconnectGrace
	// for the nodes to reconnect, so the delay must be shorter than that.
	maxSessionBackoff = 250 * time.Millisecond
	// urgentGap is the shortest time between two heartbeats that are sent early for [Placement.MarkUrgent].
	urgentGap = 250 * time.Millisecond
	// lapsedPatience is a factor. It keeps the time between attempts below the lease, for which a new leader waits.
	lapsedPatience = 3
)

// errQuiet ends a session whose leader does not acknowledge heartbeats.
var errQuiet = errors.New("LEADER_QUIET: no heartbeat was acknowledged for half a lease; reconnecting")

// closedError wraps the leader's Close message.
type closedError struct{ session.Close }

func (e *closedError) Error() string { return e.Reason + ": " + e.Text }

// sessionLoop keeps one session with the leader open, reconnecting with backoff, until ctx is done or the gate is fenced.
func (inc *Incarnation) sessionLoop(ctx context.Context) {
	lease := inc.Timing.TimeoutLease()
	openTimeout := lease / 2 // as long as an open session waits for an ack
	// Each warning repeats when the outage began, because no server can tell while all are down.
	var since string
	for attempt := 1; ctx.Err() == nil; attempt++ {
		before := inc.Gate.State().NewestAck
		err := inc.runSession(ctx, openTimeout)
		inc.setSession(SessionStatus{LastError: errorText(err)})
		if ctx.Err() != nil || inc.Gate.State().State == fence.Fenced {
			return
		}
		openTimeout = lease / 2
		if inc.Gate.State().NewestAck > before {
			// The session had been working, so some of the lease is left. With a short timeout, a second attempt still fits
			// into it if the first one hangs.
			attempt, openTimeout = 1, lease/4
		}
		if attempt == 1 {
			since = clock.Wall().UTC().Format(time.RFC3339)
		}
		inc.Log.Warn("session ended; reconnecting", "error", err, "attempt", attempt, "since", since)
		limits := &inc.node.cfg.Limits
		wait := Backoff(string(inc.node.cfg.Node), attempt, limits.BackoffMin, min(limits.BackoffMax, maxSessionBackoff))
		if !errors.Is(err, errQuiet) || attempt > 1 { // after a quiet session, the rest of the lease is too short for a delay
			wait = max(wait, inc.pace.reconnectIn(string(inc.node.cfg.Node), attempt, inc.node.Elapsed()))
		}
		if clock.Sleep(ctx, inc.node.cfg.Timers, wait) != nil {
			return
		}
	}
}

// patience returns how long a node of a large fleet waits for a server before it tries another, and otherwise zero. Once the lease has
// lapsed, haste can no longer save it, and repeated attempts would keep an overloaded leader from recovering.
func (inc *Incarnation) patience() time.Duration {
	patience := inc.pace.patience()
	if patience > 0 && inc.Gate.State().State != fence.Open {
		return lapsedPatience * patience
	}
	return patience
}

// runSession opens a session and serves it until it fails. It returns after all of the session's goroutines have exited.
func (inc *Incarnation) runSession(ctx context.Context, openTimeout time.Duration) error {
	patience := inc.patience()
	call, cancel := context.WithTimeout(dialer.WithPatience(ctx, patience), openTimeout+2*patience)
	stream, err := inc.node.cfg.Dialer.Open(call, session.Hello{
		Cluster: inc.Cluster, Node: inc.node.cfg.Node, Incarnation: inc.ID, Protocol: session.Protocol, Schemes: inc.node.cfg.Schemes,
		Version: version.OfLibrary(),
	})
	cancel()
	if err != nil {
		inc.fenceIfExpired(inc.node.reason(err))
		return fmt.Errorf("open session: %w", err)
	}
	inc.node.count(func(c *Counters) { c.Sessions++ })
	inc.mu.Lock()
	inc.table.Resend()
	inc.extension.SessionOpened()
	for pair, p := range inc.active {
		inc.unreported[pair], p.sent = 0, session.Progress{LagMS: -1} // the leader may be a new one, which knows no progress
	}
	inc.mu.Unlock()
	inc.setSession(SessionStatus{Connected: true})

	sctx, end := context.WithCancelCause(ctx)
	var wg sync.WaitGroup
	wg.Go(func() { end(inc.receive(stream)) })
	wg.Go(func() { end(inc.send(sctx, stream)) })
	wg.Go(func() { end(inc.watchAcks(sctx)) })
	<-sctx.Done()
	stream.Close()
	wg.Wait()
	return context.Cause(sctx)
}

// fenceIfExpired fences the incarnation if the reason code shows that the cluster no longer accepts it.
func (inc *Incarnation) fenceIfExpired(code string) {
	switch code {
	case codeStaleIncarnation, codeNodeExpired, codeNodeFenced:
		inc.Gate.Fence(fence.ReasonExpired)
	}
}

// watchAcks ends the session after half a lease without an ack, which leaves the other half to reach another leader. In a large fleet,
// most of that time passes before the next heartbeat is sent. It waits longer there, or a leader that is briefly slow would have to open
// thousands of sessions, and become slower still.
func (inc *Incarnation) watchAcks(ctx context.Context) error {
	half, opened := inc.Timing.TimeoutLease()/2, inc.node.Elapsed()
	timer := inc.node.cfg.Timers.NewTimer(half)
	defer timer.Stop()
	for {
		select {
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-timer.C():
		}
		quiet := inc.node.Elapsed() - max(opened, time.Duration(inc.ackedAt.Load()))
		limit := half + inc.patience()/2
		if quiet >= limit {
			return errQuiet
		}
		timer.Reset(limit - quiet)
	}
}

// receive handles the leader's messages until the stream fails or the leader closes it.
func (inc *Incarnation) receive(stream session.NodeStream) error {
	for {
		m, err := stream.Recv()
		if err != nil {
			return fmt.Errorf("receive: %w", err)
		}
		switch {
		case m.Ack != nil:
			inc.handleAck(*m.Ack)
		case m.Orders != nil:
			inc.ApplyOrders(*m.Orders)
		case m.ReportAck != nil:
			inc.handleReportAck(m.ReportAck)
		case m.AskList != nil:
			inc.mu.Lock()
			inc.listRequested = true
			inc.mu.Unlock()
			inc.Wake()
		case m.Close != nil:
			inc.fenceIfExpired(m.Close.Reason)
			return &closedError{*m.Close}
		default:
			inc.extension.Receive(m)
		}
	}
}

func (inc *Incarnation) handleReportAck(a *session.ReportAck) {
	inc.mu.Lock()
	had := inc.table.Counted
	inc.table.Acked(placement.Version{Term: a.Term, Index: a.Index}, a.Pairs)
	inc.extension.ReportsAcked()
	if had > 0 && inc.table.Counted == 0 { // the leader confirms a drain by the next heartbeat
		signal(inc.urgent)
	}
	inc.mu.Unlock()
	signal(inc.settled)
	inc.Wake()
}

func (inc *Incarnation) handleAck(a session.Ack) {
	inc.handover.observe(a)
	now, newest := inc.node.Elapsed(), inc.Gate.State().NewestAck
	inc.pace.observe(a, now)
	result := inc.Gate.Acked(fence.Ack{
		Incarnation: uint64(inc.ID), Seq: a.Seq, Term: a.Term, Elapsed: durationNS(a.ElapsedNS),
	})
	if inc.Gate.State().NewestAck != newest {
		inc.ackedAt.Store(int64(now))
		inc.sendMoreLags(a.Seq)
	}
	switch result {
	case fence.AckOpened:
		inc.recordAckTerm(a.Term, true)
		inc.Log.Info("writes are allowed", "term", a.Term, "seq", a.Seq)
	case fence.AckStalled:
		inc.Log.Error("the local clock was paused; fencing the incarnation", "term", a.Term, "seq", a.Seq)
	case fence.AckExtended:
		inc.recordAckTerm(a.Term, false)
	case fence.AckLate, fence.AckOld, fence.AckOldTerm, fence.AckForeign, fence.AckFenced:
	}
	if inc.Log.IsDebug() && (result == fence.AckOpened || result == fence.AckExtended) {
		now, remaining := inc.node.cfg.Clock.Now(), inc.Gate.State().Remaining
		inc.Log.Debug("lease renewed", "seq", a.Seq, "remaining", remaining, "deadline_boottime_ns", int64(now.Boot+remaining))
	}
}

// send sends periodic heartbeats, and reports and lists as they become due.
func (inc *Incarnation) send(ctx context.Context, stream session.NodeStream) error {
	heartbeats := inc.node.cfg.Timers.NewTimer(inc.pace.next())
	defer heartbeats.Stop()
	flushTimer := inc.node.cfg.Timers.NewTimer(inc.Timing.Heartbeat)
	defer flushTimer.Stop()
	gap := inc.node.cfg.Timers.NewTimer(urgentGap)
	gap.Stop()
	defer gap.Stop()
	urgent := inc.urgent
	for {
		if err := inc.heartbeat(stream); err != nil {
			return err
		}
		for due := false; !due; {
			wait, err := inc.flush(stream)
			if err != nil {
				return err
			}
			flushTimer.Reset(wait)
			select {
			case <-ctx.Done():
				return context.Cause(ctx)
			case <-heartbeats.C():
				due = true
				heartbeats.Reset(inc.pace.next())
			case <-inc.pace.changed:
				heartbeats.Reset(inc.pace.requested(inc.node.Elapsed()))
			case <-inc.due:
				due = true
			case <-urgent:
				due, urgent = true, nil
				gap.Reset(urgentGap)
			case <-gap.C():
				urgent = inc.urgent
			case <-flushTimer.C():
			case <-inc.wake:
			}
		}
	}
}

// heartbeat sends one heartbeat. Its ack will extend the lease from the moment of Gate.Send, so that call must come before the
// message leaves. An earlier reading only shortens the lease.
func (inc *Incarnation) heartbeat(stream session.NodeStream) error {
	seq, err := inc.Gate.Send()
	if err != nil {
		return err
	}
	inc.pace.sent(seq, inc.node.Elapsed())
	s := inc.Gate.State()
	h := session.Heartbeat{
		Seq: seq, GateOpen: s.State == fence.Open, NewestAck: s.NewestAck, HighestGeneration: inc.node.highestGeneration(),
	}
	inc.handover.announce(&h)
	if report := inc.node.cfg.Traffic; report != nil {
		h.Traffic = report()
	}
	if report := inc.node.cfg.Watchers; report != nil {
		h.Watchers = report()
	}
	if !h.GateOpen {
		h.GateReason = s.Reason.String()
	}
	inc.mu.Lock()
	h.OrdersTerm, h.OrdersIndex = inc.table.Applied.Term, inc.table.Applied.Index
	h.SetHash, h.Dispatchers = inc.table.SetHash, inc.table.Counted
	h.Works = len(inc.working) > 0
	var lagsLeft bool
	h.Progress, lagsLeft = inc.progress()
	if has := inc.node.cfg.HasPositions; inc.node.cfg.Group == "" || (has != nil && has()) {
		h.Crews = inc.runningSets()
	}
	inc.mu.Unlock()
	if report := inc.node.cfg.LostState; report != nil {
		if lost, found := report(h.GateOpen); found {
			h.Progress = append(h.Progress, lost)
		}
	}
	if lagsLeft {
		inc.lagsAwait.Store(seq)
	} else {
		inc.lagsAwait.Store(0)
	}
	if err := stream.Send(session.FromNode{Heartbeat: &h}); err != nil {
		return fmt.Errorf("send heartbeat %d: %w", seq, err)
	}
	inc.node.count(func(c *Counters) { c.Heartbeats++ })
	return nil
}

// flush sends what is due: placement reports, a message of the extension, and the list of placements. It sends at most one
// message of each kind, so that a backlog cannot delay heartbeats. It returns the maximum delay until the next flush.
func (inc *Incarnation) flush(stream session.NodeStream) (wait time.Duration, err error) {
	if inc.Gate.State().State == fence.Fenced {
		return 0, fence.ErrFenced // a fenced incarnation sends nothing
	}
	if err := inc.flushReports(stream); err != nil {
		return 0, err
	}
	wait, err = inc.extension.Flush(stream)
	if err != nil {
		return 0, err
	}
	if wait >= inc.Timing.Heartbeat && !inc.awaitsReportAcks() {
		wait = max(wait, 2*inc.pace.next()) // the next heartbeat is followed by a flush anyway
	}
	return wait, inc.flushList(stream)
}

func (inc *Incarnation) awaitsReportAcks() bool {
	inc.mu.Lock()
	defer inc.mu.Unlock()
	return inc.table.HasReports()
}

func (inc *Incarnation) flushReports(stream session.NodeStream) error {
	var reports []fsm.PlacementReport
	inc.mu.Lock()
	if !inc.holdReports {
		reports = inc.table.Due(inc.node.Elapsed(), inc.node.cfg.Limits.ReportRepeat, maxReports)
	}
	message := inc.table.Message(reports)
	inc.mu.Unlock()
	if len(reports) > 0 {
		if err := stream.Send(session.FromNode{Report: message}); err != nil {
			return fmt.Errorf("send %d reports: %w", len(reports), err)
		}
		inc.Wake()
	}
	return nil
}

func (inc *Incarnation) flushList(stream session.NodeStream) error {
	inc.mu.Lock()
	requested := inc.listRequested
	inc.listRequested = false
	var pairs []session.Pair
	if requested {
		pairs = inc.table.List()
	}
	inc.mu.Unlock()
	if !requested {
		return nil
	}
	if err := stream.Send(session.FromNode{List: &session.List{Pairs: pairs}}); err != nil {
		return fmt.Errorf("send list of %d: %w", len(pairs), err)
	}
	return nil
}

func (inc *Incarnation) setSession(s SessionStatus) {
	inc.mu.Lock()
	defer inc.mu.Unlock()
	inc.session = s
}

func errorText(err error) string {
	if err == nil {
		return ""
	}
	return err.Error()
}

// durationNS converts nanoseconds from the wire, saturating on overflow.
func durationNS(ns uint64) time.Duration { return time.Duration(min(ns, math.MaxInt64)) }
