package conformance

import "time"

// maxStaleness is for how long a confirmation allows responses from memory.
const maxStaleness = 2 * time.Second

func failsafeChecks() []check {
	failsafe := with(settings{"failsafe_ms": 60_000})
	notGranted := func(t *trial) {
		failsafe(t)
		t.deniesFailsafe = true
	}
	return []check{
		{"claim", "The claim precedes the running report and all work.", failsafe, func(t *trial) { t.requireBeforeHandler(onClaim) }},
		{"failsafe", "A confirmed shard outlasts the lease, and an ack opens its gate again.", failsafe, checkFailsafe},
		{"failsafe-gate", "Unfenced writes still end with the lease.", failsafe, checkFailsafeGate},
		{"failsafe-denied", "Without a granted limit, shards are claimed, and stop with the lease.", notGranted, checkFailsafeEnds},
		{"failsafe-limit", "Shards stop at the limit.", with(settings{"failsafe_ms": 1000}), checkFailsafeEnds},
		{"failsafe-foreign", "A rejected session does not end failsafe mode.", failsafe, checkFailsafeForeign},
		{"failsafe-expiry", "The end of the incarnation stops all shards, and a Goodbye follows.", failsafe, checkFailsafeExpiry},
		{"refuted", "Another token at the store ends a new placement, even under the lease.", failsafe, checkRefuted},
		{"unconfirmed", "A shard without a lease and without confirmations stops.", failsafe, checkUnconfirmed},
		{"slow-confirm", "A confirmation that hangs is repeated, and delays no heartbeat.", failsafe, checkSlowConfirm},
		{"stale-read", "A response from memory needs the lease or a recent confirmation.", with(settings{"failsafe_ms": 60_000, "lease_ms": 3000}), checkStaleRead},
	}
}

func (t *trial) awaitReads(token uint64) {
	var before int
	t.inOrder(func() { before = t.placements[token].reads })
	t.await(`keep printing "read SHARD TOKEN" without a lease`, func() bool { return t.placements[token].reads >= before+2 })
}

// forbidReads allows one, which may have passed its check already.
func (t *trial) forbidReads(token uint64, when string) {
	var before int
	t.inOrder(func() { before = t.placements[token].reads })
	t.forbid("responded from memory "+when, func() bool { return t.placements[token].reads > before+1 })
}

func checkFailsafe(t *trial) {
	token := t.own("0")
	t.beginOutage()
	t.await("report a closed gate", func() bool { return !t.lastHeartbeat().GetGateOpen() })
	t.observe(observeFor)
	t.awaitReads(token)
	t.inOrder(func() { t.placements[token].barred = "" })
	t.endOutage()
	t.awaitWork(token)
}

func checkFailsafeGate(t *trial) {
	t.own("0")
	checkLapsedStart(t)
}

func checkFailsafeEnds(t *trial) {
	token := t.own("0")
	t.awaitCall(onClaim, "0")
	t.beginOutage()
	t.poll(patience, func() bool { return time.Since(t.renewedAt) > t.lease+t.failsafeLimit })
	t.forbidReads(token, "after the granted limit")
	t.awaitReason(token, leaseLapsed)
}

func checkFailsafeForeign(t *trial) {
	token := t.own("0")
	t.do(func() {
		t.sessionError = denial()
		t.send(closing("SERVER_STOPPING"))
	})
	t.beginOutage()
	t.observe(2 * observeFor)
	t.awaitReads(token)
}

func checkFailsafeExpiry(t *trial) {
	token := t.own("0")
	t.endIncarnation(func() {})
	t.forbidReads(token, "after the end of its incarnation")
	t.await("say goodbye for the incarnation that has ended", func() bool { return t.lateGoodbyes > 0 })
}

func checkRefuted(t *trial) {
	kept, lost := t.own("0"), t.own("1")
	t.reply(onConfirm, "1", "fenced")
	t.awaitReason(lost, "FENCED")
	t.awaitWork(kept)
}

func checkUnconfirmed(t *trial) {
	kept, lost := t.own("0"), t.own("1")
	t.reply(onConfirm, "1", "fail")
	t.beginOutage()
	t.awaitReason(lost, leaseLapsed)
	t.awaitReads(kept)
}

func checkSlowConfirm(t *trial) {
	token := t.placeWith(onConfirm, "0", hold)
	t.await("give up a confirmation, and try again", func() bool { return t.countCalls(onConfirm, "0") > 2 })
	t.awaitWork(token)
}

// checkStaleRead ends the confirmations 2 s before the lease, so that the placement outlasts both by a second.
func checkStaleRead(t *trial) {
	token := t.own("0")
	t.do(func() { t.withholdsAcks = true })
	t.observe(t.leaseTime() - maxStaleness)
	t.reply(onConfirm, "0", "fail")
	t.observe(maxStaleness)
	t.forbidReads(token, "without a lease, 2 s after its last confirmation")
}
