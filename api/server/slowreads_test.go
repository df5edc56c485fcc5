package server_test

import (
	"context"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/api/client"
	"github.com/weir-project/weir/api/internal/apitest"
	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/dispatcher/session"
	"github.com/weir-project/weir/fsm"
)

// slowGroup is a group of two shards in a cluster of three servers. Its health takes the leader s1 four seconds.
type slowGroup struct {
	*groupFixture

	hooks apitest.Hooks
	// shardsRead counts the shards that s1 has begun to evaluate.
	shardsRead atomic.Int64
}

func inSlowGroup(t *testing.T, name string, test func(*testing.T, *slowGroup)) {
	t.Helper()
	bubble(t, name, func(t *testing.T) {
		c := apitest.New(t, 3)
		c.Log.Seed(t)
		g := &slowGroup{groupFixture: newGroupFixtureIn(t, c, c.Client("s1"))}
		ended := make(chan struct{})
		defer close(ended)
		g.hooks.Progress = func(id fsm.DispatcherID) (session.Progress, bool) {
			if id == g.a || id == g.b {
				g.shardsRead.Add(1)
				select {
				case <-time.After(2 * time.Second):
				case <-ended:
				}
			}
			return session.Progress{}, false
		}
		c.Server("s1").SetHooks(g.hooks)
		test(t, g)
	})
}

func TestASlowGroupIsEvaluatedOnce(t *testing.T) {
	inSlowGroup(t, "for concurrent callers", func(t *testing.T, g *slowGroup) {
		var calls sync.WaitGroup
		ctx, began := within(t, time.Minute), time.Now()
		for _, call := range []func() (any, error){
			func() (any, error) { return g.client.Group(ctx, "g", nil) },
			func() (any, error) { return g.Client("s2").Groups(ctx, nil) },
			func() (any, error) { return g.client.Concerns(ctx, &weirv1.ListConcernsRequest{}) },
		} {
			calls.Go(func() {
				_, err := call()
				assert.NoError(t, err)
			})
		}
		calls.Wait()
		require.EqualValues(t, 2, g.shardsRead.Load())
		require.Less(t, time.Since(began), 5*time.Second)
	})
	inSlowGroup(t, "but again after a change", func(t *testing.T, g *slowGroup) {
		var earlier sync.WaitGroup
		defer earlier.Wait()
		earlier.Go(func() { g.assertHealth("ok") })
		time.Sleep(100 * time.Millisecond)
		g.apply(&fsm.PauseGroup{Name: "g"})
		g.assertHealth("paused")
	})
	inSlowGroup(t, "and no further than its caller waits", func(t *testing.T, g *slowGroup) {
		_, err := g.client.Group(within(t, 500*time.Millisecond), "g", nil)
		require.Error(t, err)
		time.Sleep(3 * time.Second)
		require.EqualValues(t, 1, g.shardsRead.Load())
	})
}

func (g *slowGroup) assertHealth(want string) {
	group, err := g.client.Group(within(g.t, time.Minute), "g", nil)
	assert.Equal(g.t, want, group.GetHealth(), "the error is %v", err)
}

func TestASlowReadIsNoNetworkFault(t *testing.T) {
	for _, id := range []fsm.ServerID{"s1", "s2"} {
		inSlowGroup(t, "at "+string(id), func(t *testing.T, g *slowGroup) {
			_, err := g.Client(id).Group(within(t, 2100*time.Millisecond), "g", nil)
			require.Equal(t, "DEADLINE", client.Reason(err), err)
			require.ErrorContains(t, err, "is responding")
		})
	}
}

func TestASlowReadLeavesALostLeaderQuickly(t *testing.T) {
	// s2 forwards the read. In the second case, all of its probes reach the new leader.
	for name, after := range map[string]time.Duration{"after some probes": 1100 * time.Millisecond, "before the first": 100 * time.Millisecond} {
		for _, id := range []fsm.ServerID{"s1", "s2"} {
			inSlowGroup(t, name+" at "+string(id), func(t *testing.T, g *slowGroup) {
				cl, began := g.Client(id, "s3"), time.Now()
				time.AfterFunc(after, func() {
					g.hooks.Read = func(ctx context.Context) error {
						<-ctx.Done()
						return ctx.Err()
					}
					g.Server("s1").SetHooks(g.hooks)
					g.Server("s2").Believe("s3")
					g.Server("s3").Believe("s3")
				})
				_, err := cl.Group(within(t, time.Minute), "g", nil)
				require.NoError(t, err)
				require.LessOrEqual(t, time.Since(began), after+time.Second)
			})
		}
	}
}
