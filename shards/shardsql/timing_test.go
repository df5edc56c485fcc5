package shardsql

import (
	"context"
	"database/sql"
	"errors"
	"net"
	"net/http"
	"runtime"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"
	"unicode"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/fence/clock"
	"github.com/weir-project/weir/shards"
	"github.com/weir-project/weir/shards/internal/sqlfence"
	"github.com/weir-project/weir/shards/internal/worker"
	"github.com/weir-project/weir/shards/shardstest"
)

// fakeTx stands in for a wrapped connection under fake time. Like a blocked driver, it ignores contexts.
type fakeTx struct {
	on func(call string)
	// closed is closed with the connection of the latest transaction.
	closed chan struct{}
}

func (f fakeTx) RowsAffected() int64 { return 1 }

func (f fakeTx) Exec(ctx context.Context, _ string, _ ...any) (fakeTx, error) {
	if connGuard, ok := sqlfence.RoleOf(ctx).(*sqlfence.ConnGuard); ok {
		connGuard.Open.Store(true)
	}
	return f, f.call("exec")
}

func (f fakeTx) Commit(context.Context) error   { return f.call("commit") }
func (f fakeTx) Rollback(context.Context) error { return f.call("rollback") }

func (f fakeTx) Close() error {
	close(f.closed)
	return nil
}

func (f fakeTx) call(name string) error {
	if f.on != nil {
		f.on(name)
	}
	select {
	case <-f.closed:
		return net.ErrClosed
	default:
		return nil
	}
}

type serializationError struct{}

func (serializationError) Error() string    { return "could not serialize" }
func (serializationError) SQLState() string { return "40001" }

// scene is a worker with one claimed shard.
type scene struct {
	cluster *shardstest.Cluster
	worker  *shardstest.Worker
	shard   *shards.Shard
	pool    *Pool[fakeTx]
	tx      fakeTx
	down    atomic.Bool // the database refuses connections
}

// inHandler runs the test with the context of a handler, which returns when the test does.
func inHandler(t *testing.T, test func(context.Context, *testing.T, *scene)) {
	inHandlerWith(t, shards.Config{}, test)
}

func inHandlerWith(t *testing.T, config shards.Config, test func(context.Context, *testing.T, *scene)) {
	config.Group, config.Count, config.Abort = "g", 1, func(error) {}
	synctest.Test(t, func(t *testing.T) {
		s := &scene{cluster: shardstest.New(t)}
		started := make(chan context.Context, 1)
		s.worker = s.cluster.Start(config, func(ctx context.Context, shard *shards.Shard) error {
			s.shard = shard
			started <- ctx
			<-t.Context().Done()
			<-ctx.Done()
			return nil
		})
		ctx := <-started
		db := new(sql.DB)
		claimOf(db, (*worker.Shard)(s.shard)).owner.Store(&sqlfence.Owner{Dialect: sqlfence.PostgreSQL})
		s.pool = Pgx(db, func(ctx context.Context) (fakeTx, error) {
			if s.down.Load() {
				return s.tx, syscall.ECONNREFUSED
			}
			s.tx.closed = make(chan struct{})
			sqlfence.AborterOf(ctx).Attach(s.tx)
			return s.tx, s.tx.call("begin")
		})
		test(ctx, t, s)
	})
}

func (s *scene) stopAfter(d time.Duration) { time.AfterFunc(d, func() { _ = s.worker.Stop() }) }

func (s *scene) health(t *testing.T) string {
	group, err := s.cluster.Client().Group(t.Context(), "g", nil)
	require.NoError(t, err)
	text := group.GetHealth()
	for shard, err := range s.cluster.Client().Shards(t.Context(), &weirv1.ListShardsRequest{Group: "g"}) {
		require.NoError(t, err)
		text += " " + shard.GetReason() + " " + shard.GetDetail()
	}
	return text
}

