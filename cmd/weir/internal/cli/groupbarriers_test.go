package cli

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/api/client"
	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/cmd/weir/internal/show"
	"github.com/weir-project/weir/fence/clock"
	"github.com/weir-project/weir/shards"
	"github.com/weir-project/weir/shards/service"
)

func valueOf(text string) func(context.Context) (string, error) {
	return func(context.Context) (string, error) { return text, nil }
}

// arriving returns a handler that arrives at each requested barrier, with the prefix and its shard's name as the value.
func arriving(prefix string) shards.Handler {
	return func(ctx context.Context, s *shards.Shard) error {
		for {
			select {
			case <-ctx.Done():
				return nil
			case name := <-s.Barriers():
				if err := s.Arrive(ctx, name, valueOf(prefix+s.Name())); err != nil && !errors.Is(err, shards.ErrBarrierCanceled) {
					return err
				}
			}
		}
	}
}

// withoutShard2 lets all shards but one arrive.
func withoutShard2(ctx context.Context, s *shards.Shard) error {
	if s.Name() == "2" {
		return idle(ctx, s)
	}
	return arriving("at ")(ctx, s)
}

func withAction(action func(context.Context) error) func(*shards.Config) {
	return func(c *shards.Config) {
		c.OnBarrier = func(ctx context.Context, _ *shards.Shard, _ shards.Barrier) error { return action(ctx) }
	}
}

func (r *rig) ordersRow() (row show.Group) {
	require.NoError(r.t, json.Unmarshal([]byte(r.must("group get -o json orders").stdout), &row))
	return row
}

func (r *rig) requireRejected(line, reason string) string {
	r.t.Helper()
	result := r.run(line)
	require.Contains(r.t, result.stderr, reason, line)
	require.Empty(r.t, result.stdout, line)
	require.Equal(r.t, 3, result.code, line)
	return result.stderr
}

func TestABarrierPrintsItsValuesAndNeverPassesOffOldOnesAsNew(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newStage(t)
		s.work("w1", arriving("\x1b[2J"))
		s.must("group barrier orders first --dry-run")
		require.Contains(t, s.must("group barriers orders").stdout, "no barriers")

		began := time.Now()
		first := s.must("group barrier orders first")
		assert.Less(t, time.Since(began), 100*time.Millisecond)
		assert.Equal(t, "SHARD  VALUE\n0      \\x1b[2J0\n1      \\x1b[2J1\n2      \\x1b[2J2\n3      \\x1b[2J3\n", first.stdout)
		assert.NotContains(t, first.stderr, "already ended")

		again := s.must("group barrier orders first")
		assert.Equal(t, first.stdout, again.stdout)
		assert.Contains(t, again.stderr, "had already ended before this request")
		assert.Contains(t, s.must("group barrier orders first -o json").stdout, `"ended_before_request": true`)
		s.requireRejected("group barrier orders first --cancel", "BARRIER_COMPLETED")
		s.requireRejected("group barrier orders unknown --cancel", "UNKNOWN_BARRIER")

		for i := range 4 {
			s.must(fmt.Sprint("group barrier orders later-", i))
		}
		assert.Contains(t, s.requireRejected("group barrier orders first", "BARRIER_VALUES_UNAVAILABLE"), "last 4 barriers")
		assert.Equal(t, first.stdout, s.must("group barrier orders later-0 --wait-only").stdout)
		assert.Regexp(t, `(?s)later-3 +completed +4 of 4.*first +completed`, s.must("group barriers orders").stdout)
		assert.Equal(t, "ok", s.ordersRow().Health)
	})
}

func TestAnOpenBarrierNamesItsMissingShards(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newStage(t)
		s.must("group barrier orders b --no-wait --deadline 1m")
		assert.Equal(t, "no_owner", s.ordersRow().Barrier.Missing[0].Why)
		s.work("w1", withoutShard2)
		time.Sleep(3 * time.Second)
		row := s.ordersRow()
		assert.Equal(t, []show.MissingShard{
			{Shard: "2", Node: "orders/w1", Why: "not_arrived", Detail: "it runs on orders/w1, but its handler has not arrived"},
		}, row.Barrier.Missing)
		assert.Empty(t, row.Concerns, "the barrier is still brief")
		assert.Contains(t, s.must("status").stdout, "b (3 of 4 arrived)")
		assert.Regexp(t, `NOT ARRIVED +WHY\n2 +it runs on orders/w1`, s.must("group get orders").stdout)
		s.requireRejected("group barrier orders other", "BARRIER_OPEN")

		gaveUp := s.run("group barrier orders b --for 10s")
		assert.Contains(t, gaveUp.stderr, "barrier b waits for 1 of 4 shards to arrive; the first is shard 2")
		assert.Contains(t, gaveUp.stderr, "STILL_RUNNING")
		assert.Equal(t, "BARRIER_WAITING", s.ordersRow().Concerns[0].Reason)

		assert.Contains(t, s.requireRejected("group barrier orders b --wait-only", "BARRIER_CANCELED"), "deadline")
		assert.Equal(t, "BARRIER_TIMED_OUT", s.ordersRow().Concerns[0].Reason)

		s.must("group barrier orders b --no-wait")
		assert.Contains(t, s.must("group barrier orders b --cancel").stdout, "it was canceled")
		assert.Empty(t, s.ordersRow().Concerns)
	})
}

