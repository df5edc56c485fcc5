package shards_test

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"strconv"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/api/client"
	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/dispatcher/session"
	"github.com/weir-project/weir/fence/clock"
	"github.com/weir-project/weir/shards"
	"github.com/weir-project/weir/shards/shardstest"
)

func TestSuccessorStartsAfterTheHandlerAndItsLastWrite(t *testing.T) {
	for _, maxWrite := range []time.Duration{0, time.Second} {
		inCluster(t, func(t *testing.T, c *shardstest.Cluster) {
			var r recorder
			c.Start(shards.Config{Group: "g", Count: 1, MaxWrite: maxWrite}, r.record(func(ctx context.Context, s *shards.Shard) error {
				<-ctx.Done()
				time.Sleep(5 * time.Second)
				assert.NoError(t, s.Check(), "a planned stop lets the handler finish") //nolint:testifylint // not the test's goroutine
				assert.LessOrEqual(t, s.Remaining(), 2*time.Second)
				return errors.New("a library's own error for the cancellation")
			}))
			c.Owner("g", "0")
			c.Move("0", c.Start(group(1), r.record(idle)))
			calls := r.of("0")
			require.Len(t, calls, 2)
			require.WithinRange(t, calls[1].began, calls[0].ended.Add(maxWrite), calls[0].ended.Add(maxWrite+200*time.Millisecond))
			require.Greater(t, calls[1].Token(), calls[0].Token())
			require.ErrorIs(t, calls[0].Check(), shards.ErrNotOwner, "although the worker still has its lease")
			require.NotErrorIs(t, calls[0].cause, shards.ErrNotOwner)
			require.Zero(t, status(t, c, "0").GetFailures())
		})
	}
}

func TestPartitionedWorkerStopsBeforeItsSuccessorStarts(t *testing.T) {
	inCluster(t, func(t *testing.T, c *shardstest.Cluster) {
		var r recorder
		a := c.Start(group(1), r.record(idle))
		require.Same(t, a, c.Owner("g", "0"))
		b := c.Start(group(1), r.record(idle))
		a.CutLease()
		require.Same(t, b, c.Owner("g", "0"))
		calls := r.of("0")
		require.ErrorIs(t, calls[0].cause, shards.ErrNotOwner)
		require.True(t, calls[0].ended.Before(calls[1].began))

		a.Reconnect()
		_, err := c.Client().StartDrain(t.Context(), b.Node())
		require.NoError(t, err)
		time.Sleep(time.Second)
		require.Same(t, a, c.Owner("g", "0"))
		require.ErrorIs(t, calls[0].Check(), shards.ErrNotOwner)
		require.Zero(t, calls[0].Remaining())
	})
}

type jumpingClock struct {
	clock.Clock
	offset atomic.Int64
}

func (c *jumpingClock) Now() clock.Reading { return c.Clock.Now().Add(time.Duration(c.offset.Load())) }

// The jump makes the lease lapse only on the worker, so the same incarnation renews it.
func TestLapseEndsThePlacementEvenIfTheLeaseIsRenewed(t *testing.T) {
	inCluster(t, func(t *testing.T, c *shardstest.Cluster) {
		var r recorder
		config := c.Config(group(2))
		jumping := &jumpingClock{Clock: config.Clock}
		config.Clock = jumping
		background(t, config, r.record(func(ctx context.Context, s *shards.Shard) error {
			<-ctx.Done()
			time.Sleep(time.Second)
			return shards.Fatal(s.Check())
		}))
		time.Sleep(time.Second)
		first := r.of("0")[0]
		jumping.offset.Store(int64(config.Lease))
		require.ErrorIs(t, first.Check(), shards.ErrNotOwner, "before any timer has fired")
		time.Sleep(750 * time.Millisecond)
		require.ErrorIs(t, r.of("1")[0].Check(), shards.ErrNotOwner, "first checked after the renewal")
		time.Sleep(2 * time.Second)
		for _, name := range []string{"0", "1"} {
			require.Len(t, r.of(name), 2)
			require.NoError(t, r.of(name)[1].Check())
			require.Zero(t, status(t, c, name).GetFailures())
		}
	})
}

