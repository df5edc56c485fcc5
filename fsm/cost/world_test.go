package cost

import (
	"fmt"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/fsm"
)

// world is a state at the highest feature level, with the live nodes n1 and n2.
type world struct {
	tb    testing.TB
	state *fsm.State
	n1    fsm.Incarnation
}

func newWorld(tb testing.TB) *world {
	w := &world{tb: tb, state: fsm.New()}
	w.apply(&fsm.BeginTerm{Server: "s1"})
	w.apply(&fsm.BeginGeneration{Generation: 1, Cluster: "c", Why: fsm.GenerationBootstrap})
	w.apply(&fsm.AnnounceServer{Server: "s1", HighestLevel: fsm.HighestLevel})
	w.apply(&fsm.SetFeatureLevel{Level: fsm.HighestLevel})
	w.n1 = w.apply(registration("n1")).Facts.Incarnation
	w.apply(registration("n2"))
	return w
}

func registration(node string) *fsm.RegisterNode {
	return &fsm.RegisterNode{Node: fsm.NodeName(node), LeaseMS: 2000, ClockClass: 1, Protocol: 1, BootID: "b", LockInode: 1}
}

// apply requires that the command is accepted and that each of its reports counts, so that no workload is cheap by mistake.
func (w *world) apply(command fsm.Command) fsm.Verdict {
	v := w.state.Apply(fsm.Entry{Index: w.state.Meta().Index + 1, Term: 1, Proposals: []fsm.Proposal{{Term: 1, Command: command}}})[0]
	if !v.OK() {
		require.FailNow(w.tb, v.Sentence(), "%s", command.Kind())
	}
	if i := slices.IndexFunc(v.Reports, func(r fsm.Reason) bool { return r != fsm.ReportCounted }); i >= 0 {
		require.FailNow(w.tb, v.Reports[i].String(), "report %d of %s", i, command.Kind())
	}
	return v
}

func times[T any](n int, item func(i int) T) []T {
	items := make([]T, n)
	for i := range items {
		items[i] = item(i)
	}
	return items
}

func name(prefix string, i int) string { return fmt.Sprintf("%s%06d", prefix, i) }

func refs(prefix string, n int) []fsm.TableRef {
	return times(n, func(i int) fsm.TableRef { return fsm.TableRef{Schema: "s", Name: name(prefix, i)} })
}

func specs(prefix string, n int) []fsm.TableSpec {
	return times(n, func(i int) fsm.TableSpec { return fsm.TableSpec{Schema: "s", Name: name(prefix, i)} })
}

// patterns returns one pattern for each number below n.
func patterns(format string, n int) fsm.PatternList {
	return fsm.PatternList("").With(times(n, func(i int) string { return fmt.Sprintf(format, i) })...)
}

// creation creates the changefeed f with n tables. Table i has the dispatcher i+1, and the trigger is n+1.
func creation(n int) *fsm.CreateChangefeed {
	return &fsm.CreateChangefeed{Name: "f", Source: "postgres://db/a", Sink: "x:y", SinkFenced: true, Start: fsm.At(10), Tables: specs("t", n)}
}

func (w *world) feed() fsm.Changefeed {
	feed, _ := w.state.Changefeed("f")
	return feed
}

// start creates a changefeed, and orders n1 to start all its dispatchers.
func (w *world) start(create *fsm.CreateChangefeed) {
	w.apply(create)
	for id := range w.state.DispatcherCount() {
		w.apply(&fsm.AdmitOperator{Op: fsm.OpAdd, Dispatcher: fsm.DispatcherID(id + 1), To: "n1"})
	}
}

// run is start, followed by n1's reports.
func (w *world) run(create *fsm.CreateChangefeed) {
	w.start(create)
	w.apply(w.reportAll(fsm.ReportRunning))
}

func (w *world) reportAll(what fsm.ReportKind) *fsm.ReportPlacements {
	command := &fsm.ReportPlacements{Node: "n1", Incarnation: w.n1}
	for _, p := range w.positions() {
		command.Reports = append(command.Reports, fsm.PlacementReport{PlacementPosition: p, What: what})
	}
	return command
}

func (w *world) positions() (all []fsm.PlacementPosition) {
	for row := range w.state.DispatchersOn(w.n1) {
		all = append(all, fsm.PlacementPosition{Dispatcher: row.ID, Epoch: row.Epoch, HasPosition: true, Position: fsm.At(11)})
	}
	return all
}

// paused leaves n tables without placements.
func (w *world) paused(n int) {
	w.apply(creation(n))
	w.apply(&fsm.PauseChangefeed{Name: "f"})
}

func (w *world) pair(id int) fsm.Pair {
	row, _ := w.state.Dispatcher(fsm.DispatcherID(id))
	return fsm.Pair{Dispatcher: row.ID, Epoch: row.Epoch}
}

func (w *world) key(ts int) fsm.BarrierKey {
	feed := w.feed()
	return fsm.BarrierKey{Changefeed: feed.ID, Run: feed.Run, At: fsm.Position{TS: uint64(ts), Stage: fsm.StageDDL}}
}

func (w *world) barrierReports(reports ...fsm.BarrierReport) *fsm.ReportBarrier {
	return &fsm.ReportBarrier{Node: "n1", Incarnation: w.n1, Reports: reports}
}

// waitingAtOne reports that the first n dispatchers are blocked at one barrier.
func (w *world) waitingAtOne(n int, spec fsm.BarrierSpec) *fsm.ReportBarrier {
	pairs := times(n, func(i int) fsm.Pair { return w.pair(i + 1) })
	return w.barrierReports(fsm.BarrierReport{Key: w.key(20), What: fsm.BarrierReportWaiting, Pairs: pairs, Spec: spec, Earlier: fsm.At(10)})
}

// atOwnBarriers has a report for each of n tables, about a barrier that names only that table.
func (w *world) atOwnBarriers(n int, what fsm.BarrierReportKind) *fsm.ReportBarrier {
	return w.barrierReports(times(n, func(i int) fsm.BarrierReport {
		spec := fsm.BarrierSpec{Influence: fsm.InfluenceTables, Tables: []fsm.TableRef{{Schema: "s", Name: name("t", i)}}}
		return fsm.BarrierReport{Key: w.key(20 + i), What: what, Pairs: []fsm.Pair{w.pair(i + 1)}, Permission: 1, Spec: spec}
	})...)
}

// byTrigger is the trigger's report on the barrier of waitingAtOne.
func (w *world) byTrigger(what fsm.BarrierReportKind) fsm.BarrierReport {
	return fsm.BarrierReport{Key: w.key(20), What: what, Pairs: []fsm.Pair{w.pair(int(w.feed().Trigger))}, Permission: 1}
}

// migration names n tables. It drops half of them, renames the others, and creates n more.
func migration(n int) fsm.BarrierSpec {
	old, renamed := refs("t", n), refs("r", n)
	return fsm.BarrierSpec{
		Influence: fsm.InfluenceTables, Tables: old, Drop: old[n/2:], Add: specs("u", n),
		Rename: times(n/2, func(i int) fsm.TableRename { return fsm.TableRename{From: old[i], To: renamed[i]} }),
	}
}

// withNames is creation with a scope that lists every table by name.
func withNames(n int) *fsm.CreateChangefeed {
	create := creation(n)
	create.Scope.Include = patterns("s.t%06d", n)
	return create
}
