package server_test

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/api/internal/apitest"
	"github.com/weir-project/weir/api/internal/render"
	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/fsm"
)

// drainAllButOne registers nodes with one dispatcher each, and drains all but the last.
func drainAllButOne(tb testing.TB, log *apitest.Log, nodes int) {
	tb.Helper()
	log.Pass(tb, 60_000)
	table := fsm.TableSpec{Schema: "public", Name: "t"}
	for i := range nodes - 1 {
		table.SplitKeys = append(table.SplitKeys, fmt.Sprintf("%05d", i))
	}
	log.MustApply(tb, &fsm.CreateChangefeed{Name: "f", Source: "in:", Sink: "out:", SinkFenced: true, Tables: []fsm.TableSpec{table}})
	for i := range nodes {
		name := fsm.NodeName(fmt.Sprintf("n%05d", i))
		log.MustApply(tb, &fsm.RegisterNode{Node: name, LeaseMS: 2000, ClockClass: fsm.ClockBootRaw, Protocol: 1})
		log.Run(tb, fsm.DispatcherID(i+1), name)
		if i < nodes-1 {
			log.MustApply(tb, &fsm.StartDrain{Node: name})
		}
	}
}

func TestDrainsShareOneSearchForASuccessor(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := apitest.New(t, 1)
		drainAllButOne(t, c.Log, 50)
		asked, blocked := 0, 0
		checker := render.NewDrainChecker(c.Log.View(), func(*fsm.View, fsm.Node, fsm.Changefeed) bool {
			asked++
			return false
		})
		for n := range c.Log.View().Nodes() {
			if checker.Obstacle(n).Summary != "" {
				blocked++
			}
		}
		require.Equal(t, 49, blocked)
		require.Equal(t, 1, asked)
	})
}

// The time per node must not grow with the number of nodes.
func BenchmarkListConcerns(b *testing.B) {
	for _, nodes := range []int{250, 1000, 4000} {
		b.Run(fmt.Sprintf("nodes=%d", nodes), func(b *testing.B) {
			c := apitest.New(b, 1)
			drainAllButOne(b, c.Log, nodes)
			api := weirv1.NewOverviewClient(c.Conn("s1"))
			for b.Loop() {
				_, err := api.ListConcerns(b.Context(), &weirv1.ListConcernsRequest{})
				require.NoError(b, err)
			}
			b.ReportMetric(float64(b.Elapsed().Nanoseconds())/float64(b.N*nodes), "ns/node")
		})
	}
}

func TestALostNodeStaysAConcernUntilItIsDealtWith(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := apitest.New(t, 1)
		c.Log.Seed(t)
		c.Log.Run(t, 1, "n1")
		n, _ := c.Log.View().Node("n1")
		c.Log.MustApply(t, &fsm.ExpireNode{Node: "n1", Incarnation: n.Incarnation, ExpectTick: n.LastTick})
		for range 10_001 {
			c.Log.MustApply(t, &fsm.Tick{ElapsedMS: 1})
		}
		resp, err := c.Client("s1").Concerns(t.Context(), &weirv1.ListConcernsRequest{})
		require.NoError(t, err)
		require.Len(t, resp.GetConcerns(), 1)
		x := resp.GetConcerns()[0]
		require.Equal(t, "Node n1 is down, and no longer has any work.", x.GetSummary())
		require.Equal(t, weirv1.Severity_SEVERITY_ACTION_REQUIRED, x.GetSeverity())
		require.NotZero(t, x.GetSinceUnixMs())

		c.Log.MustApply(t, &fsm.StartDrain{Node: "n1"})
		resp, err = c.Client("s1").Concerns(t.Context(), &weirv1.ListConcernsRequest{})
		require.NoError(t, err)
		require.Empty(t, resp.GetConcerns())
	})
}

func TestAServerWithoutALeaderSaysWhetherWorkHasStopped(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := apitest.New(t, 3)
		first := func() *weirv1.Concern {
			resp, err := weirv1.NewOverviewClient(c.Conn("s2")).ListConcerns(t.Context(), &weirv1.ListConcernsRequest{
				Read: &weirv1.ReadOptions{Consistency: weirv1.Consistency_CONSISTENCY_STALE},
			})
			require.NoError(t, err)
			return resp.GetConcerns()[0]
		}
		synctest.Sleep(time.Second)
		c.Server("s2").SetContact(false)
		cutOff := first()
		require.Contains(t, cutOff.GetSummary(), "Server s2 is cut off")
		require.NotZero(t, cutOff.GetSinceUnixMs())

		require.NoError(t, c.Stop("s1"))
		require.NoError(t, c.Stop("s3"))
		time.Sleep(time.Minute)
		stopped := first()
		require.Contains(t, stopped.GetSummary(), "work has stopped, except in failsafe mode")
		require.Contains(t, stopped.GetNextStep(), "Start s1 and s3")
		require.Equal(t, cutOff.GetSinceUnixMs(), stopped.GetSinceUnixMs())
	})
}
