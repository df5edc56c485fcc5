package fsm_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/fsm"
)

// identities is a changefeed at level 5 with the named table y (id 1), and the table p1 (id 2), which the pattern p* selects.
type identities struct {
	*cluster
	lastTS uint64
}

func publicTable(name string) fsm.TableRef { return fsm.TableRef{Schema: "public", Name: name} }

func newIdentities(t *testing.T) *identities {
	c := &identities{cluster: newCluster(t, 1), lastTS: 10}
	c.ok(&fsm.AnnounceServer{Server: "s1", HighestLevel: fsm.Level5})
	c.ok(&fsm.SetFeatureLevel{Level: fsm.Level5})
	c.ok(&fsm.CreateChangefeed{
		Name: "app", Source: "postgres://db/app", Sink: "x:app", SinkFenced: true, Start: fsm.At(10), Scope: fsm.Scope{Include: "public.p*"},
		Tables: []fsm.TableSpec{{Schema: "public", Name: "y"}, {Schema: "public", Name: "p1"}},
	})
	c.ok(c.reconcile(fsm.ReconcileTables{
		Bind: []fsm.TableBinding{{Table: c.table("y").ID, ID: 1}, {Table: c.table("p1").ID, ID: 2}}, Surveyed: true,
	}))
	return c
}

func (c *identities) feed() fsm.Changefeed {
	feed, _ := c.s.Changefeed("app")
	return feed
}

func (c *identities) table(name string) fsm.Table {
	table, _ := c.s.TableNamed(c.feed(), "public", name)
	return table
}

func (c *identities) reconcile(m fsm.ReconcileTables) *fsm.ReconcileTables {
	feed := c.feed()
	m.ID, m.Run, m.AsOf, m.Origin, m.Scope, m.Source = feed.ID, feed.Run, fsm.At(c.lastTS+1), "origin", feed.Scope, feed.Source
	return &m
}

// String lists the tables as NAME=ID, with a star if they are named, and then the outsiders as ID:STANDING.
func (c *identities) String() string {
	var all []string
	for table := range c.s.Tables(c.feed().ID) {
		if !table.Trigger && !table.Dropping {
			all = append(all, fmt.Sprintf("%s=%d%s", table.Name, table.Identity.ID, map[bool]string{true: "*"}[table.Identity.Named]))
		}
	}
	slices.Sort(all)
	for _, o := range c.feed().Catalog.Outsiders.All() {
		all = append(all, fmt.Sprintf("%d:%s", o.ID, []string{"", "left-out", "undecided", "successor", "evicted", "evicted-named"}[o.Standing]))
	}
	return strings.Join(all, " ")
}

// settle runs every dispatcher on n1, and completes all removals.
func (c *identities) settle() {
	for range 3 {
		for row := range c.s.View().Dispatchers() {
			if row.Phase == fsm.Absent && row.Slot == 0 {
				c.do(&fsm.AdmitOperator{Op: fsm.OpAdd, Dispatcher: row.ID, To: "n1"})
			}
		}
		for _, o := range c.orders("n1") {
			c.report("n1", map[bool]fsm.ReportKind{true: fsm.ReportStopped, false: fsm.ReportRunning}[o.Kind == fsm.OrderStop], o.Dispatcher, o.Epoch, 10)
		}
	}
}

