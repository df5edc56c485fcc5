package leader

import (
	"sync/atomic"
	"time"

	"github.com/weir-project/weir/dispatcher/session"
	"github.com/weir-project/weir/fence"
	"github.com/weir-project/weir/fence/clock"
	"github.com/weir-project/weir/fsm"
)

// LeaseInfo is the leader's view of one live or fenced node.
type LeaseInfo struct {
	Node        fsm.NodeName
	Incarnation fsm.Incarnation
	Status      fsm.NodeStatus
	// LastTick is the log index of the last entry that renewed the lease. Later renewals may have bypassed the log.
	LastTick uint64
	Lease    time.Duration
	// ExpiresIn is the time until the node may be expired, unless its lease is renewed. It is never negative.
	ExpiresIn time.Duration
	// Connected is true if the node has a session. Heard is true if a heartbeat arrived in this term, HeardAge ago.
	Connected, Heard bool
	HeardAge         time.Duration
	// Named is true if this leader has renewed the lease less than one lease duration ago.
	Named bool
	// Silenced is true if the node is not renewed despite its heartbeats, because its gate has been closed or its orders
	// stalled for too long.
	Silenced bool
	// GateOpen, GateReason and SetHashEqual are as of the latest heartbeat.
	GateOpen     bool
	GateReason   string
	SetHashEqual bool
}

func (r *leaderTerm) leases() []LeaseInfo {
	view, now := r.fresh(), r.cfg.Clock.Now()
	var out []LeaseInfo
	for n := range view.Nodes() {
		if !ended(n.Status) {
			out = append(out, r.leaseInfo(n, now))
		}
	}
	return out
}

func (r *leaderTerm) lease(inc fsm.Incarnation) (LeaseInfo, bool) {
	n, ok := r.fresh().NodeOf(inc)
	if !ok || ended(n.Status) {
		return LeaseInfo{}, false
	}
	return r.leaseInfo(n, r.cfg.Clock.Now()), true
}

func (r *leaderTerm) leaseInfo(n fsm.Node, now clock.Reading) LeaseInfo {
	info := LeaseInfo{
		Node: n.Name, Incarnation: n.Incarnation, Status: n.Status, LastTick: n.LastTick, Lease: leaseOf(n),
		ExpiresIn: r.expiresIn(n, now), Silenced: r.tracker.IsSilenced(uint64(n.Incarnation), now),
	}
	if c := r.peer(n.Incarnation); c != nil {
		c.describe(&info, now)
	}
	return info
}

// progressOf returns the latest progress reported by a dispatcher's owner.
func (r *leaderTerm) progressOf(id fsm.DispatcherID) (session.Progress, bool) {
	row, ok := r.recentOrFresh().Dispatcher(id)
	if !ok || row.Phase == fsm.Absent {
		return session.Progress{}, false
	}
	return r.progressAt(row, r.cfg.Clock.Now())
}

func (r *leaderTerm) progressAt(row fsm.Dispatcher, now clock.Reading) (session.Progress, bool) {
	c := r.peer(row.Incarnation)
	if c == nil {
		return session.Progress{}, false
	}
	return c.progressOf(row, now)
}

func (r *leaderTerm) recentOrFresh() *fsm.View {
	if v := r.recent(); v != nil {
		return v
	}
	return r.fresh()
}

func (c *peer) describe(info *LeaseInfo, now clock.Reading) {
	c.mu.Lock()
	defer c.mu.Unlock()
	info.Connected, info.Heard = c.session != nil, c.heard
	info.GateOpen, info.GateReason, info.SetHashEqual = c.gateOpen, c.gateReason, c.setEqual
	if c.heard {
		info.HeardAge = clock.MaxElapsed(c.heardAt, now)
	}
	info.Named = c.acked && clock.MaxElapsed(c.ackedAt, now) < info.Lease
}

// expiresIn returns the time until an incarnation may be expired.
func (r *leaderTerm) expiresIn(n fsm.Node, now clock.Reading) time.Duration {
	wait := fence.Wait(leaseOf(n), clock.Class(n.ClockClass), clock.ClassOf(r.cfg.Clock))
	holder := leaseHolder(n)
	return max(wait-r.tracker.Silence(holder, now), r.graceLeft(now, holder.Incarnation, holder.LastTick, holder.Fenced))
}

