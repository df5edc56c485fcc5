package bubble

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/api/client"
	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/testing/cluster"
	"github.com/weir-project/weir/internal/testing/testflag"
)

// change is an operator of a kind, on a table of its own.
type change struct {
	name string
	// absent: the operator is submitted before the scheduler has placed the table.
	absent bool
	spec   func(c *testbed, all []fsm.Dispatcher) *weirv1.OperatorSpec
	// spans of the table that run in the end.
	spans int
}

func changes() []change {
	return []change{
		{"add", true, func(_ *testbed, all []fsm.Dispatcher) *weirv1.OperatorSpec {
			return &weirv1.OperatorSpec{Kind: weirv1.OperatorKind_OPERATOR_KIND_ADD, Dispatcher: uint64(all[0].ID), To: "n2"}
		}, 1},
		{"remove", false, func(_ *testbed, all []fsm.Dispatcher) *weirv1.OperatorSpec {
			return &weirv1.OperatorSpec{Kind: weirv1.OperatorKind_OPERATOR_KIND_REMOVE, Dispatcher: uint64(all[0].ID)}
		}, 0},
		{"move", false, func(c *testbed, all []fsm.Dispatcher) *weirv1.OperatorSpec {
			to := "n1"
			if c.owner(all[0].ID) == to {
				to = "n2"
			}
			return &weirv1.OperatorSpec{Kind: weirv1.OperatorKind_OPERATOR_KIND_MOVE, Dispatcher: uint64(all[0].ID), FromAny: true, To: to}
		}, 1},
		{"split", false, func(_ *testbed, all []fsm.Dispatcher) *weirv1.OperatorSpec {
			return &weirv1.OperatorSpec{Kind: weirv1.OperatorKind_OPERATOR_KIND_SPLIT, Dispatcher: uint64(all[0].ID), SplitKeys: [][]byte{{7}}}
		}, 2},
		{"merge", false, func(_ *testbed, all []fsm.Dispatcher) *weirv1.OperatorSpec {
			return &weirv1.OperatorSpec{Kind: weirv1.OperatorKind_OPERATOR_KIND_MERGE, Sources: []uint64{uint64(all[0].ID), uint64(all[1].ID)}}
		}, 1},
	}
}

// moments lists the points in an operator's progress at which the leader fails.
func moments() []string {
	return []string{
		"before it commits", "when it has committed and no order was sent", "while the node executes the order",
		"when the node has executed the order",
		"when the report is applied",
	}
}

// B18: operators are replicated, not kept in a controller's memory. Whenever the leader fails, each finishes once, with its
// usual result.
func TestField_B18_OperatorsOutliveTheLeader(t *testing.T) {
	inBubble(t, testflag.Seed(), 3, func(c *testbed) { c.world.every, c.world.checks = 100*time.Millisecond, false }, func(c *testbed) {
		c.createFeed("feed")
		for i, change := range changes() {
			for j := range moments() {
				c.outlives(&change, j, fmt.Sprintf("t%d%d", i, j))
			}
		}
		c.AwaitEqualStates()
		o := checkLedger(c.world.effects())
		require.Empty(c.t, o.violations, "seed %d", c.seed)
		t.Logf("B18: %d operators lost their leader on the way; %d handovers; seed %d", len(changes())*len(moments()), o.handovers, c.seed)
	})
}

