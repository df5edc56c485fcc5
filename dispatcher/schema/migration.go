package schema

import (
	"slices"

	"github.com/weir-project/weir/fsm"
)

// Table is a table's definition in the source's catalog.
type Table struct {
	// Columns have neither Default nor Computed.
	Columns []Column
	// Key lists the primary key columns in index order.
	Key []string
	// Partitioning is nil if the source does not log changes to trees of partitions.
	Partitioning *Partitioning
	// Inherits is nil unless the definition was read from the catalog, because changes to it are not logged.
	Inherits *Inheritance
}

// CopyMode says whether a table must be copied again, and what happens to the rows at the sink.
type CopyMode uint8

// The copy modes. The zero value needs no copy.
const (
	// CopyOwn replaces rows that the changefeed wrote. A sink table with other rows is skipped instead.
	CopyOwn CopyMode = iota + 1
	// CopyReplace replaces the rows, whoever wrote them.
	CopyReplace
	// CopyMerge keeps the rows, and overwrites those that the source has too.
	CopyMerge
)

// Step is the net effect of one source transaction on one table. No name appears in two steps of a [KindMigration], so the
// steps can be applied in any order.
type Step struct {
	// From and To are the names before and after. From is zero for a created table, and To for a dropped one.
	From, To fsm.TableRef
	// Table is the resulting definition. It is empty if the table is dropped or only truncated.
	Table Table
	// Before is the partitioning of the table that had the name From, if it is known.
	Before *Partitioning
	// Truncate removes the rows before the actions are applied.
	Truncate bool
	// Reload is set with Truncate if the transaction then fills the table again, or another one that it has truncated. Readers
	// should not see it empty in between.
	Reload *Reload
	// Actions lead to Table: drops, then renames, type changes, dropped NOT NULL constraints and additions. Unless Copy is
	// set, they leave the text of all values unchanged.
	Actions []Action
	// Copy is set if the result has values that the log lacks. It is always set for a created table.
	Copy CopyMode
	// Reason and Detail say why the resulting table cannot be replicated, if so.
	Reason, Detail string
}

// Reload describes a table that one transaction has truncated and filled again. The new rows follow the barrier.
type Reload struct {
	// Table is the definition of those rows, or nil if it is unknown.
	Table *Table
	// Empty is set if only other tables get rows. That matters where readers see them together, as partitions of one parent.
	Empty bool
}

// Migration returns the change that applies the steps.
func Migration(steps []Step) Change {
	c := Change{Kind: KindMigration, Steps: steps}
	for i := range steps {
		for _, name := range slices.Compact([]fsm.TableRef{steps[i].From, steps[i].To}) {
			if name != (fsm.TableRef{}) {
				c.Tables = append(c.Tables, name)
			}
		}
	}
	return c
}

func addEffects(spec *fsm.BarrierSpec, steps []Step) {
	for i := range steps {
		switch s, none := &steps[i], (fsm.TableRef{}); {
		case s.From == none:
			spec.Add = append(spec.Add, fsm.TableSpec{Schema: s.To.Schema, Name: s.To.Name})
		case s.To == none:
			spec.Drop = append(spec.Drop, s.From)
		case s.From != s.To:
			spec.Rename = append(spec.Rename, fsm.TableRename{From: s.From, To: s.To})
		}
	}
}
