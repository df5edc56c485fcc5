package noderuntime

import (
	"testing"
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
			require.Equal(t, c.reconnect, p.reconnectIn(7500*ms))
			if len(p.changed) > 0 {
				require.Equal(t, c.next-100*ms, p.requested(7100*ms))
			}
		})
	}
}
