package apitest

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/testing/memlog"
)

// Log is the log that all servers of a Cluster share, with helpers that prepare and inspect its state.
type Log struct {
	*memlog.Log

	ids []fsm.ServerID
}

func (l *Log) begin(tb testing.TB, ids []fsm.ServerID, level uint32) {
	tb.Helper()
	l.ids = ids
	l.BeginTerm(ids[0])
	l.MustApply(tb, &fsm.BeginGeneration{Generation: 7, Cluster: ClusterID, Why: fsm.GenerationBootstrap})
	for _, id := range ids {
		l.MustApply(tb, &fsm.AnnounceServer{Server: id, Address: Address(id), HighestLevel: level})
	}
	l.MustApply(tb, &fsm.SetFeatureLevel{Level: level})
}

// MustApply applies a command that must be accepted.
func (l *Log) MustApply(tb testing.TB, command fsm.Command) fsm.Verdict {
	tb.Helper()
	v := l.Do(command)
	require.True(tb, v.OK(), "%T: %s", command, v.Sentence())
	return v
}

// Pass advances state-machine time, in ticks of at most a second.
func (l *Log) Pass(tb testing.TB, ms uint64) {
	tb.Helper()
	l.MustApply(tb, &fsm.Tick{})
	for ; ms > 0; ms -= min(ms, fsm.MaxTickMS) {
		l.MustApply(tb, &fsm.Tick{ElapsedMS: uint32(min(ms, fsm.MaxTickMS))})
	}
}

// Times returns the number of proposals in the log with the given request id.
func (l *Log) Times(id fsm.RequestID) int {
	times := 0
	for _, entry := range l.Entries() {
		for _, p := range entry.Proposals {
			if p.Request == id {
				times++
			}
		}
	}
	return times
}

// World is the part of the state that a rejected request must not change.
type World struct {
	Dispatchers []fsm.Dispatcher
	Operators   []fsm.Operator
	Finished    []fsm.Operator
	Nodes       []fsm.Node
	Changefeeds []fsm.Changefeed
	Tables      []fsm.Table
	Servers     []fsm.Server
	Issued      [5]uint64
}

// World returns a copy of that part of the current state.
func (l *Log) World() World {
	v := l.View()
	m := v.Meta()
	w := World{Issued: [5]uint64{
		uint64(m.LastEpoch), uint64(m.LastIncarnation), uint64(m.LastDispatcher), uint64(m.LastChangefeed), uint64(m.LastTable),
	}}
	for d := range v.Dispatchers() {
		w.Dispatchers = append(w.Dispatchers, d)
	}
	for o := range v.Operators() {
		w.Operators = append(w.Operators, o)
	}
	for o := range v.FinishedOperators() {
		w.Finished = append(w.Finished, o)
	}
	for n := range v.Nodes() {
		w.Nodes = append(w.Nodes, n)
	}
	for f := range v.Changefeeds() {
		w.Changefeeds = append(w.Changefeeds, f)
		for t := range v.Tables(f.ID) {
			w.Tables = append(w.Tables, t)
		}
	}
	for s := range v.Servers() {
		w.Servers = append(w.Servers, s)
	}
	return w
}

// Seed makes a changefeed "feed" with the tables t (four spans) and u (one), and the live nodes n1, n2 and n3.
func (l *Log) Seed(tb testing.TB) {
	tb.Helper()
	l.MustApply(tb, &fsm.CreateChangefeed{
		Name: "feed", Source: "wal2json:x", Sink: "sqlite:y", SinkFenced: true,
		Tables: []fsm.TableSpec{{Name: "t", SplitKeys: []string{"b", "c", "d"}}, {Name: "u"}},
	})
	for _, name := range []fsm.NodeName{"n1", "n2", "n3"} {
		l.MustApply(tb, &fsm.RegisterNode{Node: name, LeaseMS: 2000, ClockClass: 1, Protocol: 1})
	}
}

// Run takes a dispatcher to Running on the node.
func (l *Log) Run(tb testing.TB, id fsm.DispatcherID, node fsm.NodeName) {
	tb.Helper()
	l.MustApply(tb, &fsm.AdmitOperator{Op: fsm.OpAdd, Dispatcher: id, To: node})
	l.Report(tb, id, fsm.ReportRunning)
}

// Report applies a report for the dispatcher's current placement.
func (l *Log) Report(tb testing.TB, id fsm.DispatcherID, what fsm.ReportKind) {
	tb.Helper()
	v := l.View()
	d, ok := v.Dispatcher(id)
	require.True(tb, ok)
	n, ok := v.NodeOf(d.Incarnation)
	require.True(tb, ok)
	l.MustApply(tb, &fsm.ReportPlacements{Node: n.Name, Incarnation: n.Incarnation, Reports: []fsm.PlacementReport{
		{Dispatcher: id, Epoch: d.Epoch, What: what},
	}})
}
