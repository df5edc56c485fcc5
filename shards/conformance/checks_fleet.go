package conformance

import "time"

const (
	// pacedLease leaves room for a longer period: the registration says 900 ms, and a third of the lease is 3 s.
	pacedLease  = 9 * time.Second
	pacedPeriod = 2 * time.Second
)

// fleetChecks cover the mechanisms that keep a large fleet from overloading its leader.
func fleetChecks() []check {
	paced := with(settings{"lease_ms": pacedLease.Milliseconds()})
	return []check{
		{"pacing", "Heartbeats follow next_heartbeat_ms.", paced, (*trial).slowDown},
		{"pacing-limit", "They still leave most of the lease for outages.", paced, checkPacingLimit},
		{"paced-reconnect", "With a longer period, a new session waits for the next heartbeat.", paced, checkPacedReconnect},
		{"standby", "The worker is connected to a server before that has to lead.", func(t *trial) { t.members = 2 }, checkStandby},
		{"tls-resumption", "A new connection resumes the TLS session.", serveAs(serverIdentity), checkResumption},
	}
}

// slowDown asks for a longer period, and returns just after the ack of a heartbeat that has kept it.
func (t *trial) slowDown() {
	t.awaitLease()
	t.do(func() { t.nextHeartbeat = pacedPeriod })
	for range 5 { // an ack that arrives late cannot delay the next heartbeat
		var gap time.Duration
		t.awaitHeartbeats(1)
		t.do(func() {
			last := len(t.heartbeats) - 1
			gap = t.heartbeats[last].arrived.Sub(t.heartbeats[last-1].arrived)
		})
		if gap >= pacedPeriod*9/10 {
			return
		}
	}
	t.fail("the worker has kept its period, although each ack asked for %v", pacedPeriod)
}

func checkPacingLimit(t *trial) {
	t.awaitLease()
	t.do(func() { t.nextHeartbeat = time.Minute })
	t.awaitHeartbeats(1)
	var before int
	t.do(func() { before = len(t.heartbeats) })
	if !t.poll(pacedLease*2/3, func() bool { return len(t.heartbeats) > before }) {
		t.fail("the worker has followed next_heartbeat_ms for most of its lease; wait for at most a third")
	}
}

func checkPacedReconnect(t *trial) {
	t.slowDown()
	var acked time.Time
	t.replaceSession(func() {
		acked = t.renewedAt
		t.send(closing("NOT_LEADER"))
	})
	if time.Since(acked) < pacedPeriod/2 {
		t.fail("the worker has opened a session long before its next heartbeat was due")
	}
}

func checkStandby(t *trial) {
	t.awaitLease()
	t.await("connect to the other member", func() bool { return len(t.servers[1].connections) > 0 })
}

func checkResumption(t *trial) {
	t.awaitLease()
	t.replaceSession(func() {
		for _, connection := range t.servers[0].connections {
			_ = connection.Close() // the worker may have closed it
		}
	})
	t.forbid("made a full handshake with a server that had given it a ticket", func() bool { return !t.route.resumed })
}
