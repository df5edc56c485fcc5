package dispatcher

import (
	"slices"

	"github.com/weir-project/weir/fsm"
)

// History is what a sink has recorded for one run of a changefeed.
type History struct {
	// Barriers are the schema changes of all tables, in position order.
	Barriers []RecordedBarrier
	// Complete is the trigger's resume position: every schema change up to it has been written.
	Complete fsm.Position
	// Unclaimed lists the tables with a span that no dispatcher has claimed since the cluster was restored, each with the
	// highest resume position of such spans. It is set for the trigger only.
	Unclaimed map[TableName]fsm.Position
}

// RecordedBarrier is a schema change that a sink has applied.
type RecordedBarrier struct {
	Position fsm.Position
	// Spec and Tables are those of the [DDL]. Spec is nil if the sink did not store them.
	Spec   *fsm.BarrierSpec
	Tables []fsm.TableRef
}

// Removes reports whether the schema change drops the table or renames it.
func (b *RecordedBarrier) Removes(table fsm.TableRef) bool {
	return b.Spec != nil && (slices.Contains(b.Spec.Drop, table) ||
		slices.ContainsFunc(b.Spec.Rename, func(r fsm.TableRename) bool { return r.From == table }))
}

// blocks reports whether a dispatcher has to wait at the barrier. Spec must be set.
func (b *RecordedBarrier) blocks(work *fsm.Work) bool {
	switch table := tableOf(work); {
	case work.Trigger:
		return b.Spec.TriggerTakesPart()
	case b.Spec.Influence == fsm.InfluenceSchema:
		return b.Spec.Schema == table.Schema
	default:
		return b.Spec.Influence == fsm.InfluenceAll || slices.Contains(b.Spec.Tables, table)
	}
}

func tableOf(work *fsm.Work) fsm.TableRef { return TableName{work.Schema, work.Table}.Ref() }
