package conformance

import (
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/weir-project/weir/api/weirv1"
)

const maxWrite = 500 * time.Millisecond

func handlerChecks() []check {
	deadline := with(settings{"progress_deadline_ms": 1000})
	unfenced := with(settings{"max_write_ms": maxWrite.Milliseconds()})
	return []check{
		{"handler-error", "An error fails only its shard, which can start again.", nil, checkFailure("fail", "HANDLER_FAILED")},
		{"handler-return", "A return without a stop is a failure.", nil, checkFailure("return", "HANDLER_RETURNED")},
		{"handler-fatal", "A fatal error parks the shard.", nil, checkFailure("fatal", "HANDLER_FAILED")},
		{"handler-panic", "A panic fails only its shard.", nil, checkPanic},
		{"canceled-error", "An error after a stop order is no failure.", nil, checkCanceledError},
		{"stop-cause", "A handler learns the cause in its stop order, and takes no other stop for a removal.", nil, checkStopCause},
		{"stuck", "A handler without progress is reported and stopped.", deadline, checkStuck},
		{"retrying", "After a failure without progress, the shard is stalled until it makes some.", nil, checkRetrying},
		{"load", "Heartbeats carry the total load.", nil, checkLoad},
		{"stall-failover", "A stall is repeated in a new session.", deadline, checkStallFailover},
		{"ready", "A handler that reports its readiness is running only from then on.", with(settings{"reports_ready": true}), checkReady},
		{"slow-shutdown", "A shutdown hands over each shard by itself, and starts none.", nil, checkSlowShutdown},
		{"hung", "A hung handler ends the process, after the handover of the other shards.", with(settings{"stop_grace_ms": 1500}), checkHung},
		{"max-write-gate", "Unfenced writes end MaxWrite before the lease.", unfenced, checkMaxWriteGate},
		{"max-write-stop", "The final report waits for MaxWrite.", unfenced, checkMaxWriteStop},
	}
}

func checkFailure(reply, reason string) func(*trial) {
	return func(t *trial) {
		kept := t.own("0")
		report := t.awaitReason(t.placeWith(onHandler, "1", reply), reason)
		if report.GetFatal() != (reply == "fatal") {
			t.fail("the final report has fatal=%t", report.GetFatal())
		}
		if reply != "return" && !hasMessage(report) {
			t.fail("the final report lacks the error's message")
		}
		t.awaitWork(kept)
		t.awaitWork(t.placeWith(onHandler, "1", "ok"))
	}
}

func hasMessage(r *weirv1.PlacementReport) bool {
	return strings.Contains(r.GetDetail()+r.GetParts().String(), "as requested")
}

func checkPanic(t *trial) {
	kept := t.own("0")
	report := t.awaitFinalReport(t.placeWith(onHandler, "1", "panic"))
	if report.GetReason() == "" || report.GetFatal() || !hasMessage(report) {
		t.fail("the final report is not an ordinary failure with the panic's message")
	}
	t.awaitWork(kept)
}

func checkCanceledError(t *trial) {
	token := t.placeWith(onHandler, "0", hold)
	t.command(stop, token)
	t.own("1") // the worker has then seen the earlier order too
	t.forbid("sent a final report while the handler was running", func() bool { return t.countReports(token, true) > 0 })
	t.reply(onHandler, "0", "fail")
	t.awaitReason(token, "")
}

func checkStopCause(t *trial) {
	// The last is a cause of a later release.
	for cause, want := range []string{"", "move", "pause", "park", "shard-removed", "group-removed", ""} {
		shard := strconv.Itoa(cause)
		token := t.own(shard)
		t.do(func() {
			t.index++
			order := &weirv1.Order{Kind: stop, Dispatcher: t.dispatcherOf(token), Epoch: token, StopCause: weirv1.StopCause(cause)}
			t.sendOrders(&weirv1.Orders{Term: t.term, Index: t.index, Orders: []*weirv1.Order{order}})
		})
		if got := t.awaitCall(onStopped, shard).Get("cause"); got != want {
			t.fail("the handler has seen the cause %q for the stop cause %d, instead of %q", got, cause, want)
		}
		t.awaitReason(token, "")
	}
}