func TestABarrierThatAShardHasFoundIsAwaitedBeforeItOpens(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newStage(t)
		s.work("w1", func(ctx context.Context, shard *shards.Shard) error {
			time.Sleep(map[bool]time.Duration{false: 5 * time.Second, true: 12 * time.Second}[shard.Name() == "2"])
			return errors.Join(shard.Arrive(ctx, "day-1", valueOf("x")), idle(ctx, shard))
		})
		result := s.must("group barrier orders day-1 --wait-only")
		assert.Contains(t, result.stderr, "waits for a shard or a client to open it")
		assert.Contains(t, result.stderr, "shard 2: it runs on orders/w1, but has not found the barrier in its stream yet")
		assert.Contains(t, result.stdout, "3      x")
	})
}

func TestAFailingActionRequiresActionAndIsCanceledOnlyByForce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newStage(t)
		s.work("w1", arriving(""), withAction(func(context.Context) error { return errRefused }))
		s.must("group barrier orders b --no-wait")
		s.awaitConcern("BARRIER_ACTION_FAILED")
		row := s.ordersRow()
		require.Len(t, row.Concerns, 1)
		assert.True(t, row.Concerns[0].NeedsAction())
		assert.Contains(t, row.Barrier.Actor.Failure, errRefused.Error())

		s.requireRejected("group barrier orders b --cancel", "BARRIER_BEGUN")
		assert.Contains(t, s.must("group barrier orders b --cancel --force").stdout, "commit")
		assert.Contains(t, s.requireRejected("group barrier orders b --wait-only", "BARRIER_CANCELED"), "has committed")
		assert.Contains(t, s.requireRejected("group barrier orders b --no-wait", "BARRIER_CANCELED"), "had already ended")
	})
}

func TestAServiceRejectsBarriers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newStage(t)
		s.serve("w1", service.Config[int]{}, nil)
		assert.Contains(t, s.requireRejected("group barrier orders b", "BARRIER_UNSUPPORTED"), "worker orders/w1 does not support barriers")
	})
}

func TestTheWatermarkNamesItsSlowestShard(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newStage(t)
		var slowest atomic.Int64
		s.work("w1", func(ctx context.Context, shard *shards.Shard) error {
			for clock.Sleep(ctx, clock.SystemTimers{}, time.Second/10) == nil {
				shard.Advance(map[bool]int64{false: 1 << 60, true: slowest.Load()}[shard.Name() == "2"])
			}
			return nil
		})
		time.Sleep(3 * time.Second)
		none := s.must("group watermark orders")
		assert.Equal(t, "0\n", none.stdout)
		assert.Contains(t, none.stderr, "shard 2 on orders/w1 has not reported a number")
		assert.Contains(t, s.must("group get orders").stdout, "watermark   0 (shard 2 on orders/w1 has not reported a number)")

		slowest.Store(17)
		assert.Equal(t, "17\n", s.must("group watermark orders --wait 10").stdout)
		assert.Contains(t, s.must("group get orders").stdout, "17 (shard 2 on orders/w1 has reached 17)")
		gaveUp := s.run("group watermark orders --wait 18 --for 5s")
		assert.Contains(t, gaveUp.stderr, "STILL_RUNNING: the watermark of group orders was 17")
		assert.Empty(t, gaveUp.stdout)

		slowest.Store(1<<60 - 1)
		assert.Contains(t, s.must("group watermark orders --wait 18 -o json").stdout, `"watermark": "1152921504606846975"`)
	})
}

// startLemur runs the one worker of the group lemur.
func (c *sharedCluster) startLemur(handler shards.Handler, action func(context.Context) error) {
	c.must("group create lemur --shards 3")
	config := shards.Config{
		Group: "lemur", Name: "w1", Servers: c.Addresses(), Dial: c.Net.Dialer("w1"), Clock: clock.NewBubble(), Process: new(shards.Process),
		TLS: client.TLSFiles(c.ca.Files("lemur.worker", time.Hour)), LockDir: shards.NoLockDir, Logger: hclog.NewNullLogger(),
	}
	withAction(action)(&config)
	var worker sync.WaitGroup
	c.t.Cleanup(worker.Wait)
	worker.Go(func() { _ = shards.Run(c.t.Context(), config, handler) })
	time.Sleep(3 * time.Second)
}

