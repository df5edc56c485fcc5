//go:build full

package shardsql_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/shards"
	"github.com/weir-project/weir/shards/shardsql"
)

// longAgo is a multiple of all intervals of these tests.
var longAgo = time.Date(2020, 1, 1, 0, 0, 0, 0, time.UTC)

// runPeriods commits a number of periods, records their ends in writes, and fails the next.
func (r *rig) runPeriods(s *shards.Shard, schedule shardsql.Schedule, count int) (periods []shardsql.Period, err error) {
	err = shardsql.Every(r.t.Context(), r.db, s, schedule, func(_ context.Context, tx *sql.Tx, p shardsql.Period) error {
		if err := execIn(tx)(fmt.Sprintf("INSERT INTO writes VALUES (%d)", p.End.UnixMilli())); err != nil {
			return err
		}
		if len(periods) == count {
			return errConsumed
		}
		periods = append(periods, p)
		return nil
	})
	if errors.Is(err, errConsumed) {
		return periods, nil
	}
	return periods, err
}

func minutes(bounds ...time.Duration) (periods []shardsql.Period) {
	for i, end := range bounds[1:] {
		periods = append(periods, shardsql.Period{Start: longAgo.Add(bounds[i] * time.Minute), End: longAgo.Add(end * time.Minute)})
	}
	return periods
}

func TestEveryContinuesThroughNewOwnersAndIntervals(t *testing.T) {
	each(t, cursorTargets, func(t *testing.T, r *rig) {
		r.CreateGroup("g", "tenant")
		next, depose := r.worker("old", 0)
		stale := next()
		run := func(s *shards.Shard, interval time.Duration, since time.Time, want []shardsql.Period) {
			periods, err := r.runPeriods(s, shardsql.Schedule{Name: "c", Interval: interval, Since: since}, len(want))
			require.NoError(t, err)
			require.Equal(t, want, periods)
		}
		run(stale, time.Hour, longAgo.Add(50*time.Minute), nil) // records the start, although its first period fails
		run(stale, time.Hour, time.Now(), minutes(50, 60, 120))
		depose()
		next, _ = r.worker("new", 0)
		s := next()
		run(s, 45*time.Minute, longAgo, minutes(120, 135, 180))
		_, err := r.runPeriods(stale, shardsql.Schedule{Name: "c", Interval: time.Hour, Since: longAgo}, 1)
		require.ErrorIs(t, err, shards.ErrNotOwner)
		r.requireEachOnce(4)

		r.exec("DELETE FROM writes")
		require.NoError(t, r.consumeUpTo(3, s), "a cursor of the same name has its own position")
		r.requireEachOnce(3)

		r.exec("DELETE FROM weir_shard_cursor")
		_, err = r.runPeriods(s, shardsql.Schedule{Name: "c", Interval: time.Hour, Since: longAgo}, 1)
		require.ErrorContains(t, err, "SHARD_CURSOR_LOST")
	})
}

func hourly(name string) shardsql.Schedule {
	return shardsql.Schedule{Name: name, Interval: time.Hour, Since: longAgo}
}

func (r *rig) requirePeriods(s *shards.Shard, schedule shardsql.Schedule, want []shardsql.Period) {
	r.exec("DELETE FROM writes")
	periods, err := r.runPeriods(s, schedule, len(want))
	require.NoError(r.t, err)
	require.Equal(r.t, want, periods)
}

func TestEveryParksAShardWhoseRowIsDeleted(t *testing.T) {
	each(t, cursorTargets, func(t *testing.T, r *rig) {
		const deleteRow = "DELETE FROM weir_shard_cursor WHERE shard = 'tenant'"
		r.CreateGroup("g", "tenant")
		next, _ := r.worker("w", 0)
		s := next()
		r.requirePeriods(s, hourly("c"), minutes(0, 60))
		r.awaitRecordedCursors()
		r.exec(deleteRow)
		var err error
		for range 2 { // the owner that has begun the schedule, and the next
			_, err = r.runPeriods(s, hourly("c"), 1)
			require.ErrorContains(t, err, "SHARD_CURSOR_LOST")
			s = r.resumeParked(s, next)
		}
		_, remedy, _ := strings.Cut(err.Error(), " run: ")
		r.exec(strings.Replace(remedy, "MILLISECONDS", fmt.Sprint(longAgo.Add(time.Hour).UnixMilli()), 1))
		r.requirePeriods(s, hourly("c"), minutes(60, 120))

		r.exec(deleteRow)
		_, err = weirv1.NewGroupsClient(r.Client()).SetShards(t.Context(), &weirv1.SetShardsRequest{Group: "g", AllowDrop: true})
		require.NoError(t, err)
		r.addShard("tenant")
		s = next()
		r.requirePeriods(s, hourly("c"), minutes(0, 60))

		r.exec("DELETE FROM weir_shard_cursor")
		r.exec("INSERT INTO weir_shard_cursor VALUES ('g', 'job:c', -1, 'any', 0, 0)")
		r.requirePeriods(s, hourly("c"), minutes(0, 60))
	})
}

