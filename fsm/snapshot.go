package fsm

import (
	"errors"
	"fmt"
	"iter"

	"github.com/weir-project/weir/fsm/internal/tree"
	"github.com/weir-project/weir/fsm/internal/wire"
)

// Section numbers the kinds of rows in snapshots; the numbers are part of the snapshot format.
type Section uint8

// The sections of a snapshot, in their order.
const (
	SectionMeta Section = iota + 1
	SectionServers
	SectionNodes
	SectionChangefeeds
	SectionTables
	SectionDispatchers
	SectionOperators
	SectionFinished
	SectionRequests
	SectionHistory
	SectionBarriers
	SectionBarrierRecords
	SectionRevocations    // empty below level 4
	SectionPins           // empty below level 4
	SectionStragglers     // empty below level 6
	SectionWarmUpFailures // empty below level 6
	SectionWorkerLosses   // empty below level 6
	SectionShardLosses    // empty below level 6
	SectionArrivals       // empty below level 8
	SectionMarkers        // empty below level 9
	SectionCountedReports // empty below level 9
	SectionClockReadings  // empty below level 9
)

// String returns the section's name.
func (s Section) String() string {
	return enumName([]string{
		SectionMeta: "meta", SectionServers: "servers", SectionNodes: "nodes", SectionChangefeeds: "changefeeds",
		SectionTables: "tables", SectionDispatchers: "dispatchers", SectionOperators: "operators",
		SectionFinished: "finished", SectionRequests: "requests", SectionHistory: "history", SectionBarriers: "barriers",
		SectionBarrierRecords: "barrier-records", SectionRevocations: "revocations", SectionPins: "pins", SectionStragglers: "stragglers",
		SectionWarmUpFailures: "warm-up-failures", SectionWorkerLosses: "worker-losses", SectionShardLosses: "shard-losses",
		SectionArrivals: "arrivals", SectionMarkers: "markers", SectionCountedReports: "counted-reports", SectionClockReadings: "clock-readings",
	}, s)
}

// Rows yields every row of the state as (section, bytes), sections in order and rows in key order. The bytes are valid
// until the next one; equal states yield equal rows.
func (v *View) Rows() iter.Seq2[Section, []byte] {
	return func(yield func(Section, []byte) bool) {
		var c wire.Coder
		v.meta.code(&c)
		_ = yield(SectionMeta, c.Bytes()) &&
			emit(&v.servers, yield) && emit(&v.nodes, yield) && emit(&v.changefeeds, yield) && emit(&v.tables, yield) &&
			emitDispatchers(v, yield) && emit(&v.operators, yield) && emit(&v.finishedOps, yield) &&
			emit(&v.requests, yield) && emit(&v.history, yield) &&
			emit(&v.barriers, yield) && emit(&v.endedBarriers, yield) && emit(&v.revocations, yield) && emit(&v.pins, yield) &&
			emit(&v.stragglers, yield) && emit(&v.warmUpFailures, yield) && emit(&v.workerLosses, yield) && emit(&v.shardLosses, yield) &&
			emit(&v.arrivals, yield) && emit(&v.markers, yield) && emit(&v.countedReports, yield) && emit(&v.clockReadings, yield)
	}
}

func emit[K, R any](t *rowset[K, R], yield func(Section, []byte) bool) bool {
	var c wire.Coder
	var row R // escapes, so it is shared by all iterations
	for row = range t.all() {
		c.Reset()
		t.code(&row, &c)
		if !yield(t.section, c.Bytes()) {
			return false
		}
	}
	return true
}

func emitDispatchers(v *View, yield func(Section, []byte) bool) bool {
	var c wire.Coder
	for row := range v.Dispatchers() {
		c.Reset()
		row.code(&c)
		if !yield(SectionDispatchers, c.Bytes()) {
			return false
		}
	}
	return true
}

// Builder restores a state from snapshot rows.
type Builder struct {
	s       *State
	last    Section
	gotMeta bool
	coder   *wire.Coder // keeps the decoder off the heap
	// lastEnd, table and feed are those of the previous dispatcher.
	lastEnd string
	table   TableID
	feed    uint64
}

// ErrRows is returned when a snapshot's rows do not form a valid state.
var ErrRows = errors.New("invalid snapshot rows")

// NewBuilder returns an empty Builder.
func NewBuilder() *Builder { return &Builder{s: &State{data: newData()}, coder: &wire.Coder{}} }

// Add decodes one row. Rows must be added in the order of [View.Rows].
func (b *Builder) Add(section Section, row []byte) error {
	if section < b.last || (section == SectionMeta && b.gotMeta) {
		return fmt.Errorf("%w: section %s after %s", ErrRows, section, b.last)
	}
	b.last = section
	*b.coder = wire.NewDecoder(row)
	if err := b.add(section, b.coder); err != nil {
		return fmt.Errorf("row of section %s: %w", section, err)
	}
	return nil
}

