package conformance

import (
	"syscall"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/weir-project/weir/api/weirv1"
)

func protocolChecks() []check {
	temporary := rejectWith(status.Error(codes.Unavailable, "the connection has failed"),
		rejection(codes.FailedPrecondition, "FEATURE_LEVEL", "rejected"), rejection(codes.FailedPrecondition, "GENERATION_TOO_OLD", "rejected"))
	undecided := rejectWith(rejection(codes.ResourceExhausted, "LIMIT_REACHED", "rejected"), rejection(codes.FailedPrecondition, "NEW_REASON", "rejected"))
	invalid := rejectWith(rejection(codes.InvalidArgument, "NEW_REASON", "invalid"))
	return []check{
		{"register-retry", "A registration is retried after a temporary error.", temporary, (*trial).awaitLease},
		{"register-quota", "So is one that meets a limit, or an unknown rejection.", undecided, (*trial).awaitLease},
		{"register-invalid", "An invalid registration ends the worker.", invalid, (*trial).awaitFailure},
		{"register-denied", "A registration that is denied ends the worker.", rejectWith(denial()), (*trial).awaitFailure},
		{"session-denied", "A session that is denied ends a worker without a lease.", nil, checkSessionDenied},
		{"protocol-unknown", "PROTOCOL_UNKNOWN ends the worker.", nil, checkProtocolUnknown},
		{"silent-session", "A session without acks is replaced.", nil, checkSilentSession},
		{"unknown-message", "Messages and orders of an unknown kind are ignored.", nil, checkUnknownMessage},
		{"partial-orders", "Orders are echoed only after their last part.", nil, checkPartialOrders},
		{"running-set", "A pair joins and leaves the running set with the acks of its reports.", withholdReportAcks, checkRunningSet},
		{"stop-reasons", "Neither an ordered stop nor a lapse is reported as a failure.", nil, checkStopReasons},
		{"lost-goodbye", "A shutdown ends even if no server responds.", nil, checkLostGoodbye},
	}
}

func denial() error { return rejection(codes.PermissionDenied, "PERMISSION_DENIED", "rejected") }

func rejectWith(errs ...error) func(*trial) { return func(t *trial) { t.rejections = errs } }

func checkSessionDenied(t *trial) {
	t.own("0")
	t.do(func() {
		t.sessionError = denial()
		t.send(closing("NOT_LEADER"))
	})
	t.awaitFailure()
}

func checkProtocolUnknown(t *trial) {
	t.own("0")
	t.do(func() {
		t.sessionClose = "PROTOCOL_UNKNOWN"
		t.send(closing("NOT_LEADER"))
	})
	t.awaitFailure()
}

func checkSilentSession(t *trial) {
	t.awaitLease()
	t.replaceSession(func() { t.withholdsAcks = true })
}

func checkUnknownMessage(t *trial) {
	token := t.own("0")
	t.do(func() { t.send(&weirv1.SessionResponse{}) })
	t.command(weirv1.OrderKind(99), token)
	t.observe(observeFor)
	t.awaitWork(token)
}

func checkPartialOrders(t *trial) {
	t.awaitLease()
	echoed := func() bool { return t.lastHeartbeat().GetOrdersIndex() == t.index }
	t.do(func() { t.sendOrders(&weirv1.Orders{Term: t.term, Index: t.index, More: true}) })
	t.forbid("echoed orders of which more were to come", echoed)
	t.do(func() { t.sendOrders(&weirv1.Orders{Term: t.term, Index: t.index}) })
	t.await("echo the complete orders", echoed)
}

func checkRunningSet(t *trial) {
	token := t.own("0")
	isIn := func() bool { return t.lastHeartbeat().GetDispatchers() == 1 }
	isOut := func() bool { return !isIn() }
	t.forbid("added a pair to its running set before the ack of its report", isIn)
	t.do(func() { t.acknowledgeReport(token, running) })
	t.await("add the pair to its running set", isIn)
	t.stop(token)
	t.forbid("removed a pair from its running set before the ack of its final report", isOut)
	t.do(func() { t.withholdsReportAcks = false })
	t.await("remove the pair from its running set", isOut)
}

func checkStopReasons(t *trial) {
	stopped, lapsed := t.own("0"), t.own("1")
	t.stop(stopped)
	t.awaitReason(stopped, "")
	t.beginOutage()
	t.await("report a closed gate", func() bool { return !t.lastHeartbeat().GetGateOpen() })
	t.endOutage()
	t.awaitReason(lapsed, leaseLapsed)
}

func checkLostGoodbye(t *trial) {
	t.own("0")
	t.do(func() { t.servers[0].role = silent })
	t.worker.signal(syscall.SIGTERM)
	t.await("exit", t.worker.hasExited)
}