func TestEveryBeginsAfterAStartThatHasNotCommitted(t *testing.T) {
	each(t, []target{sqliteFile}, func(t *testing.T, r *rig) {
		r.CreateGroup("g", "tenant")
		next, _ := r.worker("w", 0)
		s := next()
		r.requirePeriods(s, hourly("other"), nil)
		r.exec("CREATE TRIGGER fail BEFORE UPDATE ON weir_shard_cursor BEGIN SELECT RAISE(ABORT, 'no start'); END")
		_, err := r.runPeriods(s, hourly("c"), 1)
		require.ErrorContains(t, err, "no start")
		r.exec("DROP TRIGGER fail")
		r.requirePeriods(s, hourly("c"), minutes(0, 60))
	})
}

func TestEveryRefusesARenamedSchedule(t *testing.T) {
	each(t, cursorTargets, func(t *testing.T, r *rig) {
		r.CreateGroup("g", "tenant")
		next, depose := r.worker("old", 0)
		r.requirePeriods(next(), hourly("invoices"), minutes(0, 60, 120))
		r.awaitRecordedCursors()
		depose()
		next, _ = r.worker("new", 0)
		s := next()
		_, err := r.runPeriods(s, hourly("renamed"), 1)
		require.ErrorContains(t, err, `SHARD_SCHEDULE_MISUSED: the new schedule "renamed" would repeat the time up to 2020-01-01T02:00:00Z`)
		brief, cancel := context.WithTimeout(t.Context(), 20*time.Second)
		defer cancel()
		longer := shardsql.Schedule{Name: "longer", Interval: 200 * 365 * 24 * time.Hour, Since: longAgo} // its first period has not ended
		require.ErrorContains(t, shardsql.Every(brief, r.db, s, longer, nil), "would repeat the time")
		r.requireEachOnce(2)

		r.requirePeriods(s, shardsql.Schedule{Name: "renamed", Interval: time.Hour, Since: longAgo.Add(2 * time.Hour)}, minutes(120, 180))
		r.requirePeriods(s, shardsql.Schedule{Name: "backfill", Interval: time.Hour, Since: longAgo, Backfill: true}, minutes(0, 60))
		r.requirePeriods(s, shardsql.Schedule{Name: "now", Interval: time.Millisecond, Since: time.Now()}, nil)

		// The first owner has ended before it could begin this schedule, and the next calls it before the other.
		var other sync.WaitGroup
		defer other.Wait()
		other.Go(func() {
			time.Sleep(200 * time.Millisecond)
			_ = shardsql.Every(t.Context(), r.db, s, hourly("invoices"), func(context.Context, *sql.Tx, shardsql.Period) error { return errConsumed })
		})
		r.requirePeriods(s, hourly("second"), minutes(0, 60))
	})
}

func TestEveryWaitsForTheEndOfAPeriod(t *testing.T) {
	each(t, cursorTargets, func(t *testing.T, r *rig) {
		r.CreateGroup("g", "tenant")
		next, _ := r.worker("w", 0)
		s, calls := next(), 0
		schedule := shardsql.Schedule{Name: "c", Interval: 300 * time.Millisecond, Since: time.Now()}
		err := shardsql.Every(t.Context(), r.db, s, schedule, func(_ context.Context, _ *sql.Tx, p shardsql.Period) error {
			if calls++; calls == 8 {
				return errConsumed
			}
			if early := time.Until(p.End); early > 0 {
				return fmt.Errorf("%v early", early)
			}
			return nil
		})
		require.ErrorIs(t, err, errConsumed)
	})
}

// MariaDB lets a session set its clock, so the worker's is years ahead of the database's.
func TestEveryFollowsTheClockOfTheDatabase(t *testing.T) {
	on := mariadb
	on.parameters = fmt.Sprint("timestamp=", longAgo.Add(150*time.Minute).Unix(), "&time_zone=%27%2B09:00%27")
	each(t, []target{on}, func(t *testing.T, r *rig) {
		r.CreateGroup("g", "tenant")
		next, _ := r.worker("w", 0)
		s := next()
		go func() { _, _ = r.runPeriods(s, shardsql.Schedule{Name: "c", Interval: time.Hour, Since: longAgo}, 10) }()
		require.Eventually(t, func() bool { return r.writes() >= 2 }, time.Minute, 10*time.Millisecond)
		time.Sleep(500 * time.Millisecond)
		r.requireEachOnce(2)
	})
}

