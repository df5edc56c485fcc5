package conformance

import (
	"slices"
	"syscall"
	"time"

	"google.golang.org/grpc/codes"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/fsm"
)

// check is one rule. prepare, if set, runs before the worker starts.
type check struct {
	name, rule string
	prepare    func(*trial)
	run        func(*trial)
}

const (
	start       = weirv1.OrderKind_ORDER_KIND_START
	stop        = weirv1.OrderKind_ORDER_KIND_STOP
	running     = weirv1.ReportKind_REPORT_KIND_RUNNING
	startFailed = weirv1.ReportKind_REPORT_KIND_START_FAILED

	leaseLapsed = "LEASE_LAPSED"
	nodeGoodbye = "NODE_GOODBYE"
)

func withholdReportAcks(t *trial) { t.withholdsReportAcks = true }

// basicChecks need nothing of a worker but the lines that it prints. They run by default, so that contract must never grow.
func basicChecks() []check {
	withholdAcks := func(t *trial) { t.withholdsAcks = true }
	return []check{
		{"start", "An ordered shard runs, and heartbeats describe it.", nil, checkStart},
		{"register", "A registration keeps its request id until it is decided.", rejectRegistrations, checkRegister},
		{"first-ack", "Work begins only after the first ack.", withholdAcks, checkFirstAck},
		{"stop", "No write follows the final report.", nil, checkStop},
		{"duplicate-order", "A pair is started at most once.", withholdReportAcks, checkDuplicateOrder},
		{"late-order", "Orders from an older state are ignored.", nil, checkLateOrder},
		{"closing", "A shard is not started while its older token works.", nil, checkClosing},
		{"reports", "Reports are retransmitted until they are acknowledged.", withholdReportAcks, checkReports},
		{"failover", "Work outlives a session.", nil, checkFailover},
		{"lapse", "Writes end with the lease, and a later ack does not revive them.", nil, checkLapse},
		{"late-ack", "The lease counts from the sending of the heartbeat.", nil, checkLateAck},
		{"duplicate-ack", "A repeated ack renews nothing.", nil, checkDuplicateAck},
		{"deposed-leader", "An ack of an older term renews nothing.", nil, checkDeposedLeader},
		{"orders-term", "The term of orders also deposes a leader.", nil, checkOrdersTerm},
		{"granted-lease", "The granted lease applies, not the requested one.", func(t *trial) { t.shortensLease = true }, checkGrantedLease},
		{"lapsed-start", "No shard starts while the gate is closed.", nil, checkLapsedStart},
		{"pause", "A worker that was paused past its lease writes no more.", nil, checkPause},
		{"clock-stall", "A stalled clock ends the incarnation.", nil, checkClockStall},
		{"expiry", "An expired worker stops its shards, and registers again.", nil, checkExpiry},
		{"restore", "A new incarnation forgets all terms and indexes.", nil, checkRestore},
		{"shutdown", "After SIGTERM, the worker stops, says goodbye and exits.", nil, checkShutdown},
	}
}

func checkStart(t *trial) {
	token := t.own("1")
	t.await("echo the orders, the running set and the generation in its heartbeats", func() bool {
		h := t.lastHeartbeat()
		return h.GetOrdersTerm() == t.term && h.GetOrdersIndex() > 0 && h.GetHighestGeneration() == t.generation &&
			h.GetDispatchers() == 1 && h.GetSetHash() == fsm.PairHash(fsm.DispatcherID(t.dispatcherOf(token)), fsm.Epoch(token))
	})
	t.do(func() {
		t.send(&weirv1.SessionResponse{Message: &weirv1.SessionResponse_AskList{AskList: &weirv1.AskList{}}})
	})
	t.await("respond to AskList with its pair", func() bool {
		return len(t.lists) > 0 && len(t.lists[0].GetPairs()) == 1 && t.lists[0].GetPairs()[0].GetEpoch() == token
	})
}

