package dispatcher

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/fsm"
)

func keysIn(changes []Change) (keys string) {
	for _, c := range changes {
		keys += c.Key
	}
	return keys
}

func TestNoKeyOutsideItsSpanReachesASink(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(tx(10, 4), tx(20, 1))
		w.ignoresSpan = true
		r := newRig(t, w, nil)
		low, high := startOrder(1, 50), startOrder(2, 51)
		low.Work.Span, high.Work.Span = fsm.Span{End: "c"}, fsm.Span{Start: "c"}
		r.leader.order(low, high, triggerOrder(3, 52))
		pass(2 * time.Second)
		written := map[fsm.Span]string{}
		for _, e := range w.writes() {
			written[e.span] += keysIn(e.changes)
		}
		require.Equal(t, map[fsm.Span]string{low.Work.Span: "aba", high.Work.Span: "cd", triggerPlace: ""}, written)
		require.Equal(t, rowsAt(20), r.waitState(2).Position, "a transaction of another span is progress")
		require.NoError(t, r.stop())
	})
}

func TestLargeTransactionsAndRawPagesAreConfinedToo(t *testing.T) {
	work := &fsm.Work{Schema: "public", Table: "t", Span: fsm.Span{Start: "b", End: "d"}}
	large := Transaction{More: func(_ context.Context, yield func([]Change) error) error { return yield(tx(10, 5).Changes) }}
	require.NoError(t, confine(&large, work))
	keys := ""
	require.NoError(t, large.More(t.Context(), func(chunk []Change) error {
		keys += keysIn(chunk)
		return nil
	}))
	require.Equal(t, "bc", keys)

	page := func(gap fsm.Span) *Transaction {
		return &Transaction{Raw: &RawPage{Rows: 1}, Copy: &CopyProgress{Gap: Gap{Span: gap}}}
	}
	require.NoError(t, confine(page(work.Span), work))
	require.ErrorContains(t, confine(page(fsm.Span{Start: "b"}), work), ReasonKeyUnknown)
	require.ErrorContains(t, confine(page(fsm.Span{End: "d"}), work), ReasonKeyUnknown)
}

// The source may have selected such a change for this span, so discarding it could lose it.
func TestAChangeWithoutAKeyStopsASplitTable(t *testing.T) {
	keyless := Transaction{Changes: []Change{{Op: OpUpsert}}}
	require.NoError(t, confine(&keyless, &fsm.Work{}))
	require.Len(t, keyless.Changes, 1)
	require.ErrorContains(t, confine(&keyless, &fsm.Work{Span: fsm.Span{Start: "m"}}), ReasonKeyUnknown)
}

func TestADispatcherPassesOverABarrierThatDoesNotConcernIt(t *testing.T) {
	other := []fsm.TableRef{{Schema: "public", Name: "other"}}
	for name, c := range map[string]struct {
		spec                     fsm.BarrierSpec
		tableWaits, triggerWaits bool
	}{
		"its table":                  {fsm.BarrierSpec{Influence: fsm.InfluenceTables, Tables: alter(20).Event.Spec.Tables}, true, false},
		"another table":              {fsm.BarrierSpec{Influence: fsm.InfluenceTables, Tables: other}, false, false},
		"another table, and trigger": {fsm.BarrierSpec{Influence: fsm.InfluenceTables, Tables: other, Trigger: true}, false, true},
		"another schema":             {fsm.BarrierSpec{Influence: fsm.InfluenceSchema, Schema: "other"}, false, true},
		"no table":                   {fsm.BarrierSpec{Influence: fsm.InfluenceTables}, true, true},
		"a table without its schema": {fsm.BarrierSpec{Influence: fsm.InfluenceTables, Tables: []fsm.TableRef{{Name: "t"}}}, true, true},
	} {
		synctest.Test(t, func(t *testing.T) {
			event := alter(20)
			event.Event.Spec = c.spec
			r := newRig(t, newWorld(tx(10, 1), event, tx(30, 1)), nil)
			r.leader.reply = always(fsm.ReportCounted)
			r.leader.order(startOrder(1, 50), triggerOrder(2, 51))
			pass(2 * time.Second)
			end := map[bool]fsm.Position{true: rowsAt(20), false: rowsAt(30)}
			require.Equal(t, end[c.tableWaits], r.waitState(1).Position, name)
			require.Equal(t, end[c.triggerWaits], r.waitState(2).Position, name)
			require.NoError(t, r.stop())
		})
	}
}
