package noderuntime

import (
	"slices"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/dispatcher/session"
)

func TestPaceFollowsTheLeaderOnlyAsFarAsTheLeaseAllows(t *testing.T) {
	const ms = time.Millisecond
	for name, c := range map[string]struct {
		longest         time.Duration
		ack             session.Ack
		next, reconnect time.Duration
	}{
		"an agent":        {0, session.Ack{Seq: 5, NextHeartbeatMS: 9000}, 1000 * ms, 0},
		"an older leader": {3000 * ms, session.Ack{Seq: 5}, 1000 * ms, 0},
		"a late ack":      {3000 * ms, session.Ack{Seq: 4, NextHeartbeatMS: 9000}, 1000 * ms, 0},
		"a small fleet":   {3000 * ms, session.Ack{Seq: 5, NextHeartbeatMS: 900}, 1000 * ms, 0},
		"a medium fleet":  {3000 * ms, session.Ack{Seq: 5, NextHeartbeatMS: 1900}, 2000 * ms, 1500 * ms},
		"a large fleet":   {3000 * ms, session.Ack{Seq: 5, NextHeartbeatMS: 20000}, 3000 * ms, 2500 * ms},
	} {
		t.Run(name, func(t *testing.T) {
			p := &pace{period: time.Second, longest: c.longest, changed: make(chan struct{}, 1)}
			p.sent(5, 7000*ms)
			p.observe(c.ack, 7100*ms)
			require.Equal(t, c.next, p.next())
			var first, later []time.Duration
			for node := range 1000 {
				first = append(first, p.reconnectIn(strconv.Itoa(node), 1, 7500*ms))
				later = append(later, p.reconnectIn(strconv.Itoa(node), 2, time.Minute))
			}
			requireSpread(t, first, c.reconnect, c.reconnect+p.patience()/2)
			requireSpread(t, later, p.patience(), 2*p.patience())
			if len(p.changed) > 0 {
				require.Equal(t, c.next-100*ms, p.requested(7100*ms))
			}
		})
	}
}

func requireSpread(t *testing.T, delays []time.Duration, from, to time.Duration) {
	t.Helper()
	require.InDelta(t, from, slices.Min(delays), float64(to-from)/20)
	require.InDelta(t, to, slices.Max(delays), float64(to-from)/20)
}

func TestANodeOfALargeFleetHurriesOnlyWhileThatCanSaveItsLease(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const period = 600 * time.Millisecond
		r := newPacedRig(t, period)
		pass(3 * period)
		r.locked(func() { r.silent, r.patience = true, nil })
		pass(testLease/2 + period/5)
		r.locked(func() { require.Empty(t, r.patience, "the leader may only be slow") })
		pass(period / 3)
		r.locked(func() { require.Equal(t, []time.Duration{period / 2}, r.patience) })
		pass(3 * testLease / 2)
		r.locked(func() { require.Equal(t, []time.Duration{period / 2, 3 * period / 2}, r.patience) })
		require.NoError(t, r.shutDown())
	})
}

func TestANodeOfALargeFleetRegistersAgainWithPatience(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const period = 600 * time.Millisecond
		const patience = lapsedPatience * period / 2
		r := newPacedRig(t, period)
		pass(3 * period)
		r.locked(func() { r.overloaded, r.patience = true, nil })
		r.expire()
		pass(time.Millisecond)
		r.locked(func() {
			require.Equal(t, []time.Duration{patience}, r.patience, "a node that has expired alone must not wait")
		})
		pass(time.Minute)
		r.locked(func() {
			require.Less(t, len(r.patience), 25, "a node of a small fleet would have tried 60 times")
			r.overloaded, r.silent, r.patience = false, true, nil
		})
		pass(crowdedBackoff * patience)
		r.locked(func() { require.Equal(t, patience, r.patience[0], "the new incarnation's first session") })
		require.NoError(t, r.shutDown())
	})
}