func TestOnlyAGroupsOperatorsAndWorkersSeeTheValuesOfItsBarriers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newSharedCluster(t)
		c.startLemur(arriving(applicationSecret), func(context.Context) error { return nil })
		assert.Contains(t, c.rigOf(t, "ann.group-operator:lemur").must("group barrier lemur first").stdout, applicationSecret+"2")
		assert.Contains(t, c.auditLog(), `RequestBarrier request="group=lemur name=first"`)
		assert.Contains(t, c.rigOf(t, "lemur.worker").must("group barrier lemur second").stdout, applicationSecret+"2")
		c.rigOf(t, "dashboard.reader").requireRejected("group barrier lemur second --wait-only", "BARRIER_VALUES_UNAVAILABLE")
		assert.Regexp(t, "second +completed", c.must("group barriers lemur").stdout)
		assert.Contains(t, c.rigOf(t, "zebra.worker").run("group barrier lemur third").stderr, "PERMISSION_DENIED")

		objects, responses := objectsOf(c.view(), "lemur"), ""
		objects["barrier"] = "first"
		for _, certificate := range []string{"dashboard.reader", "bob.group-reader:lemur", "eve.group-operator:zebra", "zebra.worker"} {
			cc := c.conn(c.ca.Store(certificate), c.follower)
			for path, m := range apiMethods() {
				if m.Input().Fields().ByName("header") != nil || m.IsStreamingClient() { // only queries
					continue
				}
				for _, request := range []jsonObject{{}, widest(m.Input(), objects)} {
					body, err := json.Marshal(request)
					require.NoError(t, err)
					response := callAsJSON(t, cc, path, m, string(body))
					assert.NotContains(t, response, applicationSecret, "%s calls %s", certificate, path)
					responses += response
				}
			}
		}
		assert.Contains(t, responses, "ARRIVALS_STATUS_WITHHELD")
		assert.Contains(t, responses, "values=withheld", "the log was listed")
	})
}

func TestAWaitForABarrierOutlastsTheLeaderAndEndsWithTheAction(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newSharedCluster(t)
		var actedAt atomic.Pointer[time.Time]
		c.startLemur(arriving("at "), func(ctx context.Context) error {
			defer func() { actedAt.Store(new(time.Now())) }()
			if actedAt.Load() == nil {
				return clock.Sleep(ctx, clock.SystemTimers{}, 40*time.Second) // beyond the timeouts of a call
			}
			return clock.Sleep(ctx, clock.SystemTimers{}, 30*time.Millisecond)
		})
		api, err := c.connect(client.Config{Addresses: c.Addresses()})
		require.NoError(t, err)
		defer api.Close()
		time.AfterFunc(5*time.Second, c.leader.Crash)
		b, err := api.RequestBarrier(t.Context(), "lemur", "b")
		require.NoError(t, err)
		assert.Len(t, b.GetArrivals(), 3)
		assert.False(t, b.GetEndedBeforeRequest())

		// This action ends well before the first tick of the server's wait. The rest is the delay of the simulated network.
		_, err = api.RequestBarrier(t.Context(), "lemur", "brief")
		require.NoError(t, err)
		assert.Less(t, time.Since(*actedAt.Load()), 25*time.Millisecond, "no timer has ended the wait")
	})
}

func TestBarriersAndWatermarksAreMetricsButNoChanges(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newSharedCluster(t)
		var number atomic.Int64
		c.startLemur(func(ctx context.Context, s *shards.Shard) error {
			go func() {
				for clock.Sleep(ctx, clock.SystemTimers{}, time.Second/10) == nil {
					s.Advance(number.Load())
				}
			}()
			return arriving("")(ctx, s)
		}, func(context.Context) error { return nil })
		assert.NotRegexp(t, "weir_group_(watermark|barrier)", c.metrics())
		before, listed, events := c.appliedIndex(), c.must("dispatcher get 1 -o json").stdout, c.must("group history lemur").stdout

		number.Store(17)
		c.must("group barrier lemur b")
		c.must("group watermark lemur --wait 17")
		time.Sleep(5 * time.Second)
		assert.Contains(t, c.metrics(), `weir_group_watermark{group="lemur"} 17`)
		assert.Contains(t, c.metrics(), `weir_group_barriers_total{group="lemur"} 1`)
		added, _ := strings.CutPrefix(c.must("group history lemur").stdout, events)
		assert.Regexp(t, `^[\d:]+  barrier   Barrier b of group lemur completed.\n$`, added)
		assert.Regexp(t, `(?s)action +shard \d on lemur/w1\n\nSHARD +WORKER +TOKEN +ARRIVED +RESULT\n(\d +lemur/w1 +\d+ +entry \d+ +counted\n){3}$`,
			c.must("group barriers lemur b").stdout)
		for _, field := range []string{"position", "waits"} {
			var was, is map[string]any
			require.NoError(t, json.Unmarshal([]byte(listed), &was))
			require.NoError(t, json.Unmarshal([]byte(c.must("dispatcher get 1 -o json").stdout), &is))
			require.Contains(t, was, field)
			assert.Equal(t, was[field], is[field])
		}

		entries, err := weirv1.NewChangesClient(c.conn(c.ca.Store("admin.operator"), c.leader)).ListEntries(t.Context(),
			&weirv1.ListEntriesRequest{FromIndex: before + 1, Periodic: true, Filter: &weirv1.ChangeFilter{IncludeGroups: true}})
		require.NoError(t, err)
		require.NotEmpty(t, entries.GetEntries())
		for _, entry := range entries.GetEntries() {
			assert.Empty(t, entry.GetChanges(), "%v", entry.GetCommands())
		}
	})
}