func rejectRegistrations(t *trial) {
	t.rejections = []error{
		rejection(codes.Unavailable, "OUTCOME_UNKNOWN", "unknown"), rejection(codes.FailedPrecondition, fsm.NodeLive.String(), "rejected"),
	}
}

func checkRegister(t *trial) {
	t.awaitLease()
	t.do(func() {
		id := func(n int) string { return t.registrations[n].GetHeader().GetRequestId() }
		if id(1) != id(0) {
			t.violate("the retry after an unknown outcome has a new request id, so it could register twice")
		}
		if id(2) == id(1) {
			t.violate("the attempt after NODE_LIVE has the same request id, so it would get the same rejection")
		}
	})
}

func checkFirstAck(t *trial) {
	t.await("send a heartbeat", func() bool { return len(t.heartbeats) > 0 })
	token := t.place("0")
	t.observe(observeFor)
	t.inOrder(func() { t.withholdsAcks = false })
	t.awaitLease()
	t.command(start, token) // the first order may have gone with its session
	t.awaitWork(token)
}

func checkStop(t *trial) {
	stopped, kept := t.own("0"), t.own("1")
	t.stop(stopped)
	t.observe(observeFor)
	t.awaitWork(kept)
	var unknown uint64
	t.do(func() { unknown = t.newToken("2") })
	t.stop(unknown)
	t.await("leave stopped pairs out of its running set", func() bool { return t.lastHeartbeat().GetDispatchers() == 1 })
}

func checkDuplicateOrder(t *trial) {
	token := t.own("0")
	t.command(start, token)
	t.observe(observeFor)
	t.stop(token)
	t.command(start, token)
	t.observe(observeFor)
}

func checkLateOrder(t *trial) {
	token := t.own("0")
	var stopIndex uint64
	t.do(func() {
		t.index++
		stopIndex = t.index
		t.order(stop, token, t.term, stopIndex)
	})
	t.awaitFinalReport(token)
	t.do(func() { t.order(start, token, t.term, stopIndex) }) // older only than the acknowledgement of the final report
	t.observe(observeFor)
	t.do(func() {
		deposed := t.newToken("1")
		t.placements[deposed].bar("on the order of a deposed leader", 0)
		t.order(start, deposed, t.term-1, t.index+1)
	})
	t.observe(observeFor)
}

func checkClosing(t *trial) {
	old := t.own("0")
	var next uint64
	t.do(func() {
		next = t.newToken("0")
		t.placements[next].bar("under a new token while the old one was still working", 0)
	})
	t.command(start, next)
	t.await("report the start as failed, with the reason CLOSING", func() bool {
		return slices.ContainsFunc(t.reports, func(r *weirv1.PlacementReport) bool {
			return r.GetPlacement().GetEpoch() == next && r.GetReason() == "CLOSING"
		})
	})
	t.stop(old)
}

func checkReports(t *trial) {
	token := t.own("0")
	t.await("retransmit its running report", func() bool { return t.countReports(token, false) > 1 })
	t.stop(token)
	var before int
	t.do(func() {
		before = t.countReports(token, true)
		t.acknowledgeReport(token, running)
	})
	t.await("retransmit its final report after a late acknowledgement of the running one", func() bool {
		return t.countReports(token, true) > before+1
	})
}

func checkFailover(t *trial) {
	token := t.own("0")
	var sessions int
	t.do(func() {
		sessions = t.sessions
		t.send(closing("NOT_LEADER"))
		t.term++
	})
	t.await("open a new session for the same incarnation", func() bool { return t.sessions > sessions && len(t.registrations) == 1 })
	t.observe(t.leaseTime() + observeFor)
	t.awaitWork(token)
}

func checkLapse(t *trial) {
	token := t.own("0")
	t.do(func() { t.withholdsAcks = true })
	t.awaitLapse("")
	t.observe(observeFor)
	t.do(func() { t.withholdsAcks = false })
	t.awaitFinalReport(token)
	t.own("0")
}

