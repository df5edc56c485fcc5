package cluster_test

import (
	"context"
	"sync"
	"sync/atomic"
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

var failsafeWorkers = []string{"w1", "w2", "w3", "w4"}

// isolate cuts exactly these workers off from the servers.
func isolate(c *cluster.Cluster, workers ...string) {
	c.Net.Heal()
	for _, w := range workers {
		c.Net.Partition(w, "s1", "s2", "s3")
	}
}

func stopFor(d time.Duration, servers ...*cluster.Server) {
	for _, s := range servers {
		s.Crash()
	}
	time.Sleep(d)
	for _, s := range servers {
		s.Restart()
	}
}

func returnOneByOne(c *cluster.Cluster) {
	for i := range failsafeWorkers {
		isolate(c, failsafeWorkers[i+1:]...)
		time.Sleep(lease / 2)
	}
}

func TestNothingRestartsOrMovesWhenTheClusterReturns(t *testing.T) {
	const outage = 4 * lease
	for name, test := range map[string]struct {
		fault    func(*cluster.Cluster)
		restarts int64
	}{
		"all servers crash":  {fault: func(c *cluster.Cluster) { stopFor(outage, c.Running()...) }},
		"a majority crashes": {fault: func(c *cluster.Cluster) { stopFor(outage, c.Running()[1:]...) }},
		"the servers return before the network": {fault: func(c *cluster.Cluster) {
			isolate(c, failsafeWorkers...)
			stopFor(lease, c.Running()...)
			time.Sleep(2 * lease)
			stopFor(2*lease, c.Running()[1:]...)
			time.Sleep(lease)
			returnOneByOne(c)
		}},
		"all workers are cut off from one leader": {fault: func(c *cluster.Cluster) {
			isolate(c, failsafeWorkers...)
			time.Sleep(outage)
			returnOneByOne(c)
		}},
		"one worker does not return": {restarts: 2, fault: func(c *cluster.Cluster) {
			isolate(c, "w4")
			stopFor(outage, c.Running()...)
		}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := cluster.Start(t, cluster.Config{Seed: testflag.Seed()})
				starts, running := startFailsafeWorkers(t, c)
				time.Sleep(3 * lease)
				before := starts.Load()
				test.fault(c)
				time.Sleep(3 * lease)
				require.Equal(t, test.restarts, starts.Load()-before)
				require.EqualValues(t, 8, running.Load())
				group, err := c.Client("operator").Group(t.Context(), "g", nil)
				require.NoError(t, err)
				require.EqualValues(t, 8, group.GetRunning())
			})
		})
	}
}

func startFailsafeWorkers(t *testing.T, c *cluster.Cluster) (starts, running *atomic.Int64) {
	starts, running = new(atomic.Int64), new(atomic.Int64)
	var tokens sync.Map
	failsafe := shards.Failsafe{
		Limit: time.Hour,
		Claim: func(_ context.Context, s *shards.Shard) error {
			tokens.Store(s.Name(), s.Token())
			return nil
		},
		Confirm: func(_ context.Context, s *shards.Shard) error {
			if token, _ := tokens.Load(s.Name()); token != s.Token() {
				return shards.ErrNotOwner
			}
			return nil
		},
	}
	var workers sync.WaitGroup
	ctx, stop := context.WithCancel(context.Background())
	t.Cleanup(func() {
		c.Net.Heal()
		time.Sleep(lease)
		stop()
		workers.Wait()
	})
	for _, name := range failsafeWorkers {
		workers.Go(func() {
			assert.NoError(t, shards.Run(ctx, shards.Config{
				Group: "g", Count: 8, Name: name, Lease: lease, Failsafe: failsafe, Logger: hclog.NewNullLogger(),
				Servers: c.Addresses(), Dial: c.Net.Dialer(name), Clock: clock.NewBubble(),
			}, func(ctx context.Context, _ *shards.Shard) error {
				starts.Add(1)
				running.Add(1)
				defer running.Add(-1)
				<-ctx.Done()
				return nil
			}))
		})
	}
	return starts, running
}