func TestEveryRefusesWhatItCouldSkipOrRepeat(t *testing.T) {
	each(t, []target{sqliteFile}, func(t *testing.T, r *rig) {
		owned, _ := r.own("w", 1)
		for want, schedule := range map[string]shardsql.Schedule{
			"cannot name":   {Name: "a b", Interval: time.Hour, Since: longAgo},
			"is 0s":         {Name: "c", Since: longAgo},
			"is 1.5ms":      {Name: "c", Interval: 1500 * time.Microsecond, Since: longAgo},
			"has no start":  {Name: "c", Interval: time.Hour},
			"after the":     {Name: "c", Interval: time.Hour, Since: time.Unix(0, 0)},
			"not Resizable": {Name: "c", Interval: time.Hour, Since: longAgo},
		} {
			_, err := r.runPeriods(owned[0], schedule, 1)
			require.ErrorContains(t, err, "SHARD_SCHEDULE_MISUSED")
			require.ErrorContains(t, err, want)
		}
	})
}

// start runs a worker of one shard that is not resizable, and returns that shard.
func (r *rig) start(config shards.Config, handler shards.Handler) *shards.Shard {
	config.Group, config.Count, config.Logger = "g", 1, hclog.NewNullLogger()
	started := make(chan *shards.Shard, 100)
	r.Start(config, func(ctx context.Context, s *shards.Shard) error {
		started <- s
		return handler(ctx, s)
	})
	return <-started
}

func idle(ctx context.Context, _ *shards.Shard) error {
	<-ctx.Done()
	return nil
}

func TestEveryInheritsFromAnotherCountOnlyIfAllKeysAgree(t *testing.T) {
	each(t, []target{sqliteFile}, func(t *testing.T, r *rig) {
		s, schedule := r.start(shards.Config{}, idle), shardsql.Schedule{Name: "c", Interval: time.Hour, Since: longAgo}
		_, err := r.runPeriods(s, schedule, 0)
		require.NoError(t, err)
		r.exec(fmt.Sprintf("INSERT INTO weir_shard_cursor VALUES ('g', 'job:c', 2, '0', 0, %d)", longAgo.Add(time.Hour).UnixMilli()))
		_, err = r.runPeriods(s, schedule, 1)
		require.ErrorContains(t, err, "different periods")
		r.exec(fmt.Sprintf("INSERT INTO weir_shard_cursor VALUES ('g', 'job:c', 2, '1', 0, %d)", longAgo.Add(time.Hour).UnixMilli()))
		periods, err := r.runPeriods(s, schedule, 1)
		require.NoError(t, err)
		require.Equal(t, minutes(60, 120), periods)
	})
}

func (r *rig) sleepForAYear(ctx context.Context, s *shards.Shard) error {
	schedule := shardsql.Schedule{Name: "c", Interval: time.Hour, Since: time.Now().AddDate(1, 0, 0)}
	return shardsql.Every(ctx, r.db, s, schedule, func(context.Context, *sql.Tx, shardsql.Period) error { return errConsumed })
}

func TestASleepingScheduleMeetsTheDeadlineButHidesNoStuckPoll(t *testing.T) {
	each(t, []target{postgres15}, func(t *testing.T, r *rig) {
		// On a busy machine, creating the tables can take longer than the deadline, so the test follows the handler that commits.
		handlers, committers := make(chan context.Context, 100), make(chan *shards.Shard, 100)
		config := shards.Config{ProgressDeadline: 3 * time.Second}
		config.Trace = func(ctx context.Context, s *shards.Shard, _ shards.Transaction) (context.Context, func(shards.Outcome)) {
			return ctx, func(o shards.Outcome) {
				if o.Err == nil {
					handlers <- ctx
					committers <- s
				}
			}
		}
		r.start(config, r.sleepForAYear)
		require.Eventually(t, func() bool { return len(committers) > 0 }, time.Minute, 10*time.Millisecond)
		handler, s := <-handlers, <-committers
		time.Sleep(7 * time.Second)
		require.NoError(t, context.Cause(handler))
		require.Empty(t, committers, "only the start is recorded")
		_ = shardsql.Poll(t.Context(), r.db, s, func(ctx context.Context, _ *sql.Tx) (int, error) {
			select {
			case <-ctx.Done():
			case <-time.After(20 * time.Second):
			}
			return 0, errConsumed
		})
		require.ErrorIs(t, context.Cause(handler), shards.ErrNoProgress)
	})
}

