package conformance

import (
	"slices"
	"syscall"

	"github.com/weir-project/weir/api/weirv1"
)

const (
	warm = weirv1.ReportKind_REPORT_KIND_WARM
	// warmUpMS is longer than the test's patience, so that no check passes through the timeout.
	warmUpMS = 60_000
)

func warmUpChecks() []check {
	warms := with(settings{"warm_up_ms": warmUpMS})
	return []check{
		{"warm-up", "A warm-up is no placement, runs once, and passes its result to the handler.", warms, checkWarmUp},
		{"warm-up-failure", "A failed warm-up is reported, and tried again for the next move.", warms, checkWarmUpFailure},
		{"warm-up-discard", "The state is discarded when the orders cease.", warms, checkWarmUpDiscard},
		{"cold-start", "Without an order to warm up, the warm-up precedes the running report.", warms, checkColdStart},
		{"handover", "A leaving worker works for as long as its successors warm up.", warms, checkHandover},
		{"handover-arrival", "It first takes a shard that it has warmed up.", warms, checkHandoverArrival},
		{"handover-timeout", "It waits no longer than its own timeout.", with(settings{"warm_up_ms": 500}), checkHandoverTimeout},
	}
}

// warmUp repeats an order for shard 0 until a new report of that kind responds to it.
func (t *trial) warmUp(operator uint64, want weirv1.ReportKind) (report *weirv1.PlacementReport) {
	t.awaitLease()
	var before int
	t.do(func() { before = len(t.reports) })
	t.repeat("respond to the order to warm up with "+want.String(), func() {
		order := &weirv1.Order{Kind: weirv1.OrderKind_ORDER_KIND_WARM_UP, Dispatcher: '0', Operator: operator, Work: t.work("0")}
		t.sendOrders(&weirv1.Orders{Term: t.term, Index: t.index, Orders: []*weirv1.Order{order}})
	}, func() bool {
		return slices.ContainsFunc(t.reports[before:], func(r *weirv1.PlacementReport) bool {
			report = r
			return r.GetPlacement().GetEpoch() == operator && r.GetWhat() == want
		})
	})
	return report
}

func checkWarmUp(t *trial) {
	if t.registration().GetWarmUpMs() != warmUpMS {
		t.fail("the registration lacks warm_up_ms")
	}
	t.warmUp(1, warm)
	t.forbid("treated a warm-up as a placement", func() bool {
		return t.lastHeartbeat().GetDispatchers() > 0 || t.countCalls(onHandler, "0") > 0
	})
	t.warmUp(1, warm)
	token := t.own("0")
	if t.awaitCall(onHandler, "0").Get("warmed") != "ok" {
		t.fail("the handler lacks the result of the warm-up")
	}
	t.forbid("repeated or discarded the warm-up", func() bool { return t.countCalls(onWarmUp, "0") > 1 || t.countCalls(onDiscard, "0") > 0 })
	t.stop(token)
	t.awaitCall(onDiscard, "0")
}

func checkWarmUpFailure(t *trial) {
	for i, reply := range []string{"fail", "panic"} {
		t.reply(onWarmUp, "0", reply)
		if !hasMessage(t.warmUp(uint64(i+1), startFailed)) {
			t.fail("the report lacks the error's message")
		}
	}
	t.reply(onWarmUp, "0", "ok")
	t.warmUp(3, warm)
}

func checkWarmUpDiscard(t *trial) {
	t.warmUp(1, warm)
	t.awaitCall(onDiscard, "0")
}

func checkColdStart(t *trial) { t.requireBeforeHandler(onWarmUp) }

func (t *trial) requireBeforeHandler(event string) {
	token := t.placeWith(event, "0", hold)
	t.forbid("started the shard before its "+event+" had returned", func() bool {
		return t.countReports(token, false) > 0 || t.countCalls(onHandler, "0") > 0
	})
	t.reply(event, "0", "ok")
	t.awaitWork(token)
	t.awaitFinalReport(t.placeWith(event, "1", "fail"))
	t.forbid("started the shard after its "+event+" had failed", func() bool { return t.countCalls(onHandler, "1") > 0 })
}

func (t *trial) beginHandover() uint64 {
	token := t.own("0")
	t.do(func() { t.handsOver = true })
	t.worker.signal(syscall.SIGTERM)
	return token
}

func checkHandover(t *trial) {
	token := t.beginHandover()
	t.await("set leaving in its heartbeats", func() bool { return t.lastHeartbeat().GetLeaving() })
	t.observe(observeFor)
	t.awaitWork(token)
	t.do(func() { t.handsOver = false })
	t.awaitGoodbye()
}

func checkHandoverArrival(t *trial) {
	t.warmUp(1, warm)
	t.do(func() { t.handsOver = true })
	t.worker.signal(syscall.SIGTERM)
	t.forbid("discarded a warm-up before the shard had arrived", func() bool { return t.countCalls(onDiscard, "0") > 0 || t.goodbyes > 0 })
	t.own("0")
	t.forbid("repeated the warm-up", func() bool { return t.countCalls(onWarmUp, "0") > 1 })
	t.do(func() { t.handsOver = false })
	t.awaitGoodbye()
}

func checkHandoverTimeout(t *trial) {
	t.beginHandover()
	t.awaitGoodbye()
}