// migrate passes a barrier, and returns the moves of its write order. Each trace is "ID FROM TO", in which "-" is no name. A trace that
// ends with "seen" is only observed.
func (c *identities) migrate(traces ...string) (moves []string) {
	c.t.Helper()
	c.settle()
	spec := fsm.BarrierSpec{Influence: fsm.InfluenceTables, Trigger: true}
	place := func(name string) uint32 {
		if name != "-" && !slices.Contains(spec.Tables, publicTable(name)) {
			spec.Tables = append(spec.Tables, publicTable(name))
		}
		return uint32(slices.Index(spec.Tables, publicTable(name)) + 1)
	}
	for _, text := range traces {
		f := strings.Fields(text)
		spec.Traces = append(spec.Traces, fsm.TableTrace{ID: fsm.SourceID(f[0][0] - '0'), From: place(f[1]), To: place(f[2]), Observed: len(f) > 3})
	}
	feed := c.feed()
	var waiting []fsm.Pair
	for row := range c.s.Dispatchers() {
		table, _ := c.s.Table(row.Table)
		if table.Changefeed == feed.ID && (table.Trigger || slices.Contains(spec.Tables, publicTable(table.Name))) {
			waiting = append(waiting, fsm.Pair{Dispatcher: row.ID, Epoch: row.Epoch})
		}
	}
	c.lastTS += 10
	key := fsm.BarrierKey{Changefeed: feed.ID, Run: feed.Run, At: fsm.Position{TS: c.lastTS, Stage: fsm.StageDDL}}
	send := func(r fsm.BarrierReport) {
		r.Key = key
		c.ok(&fsm.ReportBarrier{Node: "n1", Incarnation: c.inc("n1"), Reports: []fsm.BarrierReport{r}})
	}
	send(fsm.BarrierReport{What: fsm.BarrierReportWaiting, Pairs: waiting, Spec: spec, Earlier: feed.Chain.Max(fsm.At(10))})
	c.restart() // the traces must survive a snapshot
	orders := slices.Collect(c.s.BarrierOrders(c.inc("n1")))
	require.Len(c.t, orders, 1)
	require.True(c.t, orders[0].Traced)
	send(fsm.BarrierReport{What: fsm.BarrierReportWritten, Pairs: orders[0].Pairs, Permission: orders[0].Permission})
	send(fsm.BarrierReport{What: fsm.BarrierReportPassed, Pairs: waiting})
	for _, m := range orders[0].Moves {
		moves = append(moves, m.From.Name+">"+m.To.Name)
	}
	return moves
}

func TestTracesDecideWhichTablesAChangefeedHas(t *testing.T) {
	for name, test := range map[string]struct {
		barriers [][]string
		// moves are those of the last barrier.
		moves, want string
	}{
		"a table takes the name that an unselected one vacates": {[][]string{{"9 x z", "1 y x"}}, "y>x", "p1=2 x=1*"},
		"an unselected table takes a named table's name":        {[][]string{{"1 y old", "9 x y"}}, "y>old", "old=1* p1=2 9:successor"},
		"it does so in a later transaction":                     {[][]string{{"1 y old"}, {"9 x y"}}, "", "old=1* p1=2 9:successor"},
		"it gives the name up again":                            {[][]string{{"1 y old", "9 x y"}, {"9 y x"}}, "", "old=1* p1=2"},
		"a named table passes through a pattern":                {[][]string{{"1 y p2"}, {"1 p2 z"}}, "p2>z", "p1=2 z=1*"},
		"a table leaves its pattern":                            {[][]string{{"2 p1 z"}}, "p1>", "y=1*"},
		"a table enters a pattern":                              {[][]string{{"9 x p2"}}, ">p2", "p1=2 p2=9 y=1*"},
		"two tables are swapped":                                {[][]string{{"1 y p1", "2 p1 y"}}, "y>p1 p1>y", "p1=1* y=2"},
		"a named table is dropped and created":                  {[][]string{{"1 y -", "9 - y"}}, "y> >y", "p1=2 y=9*"},
		"a table is created outside the patterns":               {[][]string{{"9 - z"}}, "", "p1=2 y=1*"},
		"a missed table has taken a name without a barrier":     {[][]string{{"2 p1 p2", "9 p1 p1"}}, "p1>p2 >p1", "p1=9 p2=2 y=1*"},
		"a request cannot put another table under a name":       {[][]string{{"9 y y seen"}}, "", "p1=2 y=1*"},
		"a request cannot rename a table":                       {[][]string{{"1 z z seen", "0 y y seen"}}, "", "p1=2 y=1*"},
	} {
		t.Run(name, func(t *testing.T) {
			c := newIdentities(t)
			var moves []string
			for _, traces := range test.barriers {
				moves = c.migrate(traces...)
			}
			require.Equal(t, test.want, c.String())
			if name != "a request cannot rename a table" { // that one skips y until a reconciliation has found it
				require.Equal(t, test.moves, strings.Join(moves, " "))
			}
		})
	}
}