// progressOf returns the latest entry for a token, or nil.
func progressOf(heartbeats []heartbeat, token uint64) *weirv1.Progress {
	for _, h := range slices.Backward(heartbeats) {
		for _, entry := range h.GetProgress() {
			if entry.GetEpoch() == token {
				return entry
			}
		}
	}
	return nil
}

func (t *trial) awaitStall(token uint64, reason string) {
	t.await(`report the stall reason "`+reason+`"`, func() bool { return progressOf(t.heartbeats, token).GetStallReason() == reason })
}

func checkStuck(t *trial) {
	kept := t.own("0")
	token := t.placeWith(onHandler, "1", hold)
	t.awaitStall(token, "HANDLER_STUCK")
	t.reply(onHandler, "1", "ok")
	t.awaitReason(token, "HANDLER_STUCK")
	t.awaitWork(kept)
}

func checkRetrying(t *trial) {
	t.own("0") // without a deadline, the rule applies once some handler has made progress
	t.awaitFinalReport(t.placeWith(onHandler, "1", "fail"))
	token := t.placeWith(onHandler, "1", hold)
	t.awaitStall(token, "HANDLER_RETRYING")
	t.reply(onHandler, "1", "ok")
	t.awaitStall(token, "")
}

func checkLoad(t *trial) {
	busy := t.own("0")
	t.await("report the total load", func() bool { return progressOf(t.heartbeats, busy).GetRows() > 30 })
}

func checkStallFailover(t *trial) {
	token := t.placeWith(onHandler, "0", hold)
	t.awaitStall(token, "HANDLER_STUCK")
	var before int
	t.replaceSession(func() {
		before = len(t.heartbeats)
		t.send(closing("NOT_LEADER"))
	})
	t.await("repeat the stall in its new session", func() bool { return progressOf(t.heartbeats[before:], token).GetStallReason() == "HANDLER_STUCK" })
}

func checkReady(t *trial) {
	token := t.placeWith(onHandler, "0", hold)
	t.forbid("reported the shard as running before it was ready", func() bool { return t.countReports(token, false) > 0 })
	t.reply(onHandler, "0", "ok")
	t.awaitWork(token)
	if t.awaitFinalReport(t.placeWith(onHandler, "1", "fail")).GetWhat() != startFailed {
		t.fail("a failure before the running report must be reported as a failed start")
	}
}

func checkSlowShutdown(t *trial) {
	prompt, slow := t.own("0"), t.placeWith(onHandler, "1", hold)
	t.worker.signal(syscall.SIGTERM)
	t.awaitReason(prompt, nodeGoodbye)
	t.place("2")
	t.awaitHeartbeats(2)
	t.forbid("started a shard during its shutdown", func() bool { return t.countCalls(onHandler, "2") > 0 })
	t.forbidRelease(slow)
	t.reply(onHandler, "1", "ok")
	t.awaitGoodbye()
}

func (t *trial) forbidRelease(token uint64) {
	t.forbid("released a shard whose handler had not returned", func() bool { return t.goodbyes > 0 || t.countReports(token, true) > 0 })
}

func checkHung(t *trial) {
	other, hung := t.own("0"), t.placeWith(onHandler, "1", hold)
	t.command(stop, hung)
	t.awaitReason(other, nodeGoodbye)
	t.awaitFailure()
	t.forbidRelease(hung)
}

func checkMaxWriteGate(t *trial) {
	t.own("0")
	t.do(func() { t.withholdsAcks = true })
	t.poll(t.leaseTime(), func() bool { return time.Since(t.renewedAt) > t.lease-maxWrite })
	t.inOrder(func() { t.barAll("when less than MaxWrite of its lease was left", 1) })
	t.observe(maxWrite)
}

func checkMaxWriteStop(t *trial) {
	token := t.placeWith(onHandler, "0", hold)
	began := time.Now()
	t.reply(onHandler, "0", "fail")
	t.awaitFinalReport(token)
	if time.Since(began) < maxWrite {
		t.fail("the final report has come while a write could still take effect")
	}
}