func TestOneFailingShardLeavesTheOthersRunning(t *testing.T) {
	for _, failure := range []struct {
		reason, detail string
		fail           func() error
	}{
		{"HANDLER_FAILED", "bad row", func() error { return errors.New("bad row \xff") }},
		{"HANDLER_RETURNED", "returned nil", func() error { return nil }},
		{"HANDLER_PANICKED", "panic: boom", func() error { panic("boom") }},
		{"HANDLER_PANICKED", "Goexit", func() error {
			runtime.Goexit()
			return nil
		}},
	} {
		inCluster(t, func(t *testing.T, c *shardstest.Cluster) {
			policy := &weirv1.SetPolicyRequest{Policy: &weirv1.Policy{FailAfter: 5}, UpdateFields: []string{"fail_after"}}
			_, err := c.Client().SetPolicy(t.Context(), policy)
			require.NoError(t, err)
			var r recorder
			c.Start(group(16), r.record(func(ctx context.Context, s *shards.Shard) error {
				if s.Name() == "15" {
					return failure.fail()
				}
				return idle(ctx, s)
			}))
			// Retries begin on the scheduler's grid of 200 ms. At such an instant, a handler may have been called and not yet reported.
			// Start takes a varying time, so the instant between two retries is counted from a full second.
			time.Sleep(time.Until(time.Now().Truncate(time.Second).Add(time.Minute + 100*time.Millisecond)))
			failing := status(t, c, "15")
			require.Greater(t, failing.GetFailures(), uint32(5))
			require.Len(t, r.of("15"), int(failing.GetFailures()), "every failure reaches the leader")
			require.Equal(t, failure.reason, failing.GetReason())
			require.Contains(t, failing.GetDetail(), failure.detail)
			for i := range 15 {
				require.NoError(t, r.of(strconv.Itoa(i))[0].Check())
			}
		})
	}
}

func TestShardsLeaveAMisconfiguredWorker(t *testing.T) {
	inCluster(t, func(t *testing.T, c *shardstest.Cluster) {
		c.Start(group(8), func(context.Context, *shards.Shard) error { return errors.New("wrong password") })
		time.Sleep(time.Second)
		require.Equal(t, "wrong password", status(t, c, "0").GetDetail())
		healthy := c.Start(group(8), idle)
		time.Sleep(5 * time.Second)
		for i := range 8 {
			require.Equal(t, healthy.Node(), status(t, c, strconv.Itoa(i)).GetNode())
		}
	})
}

func TestFatalErrorParksTheShardUntilItIsResumed(t *testing.T) {
	inCluster(t, func(t *testing.T, c *shardstest.Cluster) {
		var failed atomic.Bool
		c.Start(group(1), func(ctx context.Context, s *shards.Shard) error {
			if !failed.Swap(true) {
				return fmt.Errorf("load: %w", shards.Fatal(errors.New("corrupt")))
			}
			return idle(ctx, s)
		})
		time.Sleep(10 * time.Second)
		require.True(t, status(t, c, "0").GetParked())
		require.Equal(t, "load: corrupt", status(t, c, "0").GetDetail())
		_, err := weirv1.NewGroupsClient(c.Client()).ResumeGroup(t.Context(), &weirv1.ResumeGroupRequest{Name: "g", Failed: true})
		require.NoError(t, err)
		require.NotNil(t, c.Owner("g", "0"))
	})
}

