//go:build full

package shardsql_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/shards"
	"github.com/weir-project/weir/shards/shardsql"
	"github.com/weir-project/weir/shards/shardstest"
)

var errWebhook = errors.New("the webhook is down")

// tenants is a group of named shards under fake time. Their outboxes are in SQLite, behind a single connection.
type tenants struct {
	*shardstest.Cluster
	t      *testing.T
	db     *sql.DB
	config shards.Config
	waker  shardsql.Waker
	takes  atomic.Int64

	mu    sync.Mutex
	sends map[string][][]int
}

func withTenants(t *testing.T, test func(*testing.T, *tenants), names ...string) {
	synctest.Test(t, func(t *testing.T) {
		db, err := sql.Open("sqlite", "file:"+filepath.Join(t.TempDir(), "db")+"?_pragma=synchronous(off)&_pragma=journal_mode(memory)")
		require.NoError(t, err)
		t.Cleanup(func() { _ = db.Close() })
		db.SetMaxOpenConns(1)
		_, err = db.Exec("CREATE TABLE outbox (tenant TEXT, id INT)")
		require.NoError(t, err)
		g := &tenants{Cluster: shardstest.New(t), t: t, db: db, sends: map[string][][]int{}}
		g.config = shards.Config{Group: "g", ProgressDeadline: 4 * time.Second, Logger: hclog.NewNullLogger()}
		g.CreateGroup("g", names...)
		test(t, g)
	})
}

func (g *tenants) start(send func(ctx context.Context, tenant string, ids []int) error) *shardstest.Worker {
	return g.Start(g.config, func(ctx context.Context, s *shards.Shard) error {
		take := func(ctx context.Context, tx *sql.Tx) (ids []int, err error) {
			g.takes.Add(1)
			var first, last int
			err = tx.QueryRowContext(ctx, "SELECT coalesce(min(id), 1), coalesce(max(id), 0) FROM outbox WHERE tenant = ?", s.Name()).Scan(&first, &last)
			for id := first; id <= last; id++ {
				ids = append(ids, id)
			}
			return ids, err
		}
		record := func(ctx context.Context, ids []int) error {
			g.mu.Lock()
			g.sends[s.Name()] = append(g.sends[s.Name()], ids)
			g.mu.Unlock()
			return send(ctx, s.Name(), ids)
		}
		mark := func(ctx context.Context, tx *sql.Tx, ids []int) error {
			for _, id := range ids {
				if _, err := tx.ExecContext(ctx, "DELETE FROM outbox WHERE tenant = ? AND id = ?", s.Name(), id); err != nil {
					return err
				}
			}
			return nil
		}
		return shardsql.Deliver(ctx, g.db, s, take, record, mark, shardsql.WakeOn(&g.waker), shardsql.PollInterval(time.Minute))
	})
}

func (g *tenants) publish(tenant string, ids ...int) {
	synctest.Wait() // so that no take sees a part
	for _, id := range ids {
		_, err := g.db.Exec("INSERT INTO outbox VALUES (?, ?)", tenant, id)
		require.NoError(g.t, err)
	}
	g.waker.Wake(shards.Hash(tenant))
	synctest.Wait()
}

func (g *tenants) waiting(tenant string) (n int) {
	require.NoError(g.t, g.db.QueryRow("SELECT count(*) FROM outbox WHERE tenant = ?", tenant).Scan(&n))
	return n
}

func (g *tenants) sent(tenant string) [][]int {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.sends[tenant]
}

func (g *tenants) health() string {
	group, err := g.Client().Group(g.t.Context(), "g", nil)
	require.NoError(g.t, err)
	return fmt.Sprint(group.GetHealth(), group.GetConcerns())
}

func TestEightHangingWebhooksHoldUpNobodyElse(t *testing.T) {
	hanging := strings.Fields("t1 t2 t3 t4 t5 t6 t7 t8")
	withTenants(t, func(t *testing.T, g *tenants) {
		recovered := make(chan struct{})
		w := g.start(func(_ context.Context, tenant string, _ []int) error {
			if tenant != "good" {
				<-recovered // and it ignores its context
			}
			return nil
		})
		for _, tenant := range hanging {
			g.Owner("g", tenant)
			g.publish(tenant, 1)
		}
		time.Sleep(20 * time.Second)
		g.publish("good", 1)
		require.Zero(t, g.waiting("good"))
		require.Regexp(t, `^degraded.*stalled shards: 8 of 9.*a send has not returned`, g.health())
		require.Len(t, g.sent("t1"), 1, "the progress deadline has restarted the handler")

		began := time.Now()
		_, err := g.Client().RequestBarrier(t.Context(), "g", "b")
		require.NoError(t, err)
		require.Less(t, time.Since(began), 5*time.Second)

		_, err = weirv1.NewGroupsClient(g.Client()).ChangeShards(t.Context(), &weirv1.ChangeShardsRequest{Group: "g", Park: []string{"t1"}})
		require.NoError(t, err)
		time.Sleep(time.Minute)
		close(recovered)
		time.Sleep(5 * time.Second)
		require.Equal(t, []int{1, 0}, []int{g.waiting("t1"), g.waiting("t2")})
		require.NotContains(t, g.health(), "a send has")
		require.NoError(t, w.Stop(), "a handler has hung")
	}, append([]string{"good"}, hanging...)...)
}

