package fsm

import (
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestAPatternSetAgreesWithTryingEveryPattern(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	text := func(parts ...string) (s string) {
		for range r.IntN(5) {
			s += parts[r.IntN(len(parts))]
		}
		return s
	}
	outcomes := map[bool]int{}
	for range 500 {
		var set patternSet
		for range r.IntN(6) {
			set.patterns = append(set.patterns, text("a", "b", ".", "*", "public."))
		}
		for range 40 {
			ref := TableRef{Schema: []string{"public", text("a", "b")}[r.IntN(2)], Name: text("a", "b", ".")}
			want := slices.ContainsFunc(set.patterns, ref.Matches)
			require.Equal(t, want, set.matches(ref), "%q in %q", ref, set.patterns)
			outcomes[want]++
		}
	}
	require.Greater(t, min(outcomes[true], outcomes[false]), 1000)
}

// The tallies and their invariant use the same indexes, so this test compares the indexes with the rule itself.
func TestBarrierIndexesAgreeWithConcerns(t *testing.T) {
	r := rand.New(rand.NewPCG(3, 4))
	ref := func() TableRef { return TableRef{string(rune('a' + r.IntN(2))), string(rune('a' + r.IntN(6)))} }
	for range 100 {
		s := New()
		s.SimulateLevel(Level4)
		feed := Changefeed{ID: 1, Sink: "x:y"}
		s.setChangefeed(feed)
		feed.Trigger = s.addTrigger(feed, entryContext{})
		s.setChangefeed(feed)
		for range 12 {
			name := ref()
			if old, taken := s.TableNamed(feed, name.Schema, name.Name); taken {
				old.Dropping = true
				s.setTable(old)
			}
			s.addTable(feed, tableLayout{TableRef: name}, At(uint64(r.IntN(4))), entryContext{})
		}
		for ts := range uint64(6) {
			spec := BarrierSpec{Influence: Influence(1 + r.IntN(3)), Schema: ref().Schema, Trigger: r.IntN(2) == 0}
			for range r.IntN(9) {
				spec.Tables = append(spec.Tables, ref())
			}
			s.setBarrier(Barrier{Key: BarrierKey{Changefeed: 1, At: Position{TS: ts, Stage: StageDDL}}, Spec: spec})
		}
		requireIndexesAgree(t, s)
	}
}

func requireIndexesAgree(t *testing.T, s *State) {
	barriersOf := map[TableID][]BarrierKey{}
	for b := range s.Barriers(1) {
		var want []Table
		for table := range s.Tables(1) {
			if b.Spec.Concerns(table) && !table.startsAfter(b.Key) {
				want = append(want, table)
				barriersOf[table.ID] = append(barriersOf[table.ID], b.Key)
			}
		}
		require.Equal(t, want, slices.Collect(s.participatingTables(b)))
	}
	for table := range s.Tables(1) {
		require.Equal(t, barriersOf[table.ID], s.barriersConcerning(table))
	}
}
