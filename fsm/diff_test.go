package fsm

import (
	"iter"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
)

// The sizes make both the tree and the trie grow and shrink by several levels.
func TestDiffEqualsAFullComparison(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	s, rows := New(), map[uint64]uint64{}
	for _, round := range []struct{ writes, keys, dropPercent int }{
		{1, 5, 0}, {0, 5, 0}, {20, 40, 20}, {3000, 3000, 0}, {1, 3000, 0}, {30, 3000, 50}, {2, 1 << 20, 0}, {12000, 3000, 100}, {50, 50, 10},
	} {
		before, old := s.View(), maps.Clone(rows)
		for range round.writes {
			key, value := 1+r.Uint64N(uint64(round.keys)), 1+r.Uint64N(3) // some writes change nothing
			if r.IntN(100) < round.dropPercent {
				delete(rows, key)
				s.dispatchers.drop(&s.hash, DispatcherID(key))
				s.operators.drop(&s.hash, OpID(key))
				continue
			}
			rows[key] = value
			s.dispatchers.put(&s.hash, Dispatcher{ID: DispatcherID(key), PhaseAt: value})
			s.operators.put(&s.hash, Operator{ID: OpID(key), Sources: []DispatcherID{DispatcherID(value)}})
		}
		union := maps.Clone(old)
		maps.Copy(union, rows)
		var want, dispatchers, operators [][3]uint64
		for _, key := range slices.Sorted(maps.Keys(union)) {
			if old[key] != rows[key] {
				want = append(want, [3]uint64{key, old[key], rows[key]})
			}
		}
		diff := Diff{Before: before, After: s.View()}
		for d := range diff.Dispatchers() {
			dispatchers = append(dispatchers, [3]uint64{uint64(max(d.Before.ID, d.After.ID)), d.Before.PhaseAt, d.After.PhaseAt})
		}
		for d := range diff.Operators() {
			row := [3]uint64{uint64(max(d.Before.ID, d.After.ID))}
			if d.Existed {
				row[1] = uint64(d.Before.Sources[0])
			}
			if d.Exists {
				row[2] = uint64(d.After.Sources[0])
			}
			operators = append(operators, row)
		}
		require.Equal(t, want, dispatchers, "%+v", round)
		require.Equal(t, want, operators, "%+v", round)
	}
}

func TestDiffComparesEachKindOfRowWithItsOwn(t *testing.T) {
	s := New()
	for changed, write := range []func(){
		func() { s.servers.put(&s.hash, Server{ID: "s"}) },
		func() { s.nodes.put(&s.hash, Node{Name: "n"}) },
		func() { s.changefeeds.put(&s.hash, Changefeed{ID: 1}) },
		func() { s.operators.put(&s.hash, Operator{ID: 1}) },
		func() { s.finishedOps.put(&s.hash, Operator{ID: 1}) },
		func() { s.barriers.put(&s.hash, Barrier{}) },
		func() { s.endedBarriers.put(&s.hash, Barrier{}) },
	} {
		before := s.View()
		write()
		d, want := Diff{Before: before, After: s.View()}, make([]bool, 7)
		want[changed] = true
		require.Equal(t, want, []bool{
			adds(d.Servers()), adds(d.Nodes()), adds(d.Changefeeds()), adds(d.Operators()), adds(d.FinishedOperators()),
			adds(d.Barriers()), adds(d.BarrierRecords()),
		})
	}
}

func adds[R any](deltas iter.Seq[Delta[R]]) bool {
	for d := range deltas {
		return d.Exists && !d.Existed
	}
	return false
}