func TestBlockedDriverDoesNotOutlastTheStopGrace(t *testing.T) {
	for _, blocked := range []string{"begin", "exec", "commit", "rollback"} {
		for _, detached := range []bool{false, true} {
			inHandler(t, func(ctx context.Context, t *testing.T, s *scene) {
				s.tx.on = func(call string) {
					if call == blocked {
						<-s.tx.closed
					}
				}
				if detached {
					ctx = context.WithoutCancel(ctx)
				}
				began := time.Now()
				s.stopAfter(time.Second)
				err := s.pool.Do(ctx, s.shard, func(context.Context, fakeTx) error {
					if blocked == "rollback" {
						return sql.ErrNoRows
					}
					return nil
				})
				require.ErrorIs(t, err, errDatabaseWait)
				require.Equal(t, blocked == "commit", errors.Is(err, ErrCommitUnknown))
				require.Less(t, time.Since(began)-time.Second, shards.DefaultStopGrace)
			})
		}
	}
}

func TestQueuedCallsDoNotOutlastTheStopGrace(t *testing.T) {
	inHandler(t, func(ctx context.Context, t *testing.T, s *scene) {
		var begun atomic.Int32
		s.tx.on = func(string) {
			begun.Add(1)
			<-s.tx.closed
		}
		call := func() error {
			return s.pool.Do(context.WithoutCancel(ctx), s.shard, func(context.Context, fakeTx) error { return nil })
		}
		began := time.Now()
		s.stopAfter(time.Second)
		require.ErrorIs(t, call(), errDatabaseWait)
		for range 1000 {
			require.ErrorIs(t, call(), errNoTimeLeft)
		}
		require.EqualValues(t, 1, begun.Load())
		require.Less(t, time.Since(began)-time.Second, shards.DefaultStopGrace)
	})
}

func TestCancellationEndsABeginButNotItsTransaction(t *testing.T) {
	inHandler(t, func(ctx context.Context, t *testing.T, s *scene) {
		for takes, want := range map[time.Duration]error{0: nil, time.Hour: context.Canceled} {
			var transactionErr func() error
			pool := Pgx(s.pool.db, func(ctx context.Context) (fakeTx, error) {
				transactionErr = ctx.Err
				return s.tx, clock.Sleep(ctx, clock.SystemTimers{}, takes)
			})
			ctx, cancel := context.WithCancel(ctx)
			time.AfterFunc(time.Second, cancel)
			began := time.Now()
			require.Equal(t, want, pool.Do(ctx, s.shard, func(context.Context, fakeTx) error {
				<-ctx.Done()
				synctest.Wait()
				return transactionErr()
			}))
			require.Equal(t, time.Second, time.Since(began))
			require.Error(t, transactionErr(), "the context ends with the call")
		}
	})
}

func TestFunctionsContext(t *testing.T) {
	lasts := func(ctx context.Context, t *testing.T, s *scene, want error) time.Duration {
		began := time.Now()
		s.tx.on = func(call string) { require.NotEqual(t, "commit", call) }
		require.ErrorIs(t, s.pool.Do(ctx, s.shard, func(ctx context.Context, _ fakeTx) error {
			<-ctx.Done()
			return nil
		}), want)
		return time.Since(began)
	}
	inHandler(t, func(ctx context.Context, t *testing.T, s *scene) {
		timed, cancel := context.WithTimeout(ctx, time.Second)
		defer cancel()
		require.Equal(t, time.Second, lasts(timed, t, s, context.DeadlineExceeded))
		s.stopAfter(time.Second)
		require.Equal(t, time.Second+shards.DefaultStopGrace/2, lasts(ctx, t, s, context.Canceled))
	})
	inHandler(t, func(ctx context.Context, t *testing.T, s *scene) {
		time.AfterFunc(time.Second, func() { _ = (*worker.Shard)(s.shard).Lose("FENCED", "by the test") })
		require.Equal(t, time.Second, lasts(ctx, t, s, shards.ErrNotOwner))
	})
}

// The shard would be reported as stopped while the function still had side effects.
func TestFunctionThatHangsOutsideTheDriverIsNotAbandoned(t *testing.T) {
	inHandler(t, func(ctx context.Context, t *testing.T, s *scene) {
		ctx, cancel := context.WithTimeout(ctx, time.Second)
		defer cancel()
		began := time.Now()
		require.Error(t, s.pool.Do(ctx, s.shard, func(context.Context, fakeTx) error {
			time.Sleep(time.Minute)
			return nil
		}))
		require.Equal(t, time.Minute, time.Since(began))
	})
}