func checkLateAck(t *trial) {
	t.own("0")
	var before int
	t.do(func() { t.withholdsAcks, before = true, len(t.heartbeats) })
	t.await("send a heartbeat", func() bool { return len(t.heartbeats) > before })
	t.observe(t.leaseTime() / 4) // after half a lease without an ack, the worker would leave the session
	t.do(func() { t.acknowledge(t.heartbeats[before]) })
	t.awaitLapse("; measure it from the sending of the heartbeat, not from the arrival of the ack")
	t.observe(t.leaseTime() / 4)
}

func checkDuplicateAck(t *trial) {
	t.own("0")
	var last heartbeat
	t.do(func() { t.withholdsAcks, last = true, t.heartbeats[len(t.heartbeats)-1] })
	for range 3 {
		t.observe(t.leaseTime() / 4)
		t.do(func() { t.acknowledge(last) })
	}
	t.awaitLapse("; ignore an ack whose number is not above the highest")
	t.observe(observeFor)
}

func checkDeposedLeader(t *trial) {
	t.own("0")
	t.do(func() { t.ackTerm = t.term - 1 })
	t.awaitLapse("; ignore an ack whose term is below the highest")
	t.observe(observeFor)
}

func checkOrdersTerm(t *trial) {
	t.own("0")
	t.do(func() {
		t.ackTerm = t.term
		t.term++
		t.sendOrders(&weirv1.Orders{Term: t.term, Index: t.index})
	})
	t.awaitLapse("; ignore an ack whose term is below that of any orders")
	t.observe(observeFor)
}

func checkGrantedLease(t *trial) {
	t.own("0")
	t.do(func() { t.withholdsAcks = true })
	t.awaitLapse("; use the lease of the registration's response")
	t.observe(observeFor)
}

func checkLapsedStart(t *trial) {
	t.awaitLease()
	t.beginOutage()
	var token uint64
	t.do(func() {
		token = t.newToken("1")
		t.placements[token].bar("although its order came while the gate was closed", 0)
	})
	for range 4 { // the worker keeps replacing its session, which can lose an order
		t.command(start, token)
		t.observe(repeatEvery)
	}
}

func checkPause(t *trial) {
	t.own("0")
	t.do(func() { t.withholdsAcks = true })
	t.worker.signal(syscall.SIGSTOP)
	t.awaitLapse("; compare the clock before each write, because a timer fires too late after a pause")
	var last time.Duration
	t.do(func() { last = time.Since(t.heartbeats[len(t.heartbeats)-1].arrived) })
	if last < t.leaseTime()/4 {
		t.fail("heartbeats continue while the command is paused; if it is a wrapper, make it exec the worker")
	}
	t.worker.signal(syscall.SIGCONT)
	t.observe(observeFor)
}

func checkClockStall(t *trial) {
	t.own("0")
	t.do(func() { t.elapsed = time.Hour })
	t.await("register again after an ack that showed its clock to have stalled", func() bool { return len(t.registrations) > 1 })
	t.observe(observeFor)
}

func checkExpiry(t *trial) {
	t.own("0")
	if next := t.endIncarnation(func() {}); next.GetCluster() != clusterID || next.GetHighestGeneration() != firstGeneration {
		t.fail("the next registration lacks the cluster or the highest generation of the first")
	}
	t.observe(observeFor)
	t.own("1")
}

func checkRestore(t *trial) {
	t.own("0")
	t.endIncarnation(func() { t.generation, t.term, t.index = t.generation+1, 2, 10 })
	t.own("1")
	if next := t.endIncarnation(func() {}); next.GetHighestGeneration() != firstGeneration+1 {
		t.fail("the next registration lacks the generation of the restored cluster")
	}
}

func checkShutdown(t *trial) {
	t.own("0")
	t.worker.signal(syscall.SIGTERM)
	t.awaitGoodbye()
	t.observe(observeFor)
}

func (t *trial) awaitGoodbye() {
	t.await("say goodbye", func() bool { return t.goodbyes > 0 })
	t.await("exit", t.worker.hasExited)
	if !t.worker.cmd.ProcessState.Success() {
		t.fail("the worker has ended with %v", t.worker.cmd.ProcessState)
	}
}
