package shards_test

import (
	"context"
	"errors"
	"net"
	"net/http"
	"net/http/httptest"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/shards"
	"github.com/weir-project/weir/shards/shardstest"
)

// tokenStore has a token for each shard.
type tokenStore struct {
	mu       sync.Mutex
	tokens   map[string]uint64
	confirms int
	before   func(context.Context, *shards.Shard) error // is called before each confirmation
}

func (s *tokenStore) do(fn func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	fn()
}

func (s *tokenStore) intercept(before func(context.Context, *shards.Shard) error) {
	s.do(func() { s.before = before })
}

func (s *tokenStore) claim(_ context.Context, shard *shards.Shard) error {
	s.do(func() { s.tokens[shard.Name()] = max(s.tokens[shard.Name()], shard.Token()) })
	return nil
}

func (s *tokenStore) confirm(ctx context.Context, shard *shards.Shard) (err error) {
	var before func(context.Context, *shards.Shard) error
	s.do(func() { before = s.before })
	if before != nil {
		err = before(ctx, shard)
	}
	s.do(func() {
		s.confirms++
		if err == nil && s.tokens[shard.Name()] != shard.Token() {
			err = shards.ErrNotOwner
		}
	})
	return err
}

// failsafeGroup begins with the idle worker a, which owns the only shard.
type failsafeGroup struct {
	*shardstest.Cluster
	recorder

	t       *testing.T
	store   tokenStore
	a       *shardstest.Worker
	process shards.Process // of a
}

const (
	failsafeLease = 10 * time.Second
	failsafeLimit = 2 * time.Minute
)

func withFailsafe(t *testing.T, test func(*testing.T, *failsafeGroup)) {
	t.Helper()
	inCluster(t, func(t *testing.T, c *shardstest.Cluster) {
		g := &failsafeGroup{Cluster: c, t: t, store: tokenStore{tokens: map[string]uint64{}}}
		config := g.config()
		config.Process = &g.process
		g.a = c.Start(config, g.record(idle))
		c.Owner("g", "0")
		test(t, g)
	})
}

func (g *failsafeGroup) config() shards.Config {
	config := group(1)
	config.Lease, config.Resizable = failsafeLease, true
	config.Failsafe = shards.Failsafe{Limit: failsafeLimit, Claim: g.store.claim, Confirm: g.store.confirm}
	return config
}

func (g *failsafeGroup) join() *shardstest.Worker { return g.Start(g.config(), g.record(idle)) }

func (g *failsafeGroup) first() call { return g.of("0")[0] }

func (g *failsafeGroup) get(path string) *httptest.ResponseRecorder {
	response := httptest.NewRecorder()
	g.process.ServeHTTP(response, httptest.NewRequest(http.MethodGet, path, nil))
	return response
}

// warning returns the cause of WORKER_MAY_CONTINUE, if there is that concern.
func (g *failsafeGroup) warning() string {
	all, err := g.Client().Concerns(g.t.Context(), &weirv1.ListConcernsRequest{})
	require.NoError(g.t, err)
	for _, c := range all.GetConcerns() {
		if c.GetReason() == "WORKER_MAY_CONTINUE" {
			return c.GetCause()
		}
	}
	return ""
}

func (g *failsafeGroup) pause() {
	_, err := weirv1.NewGroupsClient(g.Client()).PauseGroup(g.t.Context(), &weirv1.PauseGroupRequest{Name: "g"})
	require.NoError(g.t, err)
}

func TestFailsafeOutlastsRepeatedOutagesWithoutARestart(t *testing.T) {
	withFailsafe(t, func(t *testing.T, g *failsafeGroup) {
		g.join()
		router, err := shards.NewRouter(g.Config(group(1)))
		require.NoError(t, err)
		defer router.Close()
		time.Sleep(time.Minute)
		for range 2 { // together they exceed the limit
			g.BeginOutage()
			for range 900 {
				require.ErrorIs(t, g.first().Check(), shards.ErrNoLease)
				require.NoError(t, g.first().CheckConfirmed())
				time.Sleep(100 * time.Millisecond)
			}
			require.Zero(t, g.first().Remaining())
			require.Equal(t, http.StatusOK, g.get("/readyz").Code)
			require.Contains(t, g.get("/metrics").Body.String(), `weir_worker_failsafe{group="g",node="g/w1"} 1`)
			owner, err := router.Owner(t.Context(), "key")
			require.NoError(t, err)
			require.Equal(t, g.first().Token(), owner.Token)
			require.Contains(t, g.warning(), "g/w1")

			g.EndOutage()
			require.NoError(t, g.first().Check())
			require.Contains(t, g.get("/metrics").Body.String(), `weir_worker_failsafe{group="g",node="g/w1"} 0`)
			require.Empty(t, g.warning())
		}
		require.Len(t, g.of("0"), 1)
	})
}