func TestGoexitEndsTheCaller(t *testing.T) {
	inHandler(t, func(ctx context.Context, t *testing.T, s *scene) {
		var calls []string
		s.tx.on = func(call string) { calls = append(calls, call) }
		go func() {
			defer s.tx.on("exited")
			_ = s.pool.Do(ctx, s.shard, func(context.Context, fakeTx) error {
				runtime.Goexit()
				return nil
			})
			s.tx.on("returned")
		}()
		synctest.Wait()
		require.Equal(t, []string{"begin", "exec", "rollback", "exited"}, calls)
	})
}

func TestRetriesShowInHealthAndEnd(t *testing.T) {
	inHandler(t, func(ctx context.Context, t *testing.T, s *scene) {
		began, result := time.Now(), make(chan error, 1)
		go func() {
			result <- s.pool.Do(ctx, s.shard, func(context.Context, fakeTx) error { return serializationError{} })
		}()
		time.Sleep(stallAfter + time.Second)
		require.Regexp(t, "^stalled SHARD_DATABASE_WAIT .*could not serialize", s.health(t))
		require.ErrorIs(t, <-result, serializationError{})
		require.InDelta(t, 30.5, time.Since(began).Seconds(), 0.5)
		require.NoError(t, s.pool.Do(ctx, s.shard, func(context.Context, fakeTx) error { return nil }))
		time.Sleep(time.Second)
		require.Regexp(t, "^ok", s.health(t))
	})
}

func TestOutageShowsInHealthAcrossShortCalls(t *testing.T) {
	inHandler(t, func(ctx context.Context, t *testing.T, s *scene) {
		callFor := func(d time.Duration, result error) {
			for end := time.Now().Add(d); time.Now().Before(end); time.Sleep(100 * time.Millisecond) {
				call, cancel := context.WithTimeout(ctx, 500*time.Millisecond)
				if err := s.pool.Do(call, s.shard, func(context.Context, fakeTx) error { return result }); errors.Is(err, sql.ErrNoRows) {
					s.shard.Progress()
				}
				cancel()
			}
		}
		callFor(5*time.Second, sql.ErrNoRows)
		require.Regexp(t, "^ok", s.health(t), "the function's own errors are no outage")
		for name, end := range map[string]func(){
			"a commit":               func() { callFor(time.Second, nil) },
			"the function's error":   func() { callFor(time.Second, sql.ErrNoRows) },
			"a minute without calls": func() { time.Sleep(outageMemory + time.Second) },
		} {
			s.down.Store(true)
			callFor(time.Second, nil)
			require.Regexp(t, "^ok", s.health(t), name)
			callFor(2*time.Second, nil)
			for range 100 {
				require.Regexp(t, "^stalled SHARD_DATABASE_WAIT .*connection refused", s.health(t), name)
				callFor(time.Second, nil)
			}
			s.down.Store(false)
			end()
			require.Regexp(t, "^ok", s.health(t), name)
			callFor(time.Second, nil)
		}
		s.down.Store(true)
		for range 2 {
			callFor(time.Second, nil)
			time.Sleep(2 * outageMemory)
		}
		require.Regexp(t, "^stalled SHARD_DATABASE_WAIT", s.health(t), "a rare job is reported between its calls")
	})
}

type stateError string

func (e stateError) Error() string    { return "SQLSTATE " + string(e) }
func (e stateError) SQLState() string { return string(e) }

// The handler only logs its errors. A violated constraint may be its caller's doing, but a missing column cannot be.
func TestErrorsThatNeedARepairShowInHealth(t *testing.T) {
	inHandler(t, func(ctx context.Context, t *testing.T, s *scene) {
		for _, c := range []struct {
			result error
			health string
		}{{stateError("23505"), "^ok"}, {stateError("42703"), "^stalled .*42703"}, {nil, "^ok"}, {stateError("53100"), "^stalled .*53100"}} {
			for range 5 {
				require.Equal(t, c.result, s.pool.Do(ctx, s.shard, func(context.Context, fakeTx) error { return c.result }))
				time.Sleep(time.Second)
			}
			require.Regexp(t, c.health, s.health(t))
		}
	})
}