func (b *Builder) add(section Section, c *wire.Coder) error { //nolint:funlen // a table with one case for each section
	switch s := b.s; section {
	case SectionMeta:
		b.gotMeta = true
		s.meta.code(c)
		return c.Finish()
	case SectionServers:
		return decodeRow(s, &s.servers, c, nil)
	case SectionNodes:
		return decodeRow(s, &s.nodes, c, s.indexNode)
	case SectionChangefeeds:
		return decodeRow(s, &s.changefeeds, c, func(f Changefeed) { tree.Set(&s.feedByName, f.Name, f.ID) })
	case SectionTables:
		return decodeRow(s, &s.tables, c, s.indexTable)
	case SectionDispatchers:
		return b.addDispatcher(c)
	case SectionOperators:
		return decodeRow(s, &s.operators, c, s.indexRunning)
	case SectionFinished:
		return decodeRow(s, &s.finishedOps, c, func(op Operator) { s.operatorsByEnd.add(op.Ended, uint64(op.ID)) })
	case SectionRequests:
		return decodeRow(s, &s.requests, c, func(r requestRow) { tree.Set(&s.requestsBySeq, r.Seq, r.ID) })
	case SectionHistory:
		return decodeRow(s, &s.history, c, s.indexRecord)
	case SectionBarriers:
		return decodeRow(s, &s.barriers, c, s.indexBarrier)
	case SectionBarrierRecords:
		return decodeRow(s, &s.endedBarriers, c, s.indexBarrierRecord)
	case SectionRevocations:
		return decodeRow(s, &s.revocations, c, nil)
	case SectionPins:
		return decodeRow(s, &s.pins, c, nil)
	case SectionStragglers:
		return decodeRow(s, &s.stragglers, c, nil)
	case SectionWarmUpFailures:
		return decodeRow(s, &s.warmUpFailures, c, nil)
	case SectionWorkerLosses:
		return decodeRow(s, &s.workerLosses, c, nil)
	case SectionShardLosses:
		return decodeRow(s, &s.shardLosses, c, nil)
	case SectionArrivals:
		return decodeRow(s, &s.arrivals, c, nil)
	case SectionMarkers:
		return decodeRow(s, &s.markers, c, nil)
	case SectionCountedReports:
		return decodeRow(s, &s.countedReports, c, nil)
	case SectionClockReadings:
		return decodeRow(s, &s.clockReadings, c, nil)
	default:
		return fmt.Errorf("%w: unknown section %d", ErrRows, section)
	}
}

func decodeRow[K, R any](s *State, t *rowset[K, R], c *wire.Coder, index func(R)) error {
	t.code(t.scratch, c) // shares the strings that repeat those of the previous row
	if err := c.Finish(); err != nil {
		return err
	}
	row := *t.scratch
	if _, duplicate := t.put(&s.hash, row); duplicate {
		return fmt.Errorf("%w: duplicate key", ErrRows)
	}
	if index != nil {
		index(row)
	}
	return nil
}

func (b *Builder) addDispatcher(c *wire.Coder) error {
	// Adjacent spans usually have consecutive ids. The decoder then shares their common bound.
	row := Dispatcher{Span: Span{Start: b.lastEnd}}
	row.code(c)
	if err := c.Finish(); err != nil {
		return err
	}
	if _, duplicate := b.s.dispatchers.trie.Set(uint64(row.ID), row); duplicate {
		return fmt.Errorf("%w: duplicate dispatcher %d", ErrRows, row.ID)
	}
	if row.Table != b.table {
		b.table, b.feed = row.Table, b.s.feedOf(row)
	}
	b.lastEnd = row.Span.End
	// The rest does what setDispatcher does, but faster. The encoding is canonical, so the row's bytes can be hashed without
	// encoding it again. No tallies need updating, because barriers are restored after dispatchers.
	b.s.hash.sum.add(digestOf(uint8(SectionDispatchers), c.Bytes()))
	b.s.spans.add(row)
	b.s.moveInIndexes(Dispatcher{}, row, b.feed)
	return nil
}

// indexRunning rebuilds the index entries of a running operator, including the range that a removal holds.
func (s *State) indexRunning(op Operator) {
	s.indexOperator(op)
	if row, ok := s.Dispatcher(op.Dispatcher); ok && op.Kind == OpRemove {
		s.removals.add(s.heldRange(row))
	}
}

// Finish checks the invariants of the rows and returns the restored state. The indexes and the hash have just been computed
// from these rows, so it does not recompute them.
func (b *Builder) Finish() (*State, error) {
	if !b.gotMeta {
		return nil, fmt.Errorf("%w: the meta row is missing", ErrRows)
	}
	b.s.sealMeta()
	if err := b.s.checkRows(); err != nil {
		return nil, fmt.Errorf("%w: %w", ErrRows, err)
	}
	return b.s, nil
}