func TestAFailingSendBacksOffAndMarksOnlyWhatWasAccepted(t *testing.T) {
	withTenants(t, func(t *testing.T, g *tenants) {
		var accepted atomic.Int64
		accepted.Store(2)
		g.start(func(_ context.Context, _ string, ids []int) error {
			switch n := int(accepted.Load()) - ids[0] + 1; {
			case n >= len(ids):
				return nil
			case n > 0:
				return shardsql.PartlySent(ids[:n], errWebhook)
			}
			return shardsql.PartlySent([]string{"of another type"}, errWebhook)
		})
		g.Owner("g", "a")
		g.publish("a", 1, 2, 3)
		for range 300 {
			g.publish("a")
			time.Sleep(200 * time.Millisecond)
		}
		require.Equal(t, [][]int{{1, 2, 3}, {3}, {3}}, g.sent("a")[:3])
		require.Less(t, len(g.sent("a")), 20)
		require.Equal(t, 1, g.waiting("a"))
		require.Regexp(t, `^stalled.*a send has failed \d+ times.*the webhook is down`, g.health())
		accepted.Store(3)
		time.Sleep(35 * time.Second)
		require.Zero(t, g.waiting("a"))
		require.Equal(t, "ok[]", g.health())
	}, "a")
}

func TestOneReceiversPartDoesNotCountForAnother(t *testing.T) {
	withTenants(t, func(t *testing.T, g *tenants) {
		g.start(func(_ context.Context, tenant string, ids []int) error {
			part := shardsql.PartlySent(ids[:len(ids)-1], errWebhook)
			if tenant == "joined" {
				return errors.Join(part, errWebhook)
			}
			return fmt.Errorf("post: %w", part)
		})
		for _, tenant := range []string{"joined", "wrapped"} {
			g.Owner("g", tenant)
			g.publish(tenant, 1, 2, 3)
		}
		require.Equal(t, []int{3, 1}, []int{g.waiting("joined"), g.waiting("wrapped")})
	}, "joined", "wrapped")
}

func TestASendThatReordersItsBatchLosesNoEvent(t *testing.T) {
	withTenants(t, func(t *testing.T, g *tenants) {
		var accepted []int
		w := g.start(func(_ context.Context, _ string, ids []int) error {
			slices.Reverse(ids)
			accepted = append(accepted, ids[0])
			return shardsql.PartlySent(ids[:1], errWebhook)
		})
		g.Owner("g", "a")
		g.publish("a", 1, 2, 3)
		time.Sleep(time.Minute)
		require.NoError(t, w.Stop())
		require.Equal(t, []int{3, 2, 1}, accepted)
	}, "a")
}

func TestATakeThatDeletesLosesNoEvent(t *testing.T) {
	eachDatabase(t, func(t *testing.T, r *rig) {
		next, _ := r.worker("w", 1)
		s := next()
		require.NoError(t, r.write(r.db, s))
		take := func(ctx context.Context, tx *sql.Tx) ([]int, error) {
			_, err := tx.ExecContext(ctx, "DELETE FROM writes")
			return []int{1}, err
		}
		send := func(context.Context, []int) error { return shards.Fatal(errWebhook) }
		mark := func(context.Context, *sql.Tx, []int) error { return errors.New("nothing was sent") }
		require.ErrorIs(t, shardsql.Deliver(t.Context(), r.db, s, take, send, mark), errWebhook)
		require.Equal(t, 1, r.writes())
	})
}

func TestAStopLetsAQuickSendFinishAndEndsASlowOne(t *testing.T) {
	withTenants(t, func(t *testing.T, g *tenants) {
		w := g.start(func(ctx context.Context, tenant string, ids []int) error {
			if tenant == "slow" {
				<-ctx.Done()
				return shardsql.PartlySent(ids[:1], ctx.Err())
			}
			time.Sleep(2 * time.Second)
			return ctx.Err()
		})
		for _, tenant := range []string{"quick", "slow"} {
			g.Owner("g", tenant)
		}
		g.publish("quick", 1, 2)
		g.publish("slow", 1, 2)
		require.NoError(t, w.Stop())
		require.Equal(t, []int{0, 1}, []int{g.waiting("quick"), g.waiting("slow")})
	}, "quick", "slow")
}