func TestADisplacedTableFollowsARequest(t *testing.T) {
	c := newIdentities(t)
	c.ok(c.reconcile(fsm.ReconcileTables{Displace: []fsm.TableID{c.table("y").ID, c.table("p1").ID}}))
	require.Equal(t, []string{"y>z", "p1>"}, c.migrate("0 y y seen", "1 z z seen", "0 p1 p1 seen"))
	require.Equal(t, "z=1* 2:evicted", c.String())

	c.settle()
	c.ok(c.reconcile(fsm.ReconcileTables{Join: []fsm.TableMove{{ID: 2, To: publicTable("outside")}}}))
	require.Equal(t, "z=1* 2:evicted", c.String())
	c.ok(c.reconcile(fsm.ReconcileTables{Join: []fsm.TableMove{{ID: 2, To: publicTable("p2")}}}))
	require.Equal(t, "p2=2 z=1*", c.String())
}

func TestOnlyASelectedTableJoinsByReconciliation(t *testing.T) {
	c := newIdentities(t)
	c.ok(&fsm.DropTables{Changefeed: "app", Tables: []fsm.TableRef{publicTable("p1")}})
	c.ok(c.reconcile(fsm.ReconcileTables{Join: []fsm.TableMove{
		{ID: 2, To: publicTable("p2")}, {ID: 1, To: publicTable("p3")}, {ID: 8, To: publicTable("outside")}, {ID: 9, To: publicTable("p9")},
	}}))
	require.Equal(t, "p9=9 y=1* 2:left-out", c.String())
	require.Equal(t, fsm.At(11), c.feed().Catalog.RepairedAt)
}

func TestTheUserDecidesOnASuccessor(t *testing.T) {
	c := newIdentities(t)
	c.migrate("1 y old", "9 x y")
	c.settle()
	c.ok(&fsm.DropTables{Changefeed: "app", Tables: []fsm.TableRef{publicTable("y")}})
	require.Equal(t, "old=1* p1=2 9:left-out", c.String())
	require.Equal(t, fsm.UnknownTable, c.do(&fsm.DropTables{Changefeed: "app", Tables: []fsm.TableRef{publicTable("y")}}).Reason)

	c.ok(&fsm.AddTables{Changefeed: "app", Tables: []fsm.TableSpec{{Schema: "public", Name: "y"}}})
	c.ok(c.reconcile(fsm.ReconcileTables{Bind: []fsm.TableBinding{{Table: c.table("y").ID, ID: 9}}}))
	require.Equal(t, "old=1* p1=2 y=9*", c.String())
}

func TestAnOutdatedReconciliationIsRejected(t *testing.T) {
	c := newIdentities(t)
	early := c.reconcile(fsm.ReconcileTables{Join: []fsm.TableMove{{ID: 9, To: publicTable("p9")}}})
	c.migrate("9 p9 -")
	require.Equal(t, fsm.StartTooOld, c.do(early).Reason)

	otherRun := c.reconcile(fsm.ReconcileTables{Forget: true})
	otherRun.Run++
	require.Equal(t, fsm.UnknownChangefeed, c.do(otherRun).Reason)
	require.Equal(t, "p1=2 y=1*", c.String())
}

func TestIdentitiesAndStampsSurviveASnapshotUntilTheyAreForgotten(t *testing.T) {
	c := newIdentities(t)
	stamp := fsm.Stamp{File: 1, ReplicaFile: 2, Spelling: 3, Unlogged: 4, Filled: true}
	c.ok(&fsm.RecordStamps{ID: c.feed().ID, Run: c.feed().Run, Cursor: "cursor", Stamps: []fsm.TableStamp{{Table: c.table("y").ID, Stamp: stamp}}})
	c.migrate("1 y z")
	require.Equal(t, fsm.Identity{ID: 1, Named: true, Stamp: stamp}, c.table("z").Identity)
	require.Equal(t, fsm.Catalog{Origin: "origin", Surveyed: true, Cursor: "cursor"}, c.feed().Catalog)

	c.ok(c.reconcile(fsm.ReconcileTables{Forget: true}))
	require.Equal(t, "p1=0 z=0*", c.String())
	require.Equal(t, fsm.Catalog{Origin: "origin"}, c.feed().Catalog)
}

func TestReconciliationNeedsLevel5(t *testing.T) {
	c, feed, _ := verifiedCluster(t)
	for _, command := range []fsm.Command{&fsm.ReconcileTables{ID: feed().ID, Run: feed().Run}, &fsm.RecordStamps{ID: feed().ID, Run: feed().Run}} {
		require.Equal(t, fsm.FeatureLevel, c.do(command).Reason)
	}
}