func TestAnOutageStopsAWorkerWithoutFailsafe(t *testing.T) {
	inCluster(t, func(t *testing.T, c *shardstest.Cluster) {
		var r recorder
		c.Start(group(1), r.record(idle))
		c.Owner("g", "0")
		c.BeginOutage()
		require.ErrorIs(t, r.of("0")[0].cause, shards.ErrNotOwner)
		require.ErrorIs(t, r.of("0")[0].CheckConfirmed(), shards.ErrNotOwner)
		c.EndOutage()
	})
}

func TestFailsafeAsksTheStoreNothingOnAnOrdinaryDay(t *testing.T) {
	withFailsafe(t, func(t *testing.T, g *failsafeGroup) {
		time.Sleep(38 * time.Second)
		g.store.do(func() { g.store.confirms = 0 })
		time.Sleep(time.Minute)
		g.store.do(func() { require.Zero(t, g.store.confirms) })
	})
}

func TestFailsafeEndsAtItsLimit(t *testing.T) {
	withFailsafe(t, func(t *testing.T, g *failsafeGroup) {
		g.BeginOutage()
		time.Sleep(failsafeLimit - 2*time.Second)
		require.NoError(t, g.first().cause)
		time.Sleep(2 * time.Second)
		require.ErrorContains(t, g.first().cause, "failsafe limit")
		require.Equal(t, http.StatusServiceUnavailable, g.get("/readyz").Code)
		g.EndOutage()
		time.Sleep(5 * time.Second)
		require.NoError(t, g.of("0")[1].Check())
	})
}

func TestFailsafeEndsWithinALeaseWithoutTheStore(t *testing.T) {
	for name, fault := range map[string]func(*testing.T) error{
		"error": func(*testing.T) error { return errors.New("connection refused") },
		"panic": func(*testing.T) error { panic("bug") },
		"hang": func(t *testing.T) error {
			<-t.Context().Done()
			return nil
		},
	} {
		t.Run(name, func(t *testing.T) {
			withFailsafe(t, func(t *testing.T, g *failsafeGroup) {
				g.BeginOutage()
				g.store.intercept(func(context.Context, *shards.Shard) error { return fault(t) })
				time.Sleep(2 * time.Second)
				require.ErrorIs(t, g.first().CheckConfirmed(), shards.ErrNoLease)
				require.NoError(t, g.first().cause)
				time.Sleep(failsafeLease - 2*time.Second)
				require.ErrorContains(t, g.first().cause, "neither the cluster nor the store")
				require.Equal(t, http.StatusServiceUnavailable, g.get("/readyz").Code)
			})
		})
	}
}

func TestFailsafeToleratesASlowStore(t *testing.T) {
	withFailsafe(t, func(t *testing.T, g *failsafeGroup) {
		g.store.intercept(func(ctx context.Context, _ *shards.Shard) error {
			select {
			case <-time.After(4 * time.Second):
			case <-ctx.Done():
			}
			return ctx.Err()
		})
		time.Sleep(time.Minute)
		g.BeginOutage()
		time.Sleep(time.Minute)
		require.NoError(t, g.first().cause)
		require.ErrorIs(t, g.first().CheckConfirmed(), shards.ErrNoLease, "a confirmation counts from its beginning")
	})
}

func TestACutOffFailsafeWorkerIsReplacedInTimeAndLearnsOfIt(t *testing.T) {
	withFailsafe(t, func(t *testing.T, g *failsafeGroup) {
		b := g.join()
		cut := time.Now()
		g.a.CutLease()
		require.Same(t, b, g.Owner("g", "0"))
		require.Less(t, time.Since(cut), failsafeLease+2500*time.Millisecond) // the test's clock has the class with the most drift
		require.Error(t, g.first().Check())
		time.Sleep(2 * time.Second)
		require.ErrorContains(t, g.first().cause, "FENCED")
		require.Equal(t, http.StatusServiceUnavailable, g.get("/readyz").Code)
		g.pause()
		time.Sleep(time.Second)
		require.Empty(t, g.warning(), "the successor's claim is remembered")
	})
}

func TestAnIdleSuccessorNoticesThatTheStoreHasLostItsClaim(t *testing.T) {
	withFailsafe(t, func(t *testing.T, g *failsafeGroup) {
		g.join()
		old := g.first().Token()
		g.store.intercept(func(_ context.Context, s *shards.Shard) (err error) {
			g.store.do(func() {
				if s.Token() == old && g.store.tokens["0"] != old {
					err = errors.New("the predecessor never sees the claim")
				}
			})
			return err
		})
		g.a.CutLease()
		time.Sleep(5 * time.Second)
		require.NoError(t, g.first().cause)
		g.store.do(func() { g.store.tokens["0"], g.store.before = old, nil })
		time.Sleep(3 * time.Second)
		calls := g.of("0")
		require.Len(t, calls, 3)
		require.ErrorIs(t, calls[0].cause, shards.ErrNotOwner)
		require.ErrorIs(t, calls[1].cause, shards.ErrNotOwner)
		require.NoError(t, calls[2].Check())
	})
}