func TestAFunctionThatKeepsFailingShowsInHealth(t *testing.T) {
	const failing = `^stalled SHARD_TX_FAILING .*failed \d+ times .*bad event`
	// Each letter is a call that fails, panics or commits. A capital one serves a request.
	for name, c := range map[string]struct {
		calls, between string
		every, rest    time.Duration
		health         string
	}{
		"a short series":     {"ffffff", "", 5 * time.Second, 0, "^ok"},
		"few errors":         {"ffff", "", 20 * time.Second, 0, "^ok"},
		"a long series":      {"fffff", "", 10 * time.Second, 0, failing},
		"a slow job":         {"fffff", "", 11 * time.Minute, 0, failing},
		"panics":             {"ppppp", "", 10 * time.Second, 0, failing},
		"a repair":           {"ffpppc", "", 10 * time.Second, 0, "^ok"},
		"no further call":    {"fffff", "", 10 * time.Second, time.Minute, "^ok"},
		"commits in between": {"fffcfff", "", 10 * time.Second, 0, "^ok"},
		"reported progress":  {"fffff", "progress", 10 * time.Second, 0, "^ok"},
		"other work":         {"fffff", "load", 10 * time.Second, 0, "^ok"},
		"rejected requests":  {"FFFFF", "", 10 * time.Second, 0, "^ok"},
		"broken requests":    {"PPPPP", "", 10 * time.Second, 0, failing},
	} {
		inHandler(t, func(ctx context.Context, t *testing.T, s *scene) {
			do := func(call rune) {
				ctx := ctx
				if unicode.IsUpper(call) {
					ctx, call = context.WithValue(ctx, http.ServerContextKey, t), unicode.ToLower(call)
				}
				defer func() { require.Equal(t, call == 'p', recover() == "bad event") }()
				_ = s.pool.Do(ctx, s.shard, func(context.Context, fakeTx) error {
					switch call {
					case 'f':
						s.shard.AddLoad(1)
						return errors.New("bad event")
					case 'p':
						panic("bad event")
					}
					return nil
				})
			}
			for _, call := range c.calls {
				do(call)
				switch c.between {
				case "progress":
					s.shard.Progress()
				case "load":
					s.shard.AddLoad(1)
				}
				time.Sleep(c.every)
			}
			time.Sleep(c.rest)
			require.Regexp(t, c.health, s.health(t), name)
		})
	}
}

func TestPollReportsAnOutageAndResumesAfterIt(t *testing.T) {
	inHandlerWith(t, shards.Config{Lease: shards.DefaultLease}, func(ctx context.Context, t *testing.T, s *scene) {
		var polls atomic.Int64
		go func() {
			_ = s.pool.Poll(ctx, s.shard, func(context.Context, fakeTx) (int, error) {
				polls.Add(1)
				return 0, nil
			}, RetryFor(time.Hour))
		}()
		time.Sleep(5 * time.Second)
		s.down.Store(true)
		time.Sleep(3100 * time.Millisecond)
		require.Regexp(t, "^stalled SHARD_DATABASE_WAIT", s.health(t))
		time.Sleep(5 * time.Minute)
		polls.Store(0)
		s.down.Store(false)
		time.Sleep(1300 * time.Millisecond)
		require.Positive(t, polls.Load())
		require.Regexp(t, "^ok", s.health(t))
	})
}

func TestAFailedPollShowsInHealthUntilTheNextProgress(t *testing.T) {
	inHandler(t, func(ctx context.Context, t *testing.T, s *scene) {
		expect := func(after time.Duration, health string) {
			t.Helper()
			time.Sleep(after)
			require.Regexp(t, health, s.health(t))
		}
		fail := func() {
			require.Error(t, s.pool.Poll(ctx, s.shard, func(context.Context, fakeTx) (int, error) { return 0, errors.New("bad event") }))
		}
		fail()
		expect(25*time.Second, "^ok")
		expect(10*time.Second, "^stalled HANDLER_STUCK .*bad event")
		require.NoError(t, s.pool.Do(ctx, s.shard, func(context.Context, fakeTx) error { return nil }))
		expect(5*time.Second, "^ok")

		fail()
		s.shard.Progress()
		expect(time.Minute, "^ok")

		group, err := s.cluster.Client().Group(t.Context(), "g", nil)
		require.NoError(t, err)
		require.Equal(t, []string{"lease", "transactions"}, group.GetWatchedBy())
		require.Contains(t, group.GetUnwatched(), "Nothing would notice")
	})
}