func TestAnOwnerThatIsPausedAfterItsTakeBeginsNoSend(t *testing.T) {
	withTenants(t, func(t *testing.T, g *tenants) {
		resumed := make(chan struct{})
		g.config.Trace = func(ctx context.Context, _ *shards.Shard, tx shards.Transaction) (context.Context, func(shards.Outcome)) {
			if tx.Kind == "send" {
				<-resumed
			}
			return ctx, func(shards.Outcome) {}
		}
		w := g.start(func(context.Context, string, []int) error { return nil })
		g.Owner("g", "a")
		g.publish("a", 1)
		w.CutLease()
		close(resumed)
		synctest.Wait()
		require.Empty(t, g.sent("a"))
		w.Reconnect()
		g.Owner("g", "a")
		time.Sleep(time.Second)
		require.Equal(t, [][]int{{1}}, g.sent("a"))
	}, "a")
}

func TestTenantsThatAreSlowInsideTransactionsLeaveHalfOfThePool(t *testing.T) {
	each(t, []target{postgres15}, func(t *testing.T, r *rig) {
		owned, _ := r.own("w", 3)
		db, entered, proceed := r.pool(2), make(chan struct{}, 2), make(chan struct{})
		both := func(fn func(context.Context, *sql.Tx) error) (first, second <-chan error) {
			return async(func() error { return shardsql.Do(t.Context(), db, owned[0], fn) }),
				async(func() error { return shardsql.Do(t.Context(), db, owned[1], fn) })
		}
		for range 4 { // each then waits 16 s for a turn
			first, second := both(func(context.Context, *sql.Tx) error {
				time.Sleep(1100 * time.Millisecond)
				return errWebhook
			})
			require.ErrorIs(t, errors.Join(<-first, <-second), errWebhook)
		}
		hang := func(context.Context, *sql.Tx) error {
			entered <- struct{}{}
			<-proceed
			return nil
		}
		first, second := both(hang)
		<-entered
		r.awaitHealth("its transactions have been slow")
		require.Empty(t, entered)
		require.NoError(t, r.write(db, owned[2]))
		close(proceed)
		require.NoError(t, errors.Join(<-first, <-second))

		for _, s := range owned[:2] {
			require.NoError(t, errors.Join(r.write(db, s), r.write(db, s)))
		}
		entered, proceed = make(chan struct{}), make(chan struct{})
		first, second = both(hang)
		<-entered
		<-entered // after two quick transactions, neither queues
		close(proceed)
		require.NoError(t, errors.Join(<-first, <-second))
	})
}

func TestAJobThatOverrunsItsPeriodLeavesTheShareOfJobsToOthers(t *testing.T) {
	each(t, []target{postgres15}, func(t *testing.T, r *rig) {
		started := make(chan *shards.Shard, 2)
		r.Start(shards.Config{Group: "g", Count: 2, Lease: 20 * time.Second}, func(ctx context.Context, s *shards.Shard) error {
			started <- s
			<-ctx.Done()
			return nil
		})
		owned := []*shards.Shard{<-started, <-started}
		ctx, stop := context.WithCancel(t.Context())
		defer stop()
		db, runs := r.pool(2), make(chan struct{}, 2)
		schedule := shardsql.Schedule{Name: "job", Interval: time.Second, Since: time.Now().Add(-time.Minute)}
		slow := async(func() error {
			return shardsql.Every(ctx, db, owned[0], schedule, func(context.Context, *sql.Tx, shardsql.Period) error {
				if runs <- struct{}{}; len(runs) == 1 {
					time.Sleep(1100 * time.Millisecond)
				} else {
					<-ctx.Done()
				}
				return nil
			})
		})
		require.Eventually(t, func() bool { return len(runs) == 2 }, time.Minute, 10*time.Millisecond)
		limited, cancel := context.WithTimeout(ctx, 20*time.Second)
		defer cancel()
		err := shardsql.Every(limited, db, owned[1], schedule, func(context.Context, *sql.Tx, shardsql.Period) error { return errWebhook })
		require.ErrorIs(t, err, errWebhook, "the other shard's job has not run")
		stop()
		require.NoError(t, <-slow)
	})
}

func TestTwoThousandIdleTenantsRunFewTransactions(t *testing.T) {
	var names []string
	for i := range 2000 {
		names = append(names, fmt.Sprint("t", i))
	}
	withTenants(t, func(t *testing.T, g *tenants) {
		g.start(func(context.Context, string, []int) error { return nil })
		for g.takes.Load() < 2000 {
			time.Sleep(time.Second)
		}
		time.Sleep(25 * time.Second)
		require.Less(t, g.takes.Load(), int64(2500), "each tenant should have looked once")
		g.publish("t1999", 1)
		require.Zero(t, g.waiting("t1999"), "no time has passed, so only the signal can have woken it")
		require.Equal(t, "ok[]", g.health())
	}, names...)
}