func TestAFailedClaimKeepsTheHandlerFromRunning(t *testing.T) {
	withFailsafe(t, func(t *testing.T, g *failsafeGroup) {
		config := g.config()
		config.Failsafe.Claim = func(context.Context, *shards.Shard) error { return errors.New("connection refused") }
		g.Start(config, g.record(idle))
		g.a.CutLease()
		time.Sleep(10 * time.Second)
		require.Len(t, g.of("0"), 1)
		require.NoError(t, g.first().CheckConfirmed())
		require.Contains(t, g.warning(), "g/w1")
	})
}

func TestAWorkerThatCannotBeStoppedIsReportedUntilItHasStopped(t *testing.T) {
	for name, stop := range map[string]func(*testing.T, *failsafeGroup){
		"pause":  func(_ *testing.T, g *failsafeGroup) { g.pause() },
		"remove": func(t *testing.T, g *failsafeGroup) { removeGroup(t, g.Cluster) },
		"drain": func(t *testing.T, g *failsafeGroup) {
			_, err := weirv1.NewNodesClient(g.Client()).StartDrain(t.Context(), &weirv1.StartDrainRequest{Name: "g/w1"})
			require.NoError(t, err)
		},
	} {
		for end, reconnects := range map[string]bool{"reconnects": true, "reaches its limit": false} {
			t.Run(name+" and "+end, func(t *testing.T) {
				withFailsafe(t, func(t *testing.T, g *failsafeGroup) {
					g.BeginOutage()
					stop(t, g)
					time.Sleep(time.Minute)
					require.NoError(t, g.first().cause)
					require.Contains(t, g.warning(), "g/w1, which may keep committing in failsafe mode until 2000-01-01 00:03 UTC")
					if reconnects {
						g.EndOutage()
					}
					for waited := 0; g.warning() != ""; waited++ {
						require.True(t, waited < 2 || !reconnects && waited < 110)
						time.Sleep(time.Second)
					}
					require.ErrorIs(t, g.first().cause, shards.ErrNotOwner)
				})
			})
		}
	}
}

func TestTheOnlyFailsafeWorkerGivesItsNameToItsReplacement(t *testing.T) {
	withFailsafe(t, func(t *testing.T, g *failsafeGroup) {
		g.BeginOutage()
		require.Error(t, g.a.Stop())
		g.EndOutage()
		config, began := g.config(), time.Now()
		config.Name = "w1"
		g.Start(config, idle)
		require.Less(t, time.Since(began), 4*time.Second)
	})
}

func TestANewcomerDoesNotReplaceFailsafeWorkersThatAreAboutToReturn(t *testing.T) {
	inCluster(t, func(t *testing.T, c *shardstest.Cluster) {
		g := &failsafeGroup{Cluster: c, t: t, store: tokenStore{tokens: map[string]uint64{}}}
		var cut atomic.Bool
		config := c.Config(g.config())
		dial := config.Dial
		config.Name, config.Dial = "old", func(ctx context.Context, address string) (net.Conn, error) {
			for cut.Load() {
				time.Sleep(10 * time.Millisecond)
			}
			return dial(ctx, address)
		}
		background(t, config, g.record(idle))
		c.Owner("g", "0")
		cut.Store(true)
		c.BeginOutage()
		time.Sleep(failsafeLease)
		c.EndOutage()
		g.join()
		time.Sleep(500 * time.Millisecond)
		cut.Store(false)
		time.Sleep(failsafeLease)
		require.NoError(t, g.first().Check())
	})
}

func TestFailsafeSettingsAreValidated(t *testing.T) {
	config := group(1)
	config.Failsafe.Limit = time.Hour
	require.ErrorContains(t, shards.Run(t.Context(), config, idle), "shardsql.Failsafe")
	for _, limit := range []time.Duration{-time.Second, 3600, 25 * time.Hour} {
		config.Failsafe.Limit = limit
		require.ErrorContains(t, config.Validate(), "failsafe limit")
	}
}

func TestAFailsafeWorkerWhoseLastShardHasFailedIsNotReady(t *testing.T) {
	inCluster(t, func(t *testing.T, c *shardstest.Cluster) {
		g := &failsafeGroup{Cluster: c, t: t, store: tokenStore{tokens: map[string]uint64{}}}
		config, fail := g.config(), make(chan struct{})
		config.Process = &g.process
		c.Start(config, func(context.Context, *shards.Shard) error {
			<-fail
			return errors.New("a constraint is violated")
		})
		c.Owner("g", "0")
		c.BeginOutage()
		require.Equal(t, http.StatusOK, g.get("/readyz").Code)
		close(fail)
		time.Sleep(time.Second)
		require.Equal(t, http.StatusServiceUnavailable, g.get("/readyz").Code)
		c.EndOutage()
	})
}
