package fsm

import (
	"bytes"
	"fmt"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
)

type snapshotRow struct {
	section Section
	data    []byte
}

func rowsOf(v *View) (rows []snapshotRow) {
	for section, data := range v.Rows() {
		rows = append(rows, snapshotRow{section, bytes.Clone(data)})
	}
	return rows
}

func build(rows []snapshotRow) (*State, error) {
	b := NewBuilder()
	for _, r := range rows {
		if err := b.Add(r.section, r.data); err != nil {
			return nil, err
		}
	}
	return b.Finish()
}

// Finish omits the checks that compare indexes and hash with the rows, so they must hold by construction.
func TestBuilder_restores_indexes_and_hash(t *testing.T) {
	big, _ := bigState(t, 300)
	for _, s := range []*State{validState(t), big} {
		back, err := build(rowsOf(s.View()))
		require.NoError(t, err)
		require.NoError(t, back.CheckInvariants())
		require.NoError(t, compareIndexes(&back.derived, &s.derived))
		require.Equal(t, s.Hash(), back.Hash())
	}
}

func TestBuilder_rejects_rows_that_break_an_invariant(t *testing.T) {
	for rule, way := range map[string]string{
		"one placement per dispatcher":            "one epoch twice",
		"ended incarnations own nothing":          "expired",
		"running operators are those in slots":    "stopping without one",
		"spans of a table never overlap":          "a neighbour",
		"a paused changefeed runs nothing":        "paused",
		"numbers are issued before they are used": "a dispatcher",
		"a permission ends with its holder":       "nobody",
	} {
		s := validState(t)
		violations()[rule][way](s)
		_, err := build(rowsOf(s.View()))
		require.ErrorIs(t, err, ErrRows)
		require.ErrorContains(t, err, rule)
	}
}

func BenchmarkBuilder(b *testing.B) {
	const n = 200_000
	s, _ := bigState(b, n)
	rows := rowsOf(s.View())
	b.ReportAllocs()
	for b.Loop() {
		if _, err := build(rows); err != nil {
			b.Fatal(err)
		}
	}
	b.ReportMetric(float64(b.Elapsed().Nanoseconds())/float64(b.N*n), "ns/dispatcher")
}

// Whatever its commands are, each entry also updates the meta row and its share of the state hash.
func TestApply_allocates_nothing_for_the_meta_row(t *testing.T) {
	s, index := bigState(t, 10)
	require.Zero(t, testing.AllocsPerRun(10, func() {
		*index++
		s.Apply(Entry{Index: *index, Term: 1})
	}))
}

// A tick runs ten times per second on every server, and each is followed by a view.
func TestTick_copies_only_node_rows(t *testing.T) {
	s, index := bigState(t, 100)
	first, _ := s.Node("n000")
	tick := &Tick{Base: first.Incarnation, Bits: bytes.Repeat([]byte{0xff}, 12)}
	before := s.View()
	allocations := testing.AllocsPerRun(10, func() {
		*index++
		s.Apply(Entry{Index: *index, Term: 1, Proposals: []Proposal{{Term: 1, Command: tick}}})
		s.View()
	})
	require.LessOrEqual(t, allocations, 96/8+5.0, "one per leaf of 8 nodes")
	for i := range 96 {
		name := NodeName(fmt.Sprintf("n%03d", i))
		old, _ := before.Node(name)
		renewed, _ := s.Node(name)
		require.Equal(t, *index, renewed.LastTick)
		require.Less(t, old.LastTick, renewed.LastTick)
	}
}

func TestBuilder_rejects_malformed_rows(t *testing.T) {
	valid := rowsOf(validState(t).View())
	for i, row := range valid {
		_, err := build(slices.Insert(slices.Clone(valid), i, row))
		require.ErrorIs(t, err, ErrRows, "a row of %s twice", row.section)

		damaged := slices.Clone(valid)
		damaged[i].data = row.data[:1]
		_, err = build(damaged)
		require.ErrorContains(t, err, "row of section "+row.section.String()+": unexpected end of input")
	}
	for want, rows := range map[string][]snapshotRow{
		"the meta row is missing": valid[1:],
		"unknown section 200":     append(slices.Clone(valid), snapshotRow{section: 200}),
		"section nodes after":     append(slices.Clone(valid), snapshotRow{section: SectionNodes}),
	} {
		_, err := build(rows)
		require.ErrorContains(t, err, want)
	}
}