// outlives fails the leader at a given moment and checks the operator's result.
func (c *testbed) outlives(what *change, moment int, table string) {
	c.t.Helper()
	leader := c.attached()
	if what.absent {
		c.afterPlan(leader)
	}
	spec := &weirv1.TableSpec{Name: table}
	if what.name == "merge" {
		spec.SplitKeys = [][]byte{{7}}
	}
	_, err := c.admin.AddTables(c.t.Context(), &weirv1.AddTablesRequest{Changefeed: "feed", Tables: []*weirv1.TableSpec{spec}})
	require.NoError(c.t, err, c.String())
	if !what.absent {
		c.eventually("the table runs", func() bool { return c.runs(table) == len(spec.GetSplitKeys())+1 })
	}
	op := what.spec(c, c.spansOf(table))
	began, release := len(c.world.startsOf(table)), make(chan struct{})
	if moment == 2 {
		c.world.hang(table, what.spans == 0, release)
	}
	admitted := make(chan *weirv1.Admission, 1)
	submit := func() {
		x, cancel := context.WithTimeout(c.t.Context(), waitLimit)
		defer cancel()
		a, err := c.admin.AdmitOperator(x, op)
		var failure *client.Error
		if err != nil && (!what.absent || !errors.As(err, &failure) || failure.Class != client.Rejected) { // the scheduler may be faster
			c.t.Errorf("%s: the request ended with %v", what.name, err)
		}
		admitted <- a
	}
	var admission *weirv1.Admission
	if moment == 0 {
		c.Net.Partition(leader.ID, c.followers(leader)...)
		go submit()
		time.Sleep(20 * time.Millisecond)
	} else {
		submit()
		admission = <-admitted
		c.reach(leader, what, moment, table, began)
	}
	leader.Crash()
	c.Net.Heal()
	close(release)
	leader.Restart()
	if moment == 0 {
		admission = <-admitted
	}
	where := fmt.Sprintf("%s, leader lost %s, seed %d", what.name, moments()[moment], c.seed)
	c.eventually(where+": the operator has ended, and its table runs as it should", func() bool {
		h := c.Leader()
		if h == nil {
			return false
		}
		row, known := h.View().Operator(fsm.OpID(admission.GetOpId()))
		return (admission == nil || known && row.Result != 0) && c.runs(table) == what.spans && len(c.spansOf(table)) == what.spans
	})
	if admission != nil {
		row, _ := c.Leader().View().Operator(fsm.OpID(admission.GetOpId()))
		require.Equal(c.t, fsm.OpDone, row.Result, where)
	}
}

// reach waits for a moment after the admission.
func (c *testbed) reach(leader *cluster.Server, what *change, moment int, table string, began int) {
	c.t.Helper()
	switch moment {
	case 2:
		c.eventually("the node executes the order", func() bool {
			if what.name == "remove" {
				return c.holds(table, dispatcher.PhaseRunning) == 0
			}
			return len(c.world.startsOf(table)) > began
		})
	case 3:
		c.eventually("the node has executed the order", func() bool {
			return c.holds(table, dispatcher.PhaseRunning) == what.spans && (what.spans == 0 || len(c.world.startsOf(table)) >= began+what.spans)
		})
	case 4:
		c.eventually("the report is applied", func() bool { return leader.View().OperatorCount() == 0 })
	}
}

// spansOf returns a table's dispatchers in key order, from the leader's state.
func (c *testbed) spansOf(table string) (all []fsm.Dispatcher) {
	h := c.Leader()
	if h == nil {
		return nil
	}
	view := h.View()
	feed, _ := view.Changefeed("feed")
	row, _ := view.TableNamed(feed, "", table)
	return slices.Collect(view.DispatchersOfTable(row.ID))
}

// runs counts a table's running dispatchers.
func (c *testbed) runs(table string) (n int) {
	for _, d := range c.spansOf(table) {
		if d.Phase == fsm.Running {
			n++
		}
	}
	return n
}

// holds counts a table's dispatchers in a phase, as seen by the nodes.
func (c *testbed) holds(table string, phase dispatcher.WorkerPhase) (n int) {
	for _, w := range c.alive() {
		for _, d := range w.node.Status().Dispatchers {
			if d.Table.Name == table && d.Phase == phase {
				n++
			}
		}
	}
	return n
}

