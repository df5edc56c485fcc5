package conformance

import (
	"time"

	"google.golang.org/grpc/codes"
)

// A slow machine lengthens the times that these checks measure. They therefore demand least times, and allow ample slack for the others.
const (
	// minPause is well below the 50 ms with which a backoff begins, because jitter may halve that.
	minPause = 15 * time.Millisecond
	// attempts take at most 7.5 s with pauses of 500 ms, and far longer than patience with pauses that keep doubling.
	attempts = 15
)

func timingChecks() []check {
	rejected := func(t *trial) {
		for range 6 {
			t.rejections = append(t.rejections, rejection(codes.FailedPrecondition, "NODE_LIVE", "rejected"))
		}
	}
	return []check{
		{"heartbeat-period", "Heartbeats are no more frequent than the registration says.", nil, checkHeartbeatPeriod},
		{"register-backoff", "A rejected registration is repeated only after a pause.", rejected, checkRegisterBackoff},
		{"backoff", "A rejected session is opened again only after a pause.", nil, checkBackoff},
		{"backoff-limit", "That pause stops growing.", nil, func(t *trial) { t.rejectSessions() }},
		{"connection-reuse", "Those attempts reuse their connection.", nil, checkConnectionReuse},
		{"drift", "A clock that drifts within its class has not stalled.", nil, checkDrift},
		{"short-stall", "A clock that has lost more than that has stalled.", nil, checkShortStall},
	}
}

func checkHeartbeatPeriod(t *trial) {
	t.awaitLease()
	t.awaitHeartbeats(10)
	t.do(func() {
		if time.Since(t.registeredAt[0]) < t.lease/2 { // ten periods make a lease
			t.violate("the worker has sent its heartbeats more than twice as often as heartbeat_ms says")
		}
	})
}

func checkRegisterBackoff(t *trial) {
	t.awaitLease()
	t.do(func() { t.requirePauses("registrations", t.registeredAt) })
}

// requirePauses requires mu.
func (t *trial) requirePauses(what string, times []time.Time) {
	if mean := times[len(times)-1].Sub(times[0]) / time.Duration(len(times)-1); mean < minPause {
		t.violate("the worker has repeated its %s every %v; pause between attempts", what, mean.Round(time.Millisecond))
	}
}

// rejectSessions returns after the worker's attempts to open another.
func (t *trial) rejectSessions() {
	t.awaitLease()
	t.do(func() {
		t.sessionClose = "QUORUM_LOST"
		t.send(closing("QUORUM_LOST"))
	})
	t.await("keep trying to open a session, with pauses of at most 500 ms", func() bool { return len(t.refusedAt) >= attempts })
}

func checkBackoff(t *trial) {
	t.rejectSessions()
	t.do(func() { t.requirePauses("sessions", t.refusedAt) })
}

func checkConnectionReuse(t *trial) {
	t.rejectSessions()
	t.forbid("opened a new connection for most attempts, although the server responds", func() bool {
		return len(t.servers[0].connections) > len(t.refusedAt)/2
	})
}

func checkDrift(t *trial) {
	token := t.own("0")
	t.do(func() {
		t.clockRate = 1.24
		if t.registrations[0].GetClockClass() == 1 {
			t.clockRate = 1.1
		}
	})
	if t.poll(t.leaseTime(), func() bool { return len(t.registrations) > 1 }) {
		t.fail("the worker has taken drift for a stall of its clock; multiply its own time by the factor of its clock class")
	}
	t.awaitWork(token)
}

// checkShortStall repeats the stall in every ack, because a delay on the way hides it from the worker.
func checkShortStall(t *trial) {
	t.own("0")
	t.do(func() { t.clockRate = 1.75 })
	t.await("register again after acks that showed its clock to run far too slowly", func() bool { return len(t.registrations) > 1 })
}
