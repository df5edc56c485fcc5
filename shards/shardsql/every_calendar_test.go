//go:build full

package shardsql_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/shards"
	"github.com/weir-project/weir/shards/shardsql"
)

func TestAnInvoiceIsDueMonthlyInTheTenantsZone(t *testing.T) {
	each(t, []target{sqliteFile}, func(t *testing.T, r *rig) {
		r.CreateGroup("g", "tenant")
		signUp := time.Date(2090, 1, 15, 12, 0, 0, 0, time.UTC)
		var periods []shardsql.Period
		runUntil := func(name string, until time.Time) {
			zone, err := time.LoadLocation(name)
			require.NoError(t, err)
			schedule := shardsql.Schedule{Name: "invoices", Calendar: shardsql.Monthly(zone, 1), Since: signUp}
			w := r.Start(shards.Config{Group: "g"}, func(ctx context.Context, s *shards.Shard) error {
				return shardsql.Every(ctx, r.db, s, schedule, func(_ context.Context, tx *sql.Tx, p shardsql.Period) error {
					periods = append(periods, p)
					return insert(tx, s)
				})
			})
			r.AwaitSchedule("g", "tenant", "invoices") // it now sleeps
			r.SetTime(until)
			r.AwaitSchedule("g", "tenant", "invoices")
			require.NoError(t, w.Stop())
		}
		newYear := time.Date(2090, 12, 31, 18, 30, 0, 0, time.UTC)
		runUntil("Asia/Kolkata", newYear.Add(-time.Millisecond))
		require.Equal(t, 11, r.writes())
		runUntil("Asia/Kolkata", newYear)
		require.Equal(t, 12, r.writes())
		for i, p := range periods {
			require.Equal(t, time.Month(i+1), p.Start.In(time.FixedZone("Kolkata", 19800)).Month())
		}

		runUntil("America/New_York", newYear.AddDate(0, 0, 40))
		require.Equal(t, 14, r.writes())
		for i, p := range periods[1:] {
			require.WithinDuration(t, periods[i].End, p.Start, 0)
		}
	})
}

func TestMidnightLeavesHalfOfThePoolAndHoldsUpNobody(t *testing.T) {
	each(t, []target{postgres15}, func(t *testing.T, r *rig) {
		const tenants = 100
		db, midnight := r.pool(4), longAgo.Add(24*time.Hour)
		var running, starts, polls atomic.Int64
		var blocking sync.RWMutex
		starting, started := context.WithCancel(t.Context())
		defer started()
		r.SetTime(longAgo)
		config := shards.Config{Group: "g", Count: tenants, ProgressDeadline: 3 * time.Second, Logger: hclog.NewNullLogger()}
		r.Start(config, func(ctx context.Context, s *shards.Shard) error {
			starts.Add(1)
			go func() { // on a busy machine, a hundred claims can take longer than the deadline
				for ; starting.Err() == nil; time.Sleep(200 * time.Millisecond) {
					s.Progress()
				}
			}()
			schedule := shardsql.Schedule{Name: "c", Calendar: shardsql.Daily(time.UTC), Since: longAgo}
			return shardsql.Every(ctx, db, s, schedule, func(ctx context.Context, tx *sql.Tx, _ shardsql.Period) error {
				defer running.Add(-1)
				assert.LessOrEqual(t, running.Add(1), int64(2))
				for !blocking.TryRLock() && ctx.Err() == nil { // a long job that works, and uses a second connection
					err := shardsql.Do(ctx, db, s, func(context.Context, *sql.Tx) error { return nil })
					if _, failed := tx.ExecContext(ctx, "SELECT pg_sleep(0.05)"); errors.Join(err, failed) == nil {
						polls.Add(1)
					}
				}
				return insert(tx, s)
			})
		})
		awaitAll := func() {
			for i := range tenants {
				r.AwaitSchedule("g", fmt.Sprint(i), "c")
			}
		}
		awaitAll()
		r.awaitHealth("^ok")
		started()
		before := starts.Load()
		blocking.Lock()
		r.SetTime(midnight)
		time.Sleep(config.ProgressDeadline + time.Second)
		require.EqualValues(t, 2, running.Load())
		require.Positive(t, polls.Load())
		r.awaitHealth("^ok")
		blocking.Unlock()
		awaitAll()
		require.Equal(t, before, starts.Load(), "no handler was canceled")
		require.Equal(t, tenants, r.writes())
	})
}