// B20: the leader fails just after a node starts a new table, before the report arrives. The next leader recovers the
// placement from the log, so the table is not started twice and merged spans stay merged.
func TestField_B20_TheNextLeaderKnowsTheNewestTable(t *testing.T) {
	inBubble(t, testflag.Seed(), 3, nil, func(c *testbed) {
		c.createFeed("feed")
		const merged = "merged"
		_, err := c.admin.AddTables(c.t.Context(), &weirv1.AddTablesRequest{
			Changefeed: "feed", Tables: []*weirv1.TableSpec{{Name: merged, SplitKeys: [][]byte{{7}}}},
		})
		require.NoError(t, err)
		c.eventually("the table runs in two spans", func() bool { return c.runs(merged) == 2 })
		all := c.spansOf(merged)
		_, err = c.admin.AdmitOperator(c.t.Context(), &weirv1.OperatorSpec{
			Kind: weirv1.OperatorKind_OPERATOR_KIND_MERGE, Sources: []uint64{uint64(all[0].ID), uint64(all[1].ID)},
		})
		require.NoError(t, err)
		c.eventually("it runs in one", func() bool { return c.runs(merged) == 1 })
		one := c.spansOf(merged)
		for i := range 4 {
			leader, table, release := c.attached(), fmt.Sprintf("t%d", i), make(chan struct{})
			c.world.hang(table, false, release)
			c.newDispatcher(leader, "feed", table)
			c.eventually("a node has started it", func() bool { return len(c.world.startsOf(table)) > 0 })
			leader.Crash()
			close(release)
			c.eventually("it runs", func() bool { return c.Leader() != nil && c.runs(table) == 1 })
			leader.Restart()
			time.Sleep(c.timing.Lease)
			require.Len(t, c.world.startsOf(table), 1, "it was started once, seed %d", c.seed)
			require.Len(t, c.spansOf(table), 1)
		}
		c.attached()
		require.Equal(t, one[0].ID, c.spansOf(merged)[0].ID)
		require.Len(t, c.spansOf(merged), 1)
		c.AwaitEqualStates()
	})
}

// B27: a Move is cancelled after its destination has started, while the origin is unreachable and the destination is slow to
// stop. In a rollback too, the next owner waits for the report of any node that may still write.
func TestField_B27_ACancelledMoveWaitsForItsDestination(t *testing.T) {
	s := testflag.Seed()
	for i := range testflag.Runs(1) {
		inBubble(t, s+uint64(i), 3, func(c *testbed) { c.world.every, c.world.checks = 10*time.Millisecond, false }, func(c *testbed) {
			c.createFeed("feed")
			leader := c.attached()
			d := c.dispatcherOf(leader, "feed", "first")
			c.eventually("the dispatcher runs", func() bool { return c.owner(d) != "" })
			from := c.named(c.owner(d))
			to := c.alive()[slices.IndexFunc(c.alive(), func(w *worker) bool { return w != from })]
			release := make(chan struct{})
			defer close(release)
			c.world.hang("first", false, release)
			c.Net.Partition(from.host, c.serverIDs()...)
			op, err := c.admin.AdmitOperator(c.t.Context(), &weirv1.OperatorSpec{
				Kind: weirv1.OperatorKind_OPERATOR_KIND_MOVE, Dispatcher: uint64(d), From: from.name, To: to.name,
			})
			require.NoError(t, err)
			c.eventually("the destination has started", func() bool { return len(c.world.startsOf("first")) == 2 })
			const late = time.Second
			for _, id := range c.serverIDs() {
				c.Net.Delay(to.host, id, late)
			}
			_, err = c.admin.CancelOperator(c.t.Context(), op.GetOpId())
			require.NoError(t, err)
			canceled := time.Now()
			c.world.hang("first", false, nil)
			c.eventually("the next owner starts", func() bool { return len(c.world.startsOf("first")) == 3 })
			require.GreaterOrEqual(t, c.world.startsOf("first")[2].at.Sub(canceled), late, "started before the report of %s arrived, seed %d",
				to.name, c.seed)
			c.Net.Heal()
			c.eventually("the dispatcher runs", func() bool { return c.owner(d) != "" })
			time.Sleep(c.timing.Lease)
			c.attached()
			c.AwaitEqualStates()
			require.Empty(t, checkLedger(c.world.effects()).violations, "seed %d", c.seed)
		})
	}
}
