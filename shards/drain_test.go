package shards_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/shards"
	"github.com/weir-project/weir/shards/shardstest"
)

func TestADrainToANewWorkerWaitsOnlyUntilAHandlerWorks(t *testing.T) {
	for name, c := range map[string]struct {
		report func(*shards.Shard)
		takes  time.Duration
	}{
		"progress": {(*shards.Shard).Progress, 0},
		"ready":    {(*shards.Shard).Ready, 0},
		"nothing":  {func(*shards.Shard) {}, 2 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				cluster := shardstest.New(t)
				for _, worker := range []string{"old", "new"} {
					cluster.Start(shards.Config{Group: "g", Count: 40, Name: worker}, func(ctx context.Context, s *shards.Shard) error {
						c.report(s)
						<-ctx.Done()
						return nil
					})
					time.Sleep(3 * time.Second)
				}
				nodes, began := weirv1.NewNodesClient(cluster.Client()), time.Now()
				_, err := nodes.StartDrain(t.Context(), &weirv1.StartDrainRequest{Name: "g/old"})
				require.NoError(t, err)
				for confirmed := false; !confirmed && time.Since(began) < time.Minute; time.Sleep(10 * time.Millisecond) {
					resp, err := nodes.GetNode(t.Context(), &weirv1.GetNodeRequest{Name: "g/old"})
					require.NoError(t, err)
					confirmed = resp.GetNode().GetDrain().GetConfirmedAt() != 0
				}
				require.InDelta(t, c.takes.Seconds(), time.Since(began).Seconds(), 0.35)
			})
		})
	}
}
