package fsm

import (
	"fmt"
	"math/rand/v2"
	"reflect"
	"runtime"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
)

// bigState has n running dispatchers on 100 nodes.
func bigState(b testing.TB, n int) (*State, *uint64) {
	b.Helper()
	s := New()
	index := new(uint64)
	do := func(c Command) Verdict {
		*index++
		v := s.Apply(Entry{Index: *index, Term: 1, Proposals: []Proposal{{Term: 1, Command: c}}})[0]
		if !v.OK() {
			b.Fatal(v.Sentence())
		}
		return v
	}
	do(&BeginTerm{Server: "s1"})
	do(&BeginGeneration{Generation: 7, Cluster: "c", Why: GenerationBootstrap})
	var incs []Incarnation
	for i := range 100 {
		name := NodeName(fmt.Sprintf("n%03d", i))
		incs = append(incs, do(&RegisterNode{Node: name, LeaseMS: 2000, ClockClass: 1, Protocol: 1}).Facts.Incarnation)
	}
	var keys []string
	for i := range n - 1 {
		keys = append(keys, fmt.Sprintf("key%09d", i))
	}
	do(&CreateChangefeed{Name: "f", Source: "a:b", Sink: "c:d", SinkFenced: true, Tables: []TableSpec{{Name: "t", SplitKeys: keys}}})
	for i := range n {
		node := i % 100
		add := do(&AdmitOperator{Op: OpAdd, Dispatcher: DispatcherID(i + 1), To: NodeName(fmt.Sprintf("n%03d", node))})
		do(&ReportPlacements{Node: NodeName(fmt.Sprintf("n%03d", node)), Incarnation: incs[node], Reports: []PlacementReport{{
			Dispatcher: DispatcherID(i + 1), Epoch: add.Facts.Epoch, What: ReportRunning,
		}}})
	}
	return s, index
}

// Dispatchers are allocated sixteen at a time, so a few more bytes can reach the next size class.
func TestADispatcherStaysSmall(t *testing.T) {
	require.LessOrEqual(t, int(reflect.TypeFor[Dispatcher]().Size()), 136)
}

// mover returns a function that applies the three commands of a whole move of a random dispatcher. It reuses those commands, so that only
// Apply allocates.
func mover(t testing.TB, s *State, index *uint64, dispatchers int) func() {
	var nodes []NodeName
	for n := range s.Nodes() {
		nodes = append(nodes, n.Name)
	}
	rng, proposals := rand.New(rand.NewPCG(1, 2)), []Proposal{{Term: 1}}
	apply := func(c Command) {
		*index++
		proposals[0].Command = c
		if v := s.Apply(Entry{Index: *index, Term: 1, Proposals: proposals})[0]; !v.OK() {
			t.Fatal(v.Sentence())
		}
	}
	move, report := &AdmitOperator{Op: OpMove, FromAny: true}, &ReportPlacements{Reports: make([]PlacementReport, 1)}
	ownerReports := func(what PlacementReport) {
		row, _ := s.Dispatcher(move.Dispatcher)
		owner, _ := s.NodeOf(row.Incarnation)
		what.Dispatcher, what.Epoch = row.ID, row.Epoch
		report.Node, report.Incarnation, report.Reports[0] = owner.Name, owner.Incarnation, what
		apply(report)
	}
	begin := func(id DispatcherID) {
		move.Dispatcher = id
		row, _ := s.Dispatcher(move.Dispatcher)
		owner, _ := s.NodeOf(row.Incarnation)
		move.To = nodes[(slices.Index(nodes, owner.Name)+1)%len(nodes)]
		apply(move)
	}
	begin(1) // this move never ends, so that the indexes of operators are not emptied and built again each time
	return func() {
		begin(DispatcherID(rng.IntN(dispatchers-1) + 2))
		ownerReports(PlacementReport{What: ReportStopped})
		ownerReports(PlacementReport{What: ReportRunning})
	}
}

func TestACommandAllocatesAtMostTwiceWhateverTheSizeOfTheState(t *testing.T) {
	const commandsPerMove = 3
	for _, dispatchers := range []int{1_000, 20_000} {
		s, index := bigState(t, dispatchers)
		require.LessOrEqual(t, testing.AllocsPerRun(2_000, mover(t, s, index, dispatchers))/commandsPerMove, 2.0, "%d dispatchers", dispatchers)
	}
}

// BenchmarkMove measures a whole move.
func BenchmarkMove(b *testing.B) {
	for _, n := range []int{1_000, 100_000} {
		b.Run(fmt.Sprint(n), func(b *testing.B) {
			var before, after runtime.MemStats
			runtime.GC()
			runtime.ReadMemStats(&before)
			s, index := bigState(b, n)
			runtime.GC()
			runtime.ReadMemStats(&after)
			move := mover(b, s, index, n)
			b.ReportAllocs()
			for b.Loop() {
				move()
			}
			b.ReportMetric(float64(after.HeapAlloc-before.HeapAlloc)/float64(n), "heapB/dispatcher")
		})
	}
}

// BenchmarkView measures the cost of a view.
func BenchmarkView(b *testing.B) {
	s, _ := bigState(b, 100_000)
	b.ReportAllocs()
	for b.Loop() {
		_ = s.View()
	}
}

// BenchmarkRemoveMany applies the batches of `make bench ONLY=speed`, with a view after each entry.
func BenchmarkRemoveMany(b *testing.B) {
	const chunk, chunksPerEntry, entries = 256, 4, 200
	for b.Loop() {
		b.StopTimer()
		s, next := New(), DispatcherID(0)
		apply := func(commands ...Command) {
			e := Entry{Index: s.meta.Index + 1, Term: 1}
			for i, c := range commands {
				e.Proposals = append(e.Proposals, Proposal{Term: 1, Request: RequestID(fmt.Sprint(e.Index, i)), Command: c})
			}
			for _, v := range s.Apply(e) {
				require.True(b, v.OK(), v.Reason)
			}
			s.View()
		}
		apply(&BeginTerm{Server: "s"}, &BeginGeneration{Generation: 1, Cluster: "c", Why: GenerationBootstrap},
			&CreateChangefeed{Name: "f", Source: "a:", Sink: "b:", SinkFenced: true})
		for t := range entries {
			table := TableSpec{Schema: "public", Name: fmt.Sprint("t", t)}
			for k := range chunk*chunksPerEntry - 1 {
				table.SplitKeys = append(table.SplitKeys, fmt.Sprintf("%016d", k))
			}
			apply(&AddTables{Changefeed: "f", Tables: []TableSpec{table}})
		}
		next++ // the trigger
		b.StartTimer()
		for range entries {
			commands := make([]Command, chunksPerEntry)
			for i := range commands {
				items := make([]AdmitOperator, chunk)
				for j := range items {
					next++
					items[j] = AdmitOperator{Op: OpRemove, Dispatcher: next}
				}
				commands[i] = &AdmitMany{Items: items}
			}
			apply(commands...)
		}
		require.Equal(b, 1, s.DispatcherCount())
	}
	b.ReportMetric(float64(b.Elapsed().Nanoseconds())/float64(b.N*chunk*chunksPerEntry*entries), "ns/operator")
}