// Counters holds a Leader's totals across all terms.
type Counters struct {
	// Terms counts the terms in which this server was the leader.
	Terms uint64
	// Ticks counts applied ticks. TicksLost counts those that failed or have an unknown outcome.
	Ticks, TicksLost uint64
	// Acks counts heartbeat acks. RefusedNames counts those withheld because the incarnation was fenced or had ended.
	Acks, RefusedNames uint64
	// Silenced counts heartbeats from silenced nodes; see LeaseInfo.
	Silenced uint64
	// StepDowns counts requests to step down because ticks did not commit.
	StepDowns uint64
	// Sessions counts accepted sessions, and RefusedSessions rejected ones.
	Sessions, RefusedSessions uint64
	// Orders counts orders, including retransmissions. Strays counts orphans that were ordered to stop.
	Orders, Strays uint64
	// Reports counts applied placement reports, and ReportsDeduplicated those acknowledged without a log entry.
	Reports, ReportsDeduplicated uint64
	// ListsAsked counts placement lists requested after a set hash mismatch.
	ListsAsked uint64
	// Expiries counts applied expiries, and ExpiriesRefused those that lost the race with a newer tick.
	Expiries, ExpiriesRefused uint64
	// SmallestExpiryMargin is the minimum time by which an expired node's silence exceeded its lease, on this server's
	// clock. It is zero before the first expiry.
	SmallestExpiryMargin time.Duration
	// Planned counts accepted scheduler commands, and PlansRefused rejected ones.
	Planned, PlansRefused uint64
	// BarrierReports counts applied barrier reports, and BarrierReportsDeduplicated those handled without a log entry.
	// BarriersAsked counts polls about overdue barriers.
	BarrierReports, BarrierReportsDeduplicated, BarriersAsked uint64
	// Checkpoints counts watermark advances, and CheckpointsRefused those rejected because the state had changed.
	Checkpoints, CheckpointsRefused uint64
	// Drained counts confirmed drains.
	Drained uint64
}

type counters struct {
	// lastBegin is the log index at which this process last began a term; see graceLeft.
	lastBegin atomic.Uint64

	ticks, ticksLost, acks, refusedNames, silenced, stepDowns, sessions, refusedSessions atomic.Uint64
	orders, strays, reports, reportsDeduplicated, listsAsked                             atomic.Uint64
	expiries, expiriesRefused, planned, plansRefused                                     atomic.Uint64
	barrierReports, barrierReportsDeduplicated, barriersAsked                            atomic.Uint64
	checkpoints, checkpointsRefused, drained, terms                                      atomic.Uint64
	expiryMargin                                                                         atomic.Int64 // zero: none yet
}

// expired counts an expiry. margin is the time by which the node's silence exceeded its lease.
func (c *counters) expired(margin time.Duration) {
	c.expiries.Add(1)
	for {
		least := c.expiryMargin.Load()
		if least != 0 && least <= int64(margin) || c.expiryMargin.CompareAndSwap(least, int64(margin)) {
			return
		}
	}
}

func (c *counters) read() Counters {
	return Counters{
		Terms: c.terms.Load(), SmallestExpiryMargin: time.Duration(c.expiryMargin.Load()),
		Ticks: c.ticks.Load(), TicksLost: c.ticksLost.Load(), Acks: c.acks.Load(), RefusedNames: c.refusedNames.Load(),
		Silenced: c.silenced.Load(), StepDowns: c.stepDowns.Load(), Sessions: c.sessions.Load(),
		RefusedSessions: c.refusedSessions.Load(), Orders: c.orders.Load(), Strays: c.strays.Load(),
		Reports: c.reports.Load(), ReportsDeduplicated: c.reportsDeduplicated.Load(), ListsAsked: c.listsAsked.Load(),
		Expiries: c.expiries.Load(), ExpiriesRefused: c.expiriesRefused.Load(),
		Planned: c.planned.Load(), PlansRefused: c.plansRefused.Load(),
		BarrierReports: c.barrierReports.Load(), BarrierReportsDeduplicated: c.barrierReportsDeduplicated.Load(),
		BarriersAsked: c.barriersAsked.Load(), Checkpoints: c.checkpoints.Load(),
		CheckpointsRefused: c.checkpointsRefused.Load(), Drained: c.drained.Load(),
	}
}
