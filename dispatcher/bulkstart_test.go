package dispatcher

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

func TestOnlyIdleWritesYieldToQueuedStarts(t *testing.T) {
	for rows := range 2 {
		synctest.Test(t, func(t *testing.T) {
			w := newWorld(tx(10, rows))
			w.atEnd = nil
			r := newRig(t, w, func(c *Config) {
				c.Limits.ConcurrentStarts = 1
				c.Limits.BatchDelay = time.Second
				c.Limits.StartTimeout = time.Hour
			})
			r.leader.order(startOrder(1, 50))
			pass(500 * time.Millisecond)
			w.hook(stageSinkOpen, func(ctx context.Context, _ func() error) error {
				<-ctx.Done()
				return ctx.Err()
			})
			r.leader.order(startOrder(2, 51), startOrder(3, 52))
			pass(10 * time.Second)
			require.Len(t, w.writes(), rows)
			pass(maxYield)
			require.Len(t, w.writes(), 1, "the postponement is bounded")
			require.NoError(t, r.stop())
		})
	}
}
