package shards_test

import (
	"context"
	"errors"
	"math"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/fence/clock"
	"github.com/weir-project/weir/shards"
	"github.com/weir-project/weir/shards/shardstest"
)

type lags = map[string]time.Duration

// meter is a function for the lag that a test can replace while the worker runs.
type meter struct {
	behavior atomic.Pointer[func(context.Context) (lags, error)]
	calls    atomic.Int64
}

func (m *meter) set(behavior func(context.Context) (lags, error)) { m.behavior.Store(&behavior) }

func (m *meter) returns(result lags) {
	m.set(func(context.Context) (lags, error) { return result, nil })
}

func (m *meter) config(count int) shards.Config {
	measure := func(ctx context.Context, _ []shards.Assignment) (lags, error) {
		m.calls.Add(1)
		return (*m.behavior.Load())(ctx)
	}
	return shards.Config{Group: "g", Count: count, Lag: shards.Lag{Measure: measure, Limit: time.Minute}}
}

func groupAfter(t *testing.T, c *shardstest.Cluster, d time.Duration) *weirv1.Group {
	t.Helper()
	time.Sleep(d)
	g, err := c.Client().Group(t.Context(), "g", nil)
	require.NoError(t, err)
	return g
}

func TestLagBeyondItsLimitIsAStallThatStopsNothing(t *testing.T) {
	inCluster(t, func(t *testing.T, c *shardstest.Cluster) {
		var m meter
		var r recorder
		m.returns(lags{"1": time.Minute, "2": -time.Second, "of another worker": time.Hour})
		c.Start(m.config(3), r.record(idle))
		g := groupAfter(t, c, 3*time.Second)
		require.Equal(t, "ok", g.GetHealth())
		require.Equal(t, []any{"1", uint64(60_000), uint64(60_000)}, []any{g.GetLag().GetShard(), g.GetLag().GetLagMs(), g.GetLag().GetLimitMs()})
		require.Equal(t, new(uint64(0)), status(t, c, "0").LagMs, "a shard that is missing from the result has no work")
		require.Equal(t, new(uint64(0)), status(t, c, "2").LagMs)

		m.returns(lags{"1": 61 * time.Second})
		g = groupAfter(t, c, 11*time.Second)
		require.Equal(t, "degraded", g.GetHealth())
		require.Equal(t, "SHARD_LAGGING", status(t, c, "1").GetReason())
		require.Equal(t, weirv1.Severity_SEVERITY_WARNING, g.GetConcerns()[0].GetSeverity())

		m.returns(nil)
		g = groupAfter(t, c, 11*time.Second)
		require.Equal(t, "ok", g.GetHealth())
		require.Zero(t, g.GetLag().GetLagMs())
		require.Len(t, r.of("1"), 1)
	})
}

func TestOneCallMeasuresAllShardsAtEachInterval(t *testing.T) {
	inCluster(t, func(t *testing.T, c *shardstest.Cluster) {
		var m meter
		m.returns(nil)
		c.Start(m.config(50), idle)
		time.Sleep(15 * time.Second)
		m.calls.Store(0)
		time.Sleep(100 * time.Second)
		require.EqualValues(t, 10, m.calls.Load())
	})
}

func TestAMoveKeepsALagAndItsSeverity(t *testing.T) {
	inCluster(t, func(t *testing.T, c *shardstest.Cluster) {
		var m meter
		m.returns(nil)
		first := c.Start(m.config(1), idle)
		c.Owner("g", "0")
		c.Start(m.config(1), idle)
		time.Sleep(5 * time.Minute)
		m.returns(lags{"0": 3 * time.Minute})
		require.NoError(t, first.Stop())
		g := groupAfter(t, c, 2*time.Second)
		require.Equal(t, "stalled", g.GetHealth())
		require.Equal(t, weirv1.Severity_SEVERITY_ACTION_REQUIRED, g.GetConcerns()[0].GetSeverity())
	})
}