func TestIdlePollMeetsTheProgressDeadline(t *testing.T) {
	inHandlerWith(t, shards.Config{ProgressDeadline: 2 * time.Second}, func(ctx context.Context, t *testing.T, s *scene) {
		polling, cancel := context.WithTimeout(ctx, time.Minute)
		defer cancel()
		require.NoError(t, s.pool.Poll(polling, s.shard, func(context.Context, fakeTx) (int, error) { return 0, nil }, PollInterval(time.Hour)))
		require.NoError(t, context.Cause(ctx))
		group, err := s.cluster.Client().Group(t.Context(), "g", nil)
		require.NoError(t, err)
		require.Contains(t, group.GetUnwatched(), "Nothing would notice", "empty polls meet the deadline")
	})
}

func TestSlowFunctionShowsInHealthUnlessItHasADeadline(t *testing.T) {
	inHandler(t, func(ctx context.Context, t *testing.T, s *scene) {
		bounded, cancel := context.WithTimeout(ctx, time.Hour)
		defer cancel()
		for want, ctx := range map[string]context.Context{"^stalled SHARD_DATABASE_WAIT": ctx, "^ok": bounded} {
			require.NoError(t, s.pool.Do(ctx, s.shard, func(context.Context, fakeTx) error {
				time.Sleep(slowFunction - time.Second)
				require.Regexp(t, "^ok", s.health(t))
				time.Sleep(3 * time.Second)
				require.Regexp(t, want, s.health(t))
				return nil
			}))
		}
	})
}

func TestStallThatEndsBetweenSessionsIsWithdrawn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &scene{cluster: shardstest.New(t)}
		config := s.cluster.Config(shards.Config{Group: "g", Count: 1, Lease: 10 * time.Second})
		dial, conns, owned := config.Dial, make(chan net.Conn, 10), make(chan *worker.Shard, 1)
		config.Dial = func(ctx context.Context, address string) (net.Conn, error) {
			conn, err := dial(ctx, address)
			conns <- conn
			return conn, err
		}
		var running sync.WaitGroup
		t.Cleanup(running.Wait)
		running.Go(func() {
			_ = shards.Run(t.Context(), config, func(ctx context.Context, shard *shards.Shard) error {
				owned <- (*worker.Shard)(shard)
				<-ctx.Done()
				return nil
			})
		})
		shard := <-owned
		shard.SetStall(t, "SHARD_DATABASE_WAIT", "by the test", 0)
		time.Sleep(2500 * time.Millisecond)
		require.Regexp(t, "^stalled SHARD_DATABASE_WAIT", s.health(t))
		for range len(conns) {
			require.NoError(t, (<-conns).Close())
		}
		shard.ClearStall(t)
		time.Sleep(3 * time.Second)
		require.Regexp(t, "^ok", s.health(t))
		require.NoError(t, shard.Check())
	})
}

func TestPollBacksOffOnlyWithoutWork(t *testing.T) {
	inHandler(t, func(ctx context.Context, t *testing.T, s *scene) {
		var gaps []time.Duration
		last := time.Now()
		s.stopAfter(30 * time.Second)
		require.NoError(t, s.pool.Poll(ctx, s.shard, func(context.Context, fakeTx) (int, error) {
			gaps, last = append(gaps, time.Since(last)), time.Now()
			if len(gaps) == 12 {
				return 7, nil
			}
			return 0, nil
		}, PollInterval(2*time.Second)))
		require.InDelta(t, 1.5, gaps[11].Seconds(), 0.5)
		require.Zero(t, gaps[12])
		require.InDelta(t, 7500, gaps[13].Microseconds(), 2500)
	})
}

func TestLeaderKnowsOfALongTransactionUntilItEnds(t *testing.T) {
	inHandler(t, func(ctx context.Context, t *testing.T, s *scene) {
		reportedAfter := func(d time.Duration) bool {
			time.Sleep(d)
			row, err := s.cluster.Client().Dispatcher(t.Context(), 1, nil)
			require.NoError(t, err)
			return row.GetProgress().GetLongWrite()
		}
		attempts := 0
		require.NoError(t, s.pool.Do(ctx, s.shard, func(context.Context, fakeTx) error {
			require.False(t, reportedAfter(3500*time.Millisecond), "each attempt is a new transaction")
			require.True(t, reportedAfter(2*time.Second))
			if attempts++; attempts == 1 {
				return serializationError{}
			}
			return nil
		}))
		require.False(t, reportedAfter(2*time.Second))
	})
}