func TestASleepingScheduleArrivesAtABarrier(t *testing.T) {
	each(t, []target{sqliteFile}, func(t *testing.T, r *rig) {
		r.start(shards.Config{}, r.sleepForAYear)
		r.awaitHealth("^ok")
		ctx, stop := context.WithTimeout(t.Context(), 20*time.Second)
		defer stop()
		_, err := r.Client().RequestBarrier(ctx, "g", "b")
		require.NoError(t, err)
		_, err = r.Client().WaitBarrier(ctx, "g", "b")
		require.NoError(t, err)
	})
}

func TestTogetherRestartsOnlyTheLoopThatFails(t *testing.T) {
	each(t, []target{sqliteFile}, func(t *testing.T, r *rig) {
		var starts atomic.Int64
		var fixed atomic.Bool
		r.start(shards.Config{}, func(ctx context.Context, s *shards.Shard) error {
			return shardsql.Together(ctx, s, func(ctx context.Context) error {
				starts.Add(1)
				return shardsql.Poll(ctx, r.db, s, func(context.Context, *sql.Tx) (int, error) { return 0, nil })
			}, func(ctx context.Context) error {
				if !fixed.Load() {
					return errors.New("the webhook is down")
				}
				return idle(ctx, s)
			})
		})
		r.awaitHealth("SHARD_TX_FAILING: loop 2 .*the webhook is down")
		fixed.Store(true)
		r.awaitHealth("^ok")
		require.EqualValues(t, 1, starts.Load())
	})
}

func TestTogetherEndsIfOnlyANewStartCanHelp(t *testing.T) {
	each(t, []target{sqliteFile}, func(t *testing.T, r *rig) {
		s := r.start(shards.Config{}, idle)
		ctx, stop := context.WithTimeout(t.Context(), 30*time.Second)
		defer stop()
		wait := func(ctx context.Context) error { return idle(ctx, s) }
		failWith := func(err error) func(context.Context) error { return func(context.Context) error { return err } }
		for _, err := range []error{shardsql.ErrCommitUnknown, shards.Fatal(errConsumed), shards.ErrNotOwner} {
			require.ErrorIs(t, shardsql.Together(ctx, s, wait, failWith(err)), err)
		}
		require.ErrorContains(t, shardsql.Together(ctx, s, wait, failWith(nil)), "without an error")
		require.ErrorContains(t, shardsql.Together(ctx, s, wait, func(context.Context) error { panic("bug") }), "panicked: bug")
		require.ErrorIs(t, shardsql.Together(ctx, s, failWith(errConsumed), failWith(errConsumed)), errConsumed)
		require.NoError(t, ctx.Err())
	})
}

func TestTraceWrapsEachTransactionAndItsCommit(t *testing.T) {
	each(t, []target{postgres15}, func(t *testing.T, r *rig) {
		type spanKey struct{}
		var mu sync.Mutex
		var spans []string
		s := r.start(shards.Config{Trace: func(ctx context.Context, _ *shards.Shard, tx shards.Transaction) (context.Context, func(shards.Outcome)) {
			return context.WithValue(ctx, spanKey{}, true), func(o shards.Outcome) {
				mu.Lock()
				defer mu.Unlock()
				spans = append(spans, fmt.Sprintf("%s(%s) items=%d idle=%t failed=%t visible=%d", tx.Kind, tx.Name, o.Items, o.Idle, o.Err != nil, r.writes()))
			}
		}}, idle)
		items := []int{3, 0}
		require.ErrorIs(t, shardsql.Poll(t.Context(), r.db, s, func(ctx context.Context, tx *sql.Tx) (n int, err error) {
			if len(items) == 0 || ctx.Value(spanKey{}) == nil {
				return 0, errConsumed
			}
			n, items = items[0], items[1:]
			return n, insert(tx, s)
		}), errConsumed)
		require.NoError(t, r.write(r.db, s))
		require.NoError(t, writeOnce(r.attemptOf(s, "b"), r.db, s, "b"))
		require.Panics(t, func() { _ = shardsql.Tx(t.Context(), r.db, s, func(*sql.Tx) error { panic("bug") }) })
		require.NoError(t, r.consumeUpTo(2, s))
		require.Equal(t, []string{
			"poll() items=3 idle=false failed=false visible=1",
			"poll() items=0 idle=true failed=false visible=2",
			"poll() items=0 idle=false failed=true visible=2",
			"do() items=0 idle=false failed=false visible=3",
			"once(b) items=0 idle=false failed=false visible=4",
			"do() items=0 idle=false failed=true visible=4",
			"consume(c) items=2 idle=false failed=false visible=6",
			"consume(c) items=0 idle=false failed=true visible=6",
		}, spans)
	})
}
