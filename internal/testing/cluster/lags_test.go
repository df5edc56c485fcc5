package cluster_test

import (
	"context"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/fence/clock"
	"github.com/weir-project/weir/internal/testing/cluster"
	"github.com/weir-project/weir/internal/testing/testflag"
	"github.com/weir-project/weir/shards"
)

// The limits are those of docs/reference/thresholds.md.
func TestANewLeaderKnowsThousandsOfLagsWithinTwoSeconds(t *testing.T) {
	const lagsPerWorker = 2500
	synctest.Test(t, func(t *testing.T) {
		c := cluster.Start(t, cluster.Config{Seed: testflag.Seed()})
		var worker sync.WaitGroup
		t.Cleanup(worker.Wait)
		noLag := func(context.Context, []shards.Assignment) (map[string]time.Duration, error) {
			return map[string]time.Duration{}, nil
		}
		worker.Go(func() {
			assert.NoError(t, shards.Run(t.Context(), shards.Config{
				Group: "g", Count: lagsPerWorker, Name: "w1", Logger: hclog.NewNullLogger(), Lag: shards.Lag{Measure: noLag, Limit: time.Minute},
				Servers: c.Addresses(), Dial: c.Net.Dialer("w1"), Clock: clock.NewBubble(),
			}, func(ctx context.Context, _ *shards.Shard) error {
				<-ctx.Done()
				return nil
			}))
		})
		api := c.Client("admin")
		healthy := func() bool {
			time.Sleep(100 * time.Millisecond)
			g, _ := api.Group(t.Context(), "g", nil)
			return g.GetHealth() == "ok" && g.GetRunning() == lagsPerWorker
		}
		c.Await("the group is healthy", healthy)

		old := c.Leader()
		old.Shutdown()
		c.Await("another server leads", func() bool { return c.Leader() != nil && c.Leader() != old })
		elected := time.Now()
		c.Await("the group is healthy again", healthy)
		t.Log(time.Since(elected))
		require.LessOrEqual(t, time.Since(elected), 2*time.Second)
	})
}