func TestAMoveOfAShardThatKeepsUpLeavesHealthAndTheLagInSight(t *testing.T) {
	inCluster(t, func(t *testing.T, c *shardstest.Cluster) {
		var quick, hung meter
		quick.returns(lags{"0": time.Second})
		hung.set(func(ctx context.Context) (lags, error) {
			<-ctx.Done()
			return nil, ctx.Err()
		})
		c.Start(quick.config(1), idle)
		require.Equal(t, "ok", groupAfter(t, c, 3*time.Second).GetHealth())
		for _, next := range []*shardstest.Worker{c.Start(hung.config(1), idle), c.Start(hung.config(1), idle)} {
			c.Move("0", next)
			g := groupAfter(t, c, time.Second)
			require.Equal(t, "ok", g.GetHealth())
			require.EqualValues(t, 1000, g.GetLag().GetLagMs())
		}
		require.Equal(t, "unknown", groupAfter(t, c, 15*time.Second).GetHealth())
	})
}

func TestHealthIsUnknownUntilANewOwnerHasMeasuredTheLag(t *testing.T) {
	inCluster(t, func(t *testing.T, c *shardstest.Cluster) {
		var m meter
		m.set(func(ctx context.Context) (lags, error) {
			_ = clock.Sleep(ctx, clock.SystemTimers{}, 3*time.Second)
			return lags{"1": math.MaxInt64}, nil
		})
		c.Start(m.config(2), idle)
		c.Owner("g", "1")
		successor := c.Start(m.config(2), idle)
		require.Equal(t, "degraded", groupAfter(t, c, 10*time.Second).GetHealth())
		require.NotContains(t, status(t, c, "1").GetDetail(), "-", "the lag has overflowed")
		c.Move("1", successor)
		g := groupAfter(t, c, 2*time.Second)
		require.Equal(t, "unknown", g.GetHealth())
		require.Nil(t, g.GetLag(), "the lag of the other shard is not that of the group")
		require.Equal(t, "degraded", groupAfter(t, c, 3*time.Second).GetHealth())
	})
}

func TestAFunctionForTheLagThatKeepsFailingOrHangsIsAStall(t *testing.T) {
	for cause, behavior := range map[string]func(context.Context) (lags, error){
		"no such table": func(context.Context) (lags, error) { return nil, errors.New("no such table") },
		"panic: a bug":  func(context.Context) (lags, error) { panic("a bug") },
		"has not returned within 1m": func(ctx context.Context) (lags, error) {
			<-ctx.Done()
			return nil, nil
		},
	} {
		inCluster(t, func(t *testing.T, c *shardstest.Cluster) {
			var m meter
			m.returns(lags{"0": time.Second})
			c.Start(m.config(1), idle)
			time.Sleep(3 * time.Second)
			m.set(behavior)
			g := groupAfter(t, c, 55*time.Second)
			require.Equal(t, "ok", g.GetHealth(), cause)
			require.EqualValues(t, 1000, g.GetLag().GetLagMs(), cause)

			g = groupAfter(t, c, 20*time.Second)
			require.Equal(t, "SHARD_LAG_UNKNOWN", status(t, c, "0").GetReason(), cause)
			require.Contains(t, status(t, c, "0").GetDetail(), cause)
			require.Nil(t, g.GetLag(), "an old result must not pass for the current lag")

			m.returns(nil)
			require.Equal(t, "ok", groupAfter(t, c, 20*time.Second).GetHealth(), cause)
		})
	}
}

func TestHealthNamesWhatWatchesAllShards(t *testing.T) {
	inCluster(t, func(t *testing.T, c *shardstest.Cluster) {
		var m meter
		m.returns(nil)
		watched := m.config(2)
		watched.ProgressDeadline = time.Hour
		c.Start(watched, idle)
		c.Owner("g", "1")
		plain := c.Start(group(2), idle)
		g := groupAfter(t, c, 3*time.Second)
		require.Equal(t, []string{"lease", "progress_deadline", "lag"}, g.GetWatchedBy(), "a standby does not count")
		require.Empty(t, g.GetUnwatched())

		c.Move("1", plain)
		g = groupAfter(t, c, 3*time.Second)
		require.Equal(t, []string{"lease"}, g.GetWatchedBy())
		require.Contains(t, g.GetUnwatched(), "Nothing would notice")
		require.Equal(t, "ok", g.GetHealth())
	})
}

func TestALagNeedsAFunctionAndALimit(t *testing.T) {
	measure := new(meter).config(1).Lag.Measure
	for _, lag := range []shards.Lag{{Measure: measure}, {Limit: time.Minute}, {Measure: measure, Limit: time.Second, Interval: time.Minute}} {
		require.ErrorContains(t, shards.Config{Group: "g", Lag: lag}.Validate(), "lag")
	}
}