func TestHungHandlerIsNeverReportedAsStopped(t *testing.T) {
	inCluster(t, func(t *testing.T, c *shardstest.Cluster) {
		var r recorder
		aborted := make(chan error, 1)
		config := shards.Config{Group: "g", Count: 1, Abort: func(err error) { aborted <- err }}
		a := c.Start(config, r.record(func(context.Context, *shards.Shard) error { return idle(t.Context(), nil) }))
		c.Owner("g", "0")
		b := c.Start(group(1), r.record(idle))
		_, err := c.Client().StartDrain(t.Context(), a.Node())
		require.NoError(t, err)
		require.ErrorContains(t, <-aborted, `HANDLER_HUNG: the handler of shard "0" has not returned 10s after`)
		time.Sleep(5 * time.Second)
		require.Len(t, r.of("0"), 1)
		require.Equal(t, "HANDLER_HUNG", progress(t, c, "0").GetStallReason())

		require.ErrorContains(t, a.Stop(), "no goodbye is sent")
		require.Same(t, b, c.Owner("g", "0"))
		require.ErrorIs(t, r.of("0")[0].Check(), shards.ErrNotOwner)
	})
}

func slowToStop(ctx context.Context, s *shards.Shard) error {
	<-ctx.Done()
	seconds, err := strconv.Atoi(s.Name())
	time.Sleep(time.Duration(seconds) * time.Second)
	return err
}

func TestShutdownHandsOverEachShardWhenItsHandlerReturns(t *testing.T) {
	inCluster(t, func(t *testing.T, c *shardstest.Cluster) {
		var r recorder
		names := []string{"0", "3", "9"}
		c.CreateGroup("g", names...)
		a := c.Start(group(0), r.record(slowToStop))
		time.Sleep(time.Second)
		c.Start(group(0), r.record(idle))
		require.NoError(t, a.Stop())
		time.Sleep(time.Second)
		for _, name := range names {
			calls := r.of(name)
			require.Len(t, calls, 2)
			require.WithinRange(t, calls[1].began, calls[0].ended, calls[0].ended.Add(300*time.Millisecond))
			require.Zero(t, status(t, c, name).GetFailures())
		}
	})
}

func TestStoppingWorkerDeclinesNewShards(t *testing.T) {
	inCluster(t, func(t *testing.T, c *shardstest.Cluster) {
		c.CreateGroup("g", "9")
		a := c.Start(group(0), slowToStop)
		c.Owner("g", "9")
		go func() { assert.NoError(t, a.Stop()) }()
		time.Sleep(time.Second)
		_, err := c.Client().ChangeShards(t.Context(), &weirv1.ChangeShardsRequest{Group: "g", Add: []string{"new"}})
		require.NoError(t, err)
		time.Sleep(500 * time.Millisecond)
		b := c.Start(group(0), idle)
		time.Sleep(time.Second)
		require.Equal(t, b.Node(), status(t, c, "new").GetNode())
		require.Zero(t, status(t, c, "new").GetFailures())
	})
}

func TestLoadReachesTheLeader(t *testing.T) {
	inCluster(t, func(t *testing.T, c *shardstest.Cluster) {
		c.Start(group(300), func(ctx context.Context, s *shards.Shard) error { // more than one heartbeat carries
			for _, n := range []int{5, -1, 7} {
				s.AddLoad(n)
				time.Sleep(time.Second)
			}
			return idle(ctx, s)
		})
		time.Sleep(5 * time.Second)
		require.EqualValues(t, 12, progress(t, c, "0").GetRows())
		require.EqualValues(t, 12, progress(t, c, "299").GetRows())
	})
}

func TestRacingWorkersCreateOneGroup(t *testing.T) {
	inCluster(t, func(t *testing.T, c *shardstest.Cluster) {
		results := map[uint32][]<-chan error{}
		for i := range 8 {
			count := 2 + i%2
			results[uint32(count)] = append(results[uint32(count)], background(t, c.Config(group(count)), idle))
		}
		time.Sleep(2 * time.Second)
		g, err := c.Client().Group(t.Context(), "g", nil)
		require.NoError(t, err)
		require.EqualValues(t, 4, g.GetWorkers(), "the default names differ within a process")
		require.Equal(t, g.GetCount(), g.GetRunning())
		for _, loser := range results[5-g.GetCount()] {
			require.ErrorIs(t, <-loser, shards.ErrCountMismatch)
		}

		// A registration ends the concern, and the winners may have registered after the last loser was rejected.
		require.ErrorIs(t, <-background(t, c.Config(group(4)), idle), shards.ErrCountMismatch)
		g, err = c.Client().Group(t.Context(), "g", nil)
		require.NoError(t, err)
		require.Contains(t, g.String(), "SHARD_COUNT_MISMATCH")
	})
}

