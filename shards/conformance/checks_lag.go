package conformance

import "slices"

const lagLimitMS = 1000

func lagChecks() []check {
	measured := with(settings{"lag_limit_ms": lagLimitMS})
	return []check{
		{"lag", "Heartbeats carry the lag. Beyond its limit it is a stall, even beside a blocked handler.", measured, checkLag},
		{"lag-failure", "A function for the lag that keeps failing is a stall.", measured, checkUnknownLag("fail")},
		{"lag-hang", "A function for the lag that hangs is a stall.", measured, checkUnknownLag(hold)},
		{"watchers", "Heartbeats say what watches the handlers.", with(settings{"lag_limit_ms": lagLimitMS, "progress_deadline_ms": 5000}), checkWatchers},
	}
}

// awaitLag waits until the latest entry of a shard has the lag and the reason of a stall.
func (t *trial) awaitLag(token, ms uint64, reason string) {
	t.await("report the lag that its application has measured", func() bool {
		entry := progressOf(t.heartbeats, token)
		return entry != nil && entry.ShardLagMs != nil && entry.GetShardLagMs() == ms
	})
	t.awaitStall(token, reason)
}

func checkLag(t *trial) {
	t.reply(onLag, "0", "500")
	token, idle := t.placeWith(onHandler, "0", hold), t.own("1")
	t.awaitLag(token, 500, "")
	t.awaitLag(idle, 0, "")
	t.reply(onLag, "0", "2000")
	t.awaitLag(token, 2000, "SHARD_LAGGING")
	t.reply(onLag, "0", "ok")
	t.awaitLag(token, 0, "")
	t.reply(onHandler, "0", "ok")
	t.awaitWork(token)
}

func checkUnknownLag(reply string) func(*trial) {
	return func(t *trial) {
		token := t.own("0")
		t.awaitLag(token, 0, "")
		t.reply(onLag, "0", reply)
		t.awaitStall(token, "SHARD_LAG_UNKNOWN")
		t.await("withdraw its last lag", func() bool { return progressOf(t.heartbeats, token).ShardLagMs == nil })
		t.reply(onLag, "0", "ok")
		t.awaitLag(token, 0, "")
	}
}

func checkWatchers(t *trial) {
	t.awaitLease()
	t.await("report its progress deadline and the limit of its lag", func() bool {
		return slices.ContainsFunc(t.heartbeats, func(h heartbeat) bool {
			return h.GetWatchers().GetLagLimitMs() == lagLimitMS && h.GetWatchers().GetProgressDeadlineMs() == 5000
		})
	})
}