func TestAWaitForATurnEndsForABarrierAndACatchUpTakesTurns(t *testing.T) {
	each(t, []target{postgres15}, func(t *testing.T, r *rig) {
		db, order, proceed := r.pool(2), make(chan string, 100), make(chan struct{})
		r.SetTime(longAgo.Add(3 * time.Hour))
		start := func(group string) {
			r.Start(shards.Config{Group: group, Count: 1, Lease: 20 * time.Second}, func(ctx context.Context, s *shards.Shard) error {
				return shardsql.Every(ctx, db, s, hourly("c"), func(ctx context.Context, _ *sql.Tx, _ shardsql.Period) error {
					order <- group
					select {
					case <-proceed:
					case <-ctx.Done():
					}
					return nil
				})
			})
		}
		start("a")
		require.Equal(t, "a", <-order)
		start("g")
		r.awaitRecordedCursors()
		ctx, stop := context.WithTimeout(t.Context(), 15*time.Second)
		defer stop()
		_, err := r.Client().RequestBarrier(ctx, "g", "b")
		require.NoError(t, err)
		_, err = r.Client().WaitBarrier(ctx, "g", "b")
		require.NoError(t, err)
		for _, want := range []string{"g", "a", "g", "a", "g"} {
			time.Sleep(600 * time.Millisecond) // the turn is over, and the other shard has queued
			proceed <- struct{}{}
			require.Equal(t, want, <-order)
		}
		close(proceed)
	})
}

func TestAJobThatTakesLongerThanItsIntervalIsALag(t *testing.T) {
	each(t, []target{sqliteFile}, func(t *testing.T, r *rig) {
		var fixed atomic.Bool
		schedule := shardsql.Schedule{Name: "invoices", Interval: 200 * time.Millisecond, Since: time.Now().Add(-time.Hour)}
		r.start(shards.Config{}, func(ctx context.Context, s *shards.Shard) error {
			return shardsql.Every(ctx, r.db, s, schedule, func(context.Context, *sql.Tx, shardsql.Period) error {
				if !fixed.Load() {
					time.Sleep(250 * time.Millisecond)
				}
				time.Sleep(10 * time.Millisecond)
				return nil
			})
		})
		lag := func() time.Duration {
			g, err := r.Client().Group(t.Context(), "g", nil)
			require.NoError(t, err)
			return time.Duration(g.GetLag().GetLagMs()) * time.Millisecond
		}
		r.awaitHealth(`SHARD_LAGGING: the schedule "invoices" is 1h0m\d+s late`)
		require.Greater(t, lag(), time.Hour)
		fixed.Store(true)
		r.awaitHealth("^ok")
		require.Zero(t, lag(), "an alert would fire during the catch-up")
	})
}

func TestAJobThatKeepsFailingSlowlyBesideAPollIsALag(t *testing.T) {
	withTenants(t, func(t *testing.T, g *tenants) {
		g.SetTime(longAgo.Add(time.Hour))
		g.Start(g.config, func(ctx context.Context, s *shards.Shard) error {
			schedule := shardsql.Schedule{Name: "invoices", Interval: time.Second, Since: longAgo}
			for ctx.Err() == nil {
				_ = shardsql.Every(ctx, g.db, s, schedule, func(context.Context, *sql.Tx, shardsql.Period) error {
					time.Sleep(2 * time.Second)
					return errWebhook
				})
				_ = shardsql.Do(ctx, g.db, s, func(context.Context, *sql.Tx) error { return nil }) // it stands for the poll
			}
			return nil
		})
		g.Owner("g", "a")
		time.Sleep(time.Minute)
		require.Contains(t, g.health(), "is not catching up")
	}, "a")
}

func TestHealthCallsALoopByItsName(t *testing.T) {
	each(t, []target{sqliteFile}, func(t *testing.T, r *rig) {
		for group, want := range map[string]string{"given": `loop "billing" has panicked`, "taken": `loop "invoices" has panicked`} {
			r.CreateGroup(group, "tenant")
			result := make(chan error, 1)
			r.Start(shards.Config{Group: group, Logger: hclog.NewNullLogger()}, func(ctx context.Context, s *shards.Shard) error {
				loop := func(ctx context.Context) error {
					_ = shardsql.Every(ctx, r.db, s, shardsql.Schedule{Name: "invoices"}, nil)
					panic("bug")
				}
				if group == "given" {
					loop = shardsql.Named("billing", loop)
				}
				result <- shardsql.Together(ctx, s, loop)
				return idle(ctx, s)
			})
			require.ErrorContains(t, <-result, want)
		}
	})
}