func TestWorkerRejectsAGroupThatReturnsWithAnotherCount(t *testing.T) {
	inCluster(t, func(t *testing.T, c *shardstest.Cluster) {
		var r recorder
		result := background(t, c.Config(group(1)), r.record(idle))
		c.Owner("g", "0")
		removeGroup(t, c)
		c.CreateGroup("g", "acme")
		require.ErrorIs(t, <-result, shards.ErrCountMismatch)
		require.Empty(t, r.of("acme"))
	})
}

func TestWorkerOutlastsAnOutageButRejectsAnotherCluster(t *testing.T) {
	inCluster(t, func(t *testing.T, c *shardstest.Cluster) {
		other, config := shardstest.New(t), c.Config(group(1))
		connect := switchable(&config)
		connect(nil)
		result := background(t, config, idle)
		time.Sleep(30 * time.Second)
		connect(c)
		c.Owner("g", "0")
		connect(other)
		time.Sleep(15 * time.Second)
		require.Len(t, result, 1)
		require.ErrorContains(t, <-result, "WRONG_CLUSTER")
	})
}

func TestNameOfALiveWorkerIsAnError(t *testing.T) {
	inCluster(t, func(t *testing.T, c *shardstest.Cluster) {
		config := shards.Config{Group: "g", Name: "same"}
		c.Start(config, idle)
		require.ErrorContains(t, shards.Run(t.Context(), c.Config(config), idle), "NODE_LIVE")
	})
}

func TestRejectionSaysWhetherTheNamesHolderIsSilent(t *testing.T) {
	inCluster(t, func(t *testing.T, c *shardstest.Cluster) {
		config := c.Config(shards.Config{Group: "g", Name: "same", Lease: 10 * time.Second})
		connect := switchable(&config)
		background(t, config, idle)
		silent := func() uint64 {
			time.Sleep(3 * time.Second)
			_, err := c.Client().NodeDialer().Register(t.Context(),
				session.Registration{Node: "g/same", Group: "g", LeaseMS: 2000, ClockClass: 1, Protocol: session.Protocol})
			rejection, ok := errors.AsType[*client.Error](err)
			require.True(t, ok)
			require.Equal(t, "NODE_LIVE", rejection.Reason)
			return rejection.Number("holder_silent")
		}
		require.Zero(t, silent())
		connect(nil)
		require.EqualValues(t, 1, silent())
	})
}

func TestRemovedGroupStaysRemovedWhileItsWorkersRun(t *testing.T) {
	inCluster(t, func(t *testing.T, c *shardstest.Cluster) {
		var ownerLog, standbyLog logBuffer
		owner := c.Start(shards.Config{Group: "g", Count: 1, Logger: ownerLog.logger()}, idle)
		c.Owner("g", "0")
		c.Start(shards.Config{Group: "g", Count: 1, Logger: standbyLog.logger()}, idle)
		removeGroup(t, c)
		time.Sleep(time.Second)
		require.Equal(t, 1, ownerLog.count("the group has been removed"))

		owner.CutLease()
		owner.Reconnect()
		time.Sleep(2 * time.Minute)
		_, err := c.Client().Group(t.Context(), "g", nil)
		require.Equal(t, "UNKNOWN_GROUP", client.Reason(err))
		require.Equal(t, 1, ownerLog.count("the group has been removed"))
		require.Equal(t, 1, standbyLog.count("the group has been removed"))

		_, err = c.Client().CreateGroup(t.Context(), &weirv1.CreateGroupRequest{Name: "g", Count: 1})
		require.NoError(t, err)
		require.NotNil(t, c.Owner("g", "0"))
	})
}
