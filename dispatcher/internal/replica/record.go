package replica

import (
	"cmp"
	"context"
	"slices"

	"github.com/weir-project/weir/dispatcher/schema"
	"github.com/weir-project/weir/fsm"
)

// A step says how a table has changed since its last logged definition. The replica may never have got that definition: WAL can be
// lost, and a schema change can bypass the event triggers. A column that was dropped meanwhile would then be taken for the user's, and
// a detached partition for one that the user has attached. Each replica's registration therefore records what Weir has given it.

// record is that part of a registration. It is nil for a replica that an agent of release 0.3.0 or earlier has altered last.
type record struct {
	// Columns names the replicated columns, unless the database records their types; see [Database.RecordsTypes].
	Columns []string `json:"columns,omitempty"`
	// Parents is nil if the source does not log trees of partitions.
	Parents *[]recordedParent `json:"parents,omitempty"`
	// Undropped is the error with which the sink has refused to drop the replica.
	Undropped string `json:"undropped,omitempty"`
}

type recordedParent struct {
	storedTable
	ID    uint32 `json:"id"`
	Bound string `json:"bound"`
}

func hasColumn(table *schema.Table, name string) bool {
	return slices.ContainsFunc(table.Columns, func(c schema.Column) bool { return c.Name == name })
}

// droppedColumns returns the recorded columns that a definition lacks. Without event triggers, such columns stay at the sink.
func (r *record) droppedColumns(table *schema.Table) []string {
	if r == nil || table.Partitioning == nil {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(r.Columns), func(name string) bool { return hasColumn(table, name) })
}

// recordOf returns the record of a replica that has been given a definition. Dropped columns stay in it while the sink has them.
func (d *Database) recordOf(table *schema.Table, undropped []string) *record {
	if d.RecordsTypes || len(table.Columns) == 0 {
		return nil
	}
	r := &record{Columns: append(convert(table.Columns, func(c schema.Column) string { return c.Name }), undropped...)}
	if table.Partitioning != nil {
		parents := []recordedParent{}
		for _, p := range table.Partitioning.Parents {
			parents = append(parents, recordedParent{storedTable(p.Name), p.ID, p.Bound})
		}
		r.Parents = &parents
	}
	return r
}

// recordDefinition stores a replica's key and record after a step. A skipped table keeps its key.
func (e *Event) recordDefinition(ctx context.Context, t *target, s *schema.Step, skipped bool) error {
	current, err := e.db.registered(ctx, e.Tx, t.name)
	if err != nil {
		return err
	}
	if !skipped && len(s.Table.Key) > 0 {
		current.key = keyOf(&s.Table)
	}
	current.record = t.registration.record
	undropped := current.record.droppedColumns(&s.Table)
	if len(undropped) > 0 {
		tbl, err := e.db.layout(ctx, e.Tx, t.name)
		if err != nil {
			return err
		}
		undropped = slices.DeleteFunc(undropped, func(name string) bool { return tbl == nil || tbl.Find(name) == nil })
	}
	if len(s.Table.Columns) > 0 { // a mere TRUNCATE has no definition
		current.record = e.db.recordOf(&s.Table, undropped)
	}
	return e.db.storeRegistration(ctx, e.Tx, t.name, current)
}

// completeStep corrects a step with the record of its replica.
func (e *Event) completeStep(ctx context.Context, s *schema.Step) error {
	name := e.db.nameOf(s.From)
	if name == "" && s.From == (fsm.TableRef{}) {
		name = e.db.nameOf(s.To)
	}
	if name == "" || e.db.RecordsTypes {
		return nil
	}
	current, err := e.db.registered(ctx, e.Tx, name)
	if err != nil || current.record == nil {
		return err
	}
	if current.record.Parents != nil && s.From != (fsm.TableRef{}) {
		s.Before = &schema.Partitioning{Parents: convert(*current.record.Parents, func(p recordedParent) schema.Parent {
			return schema.Parent{ID: p.ID, Name: fsm.TableRef(p.storedTable), Bound: p.Bound}
		})}
	}
	if s.Copy == 0 || s.Copy == schema.CopyMerge {
		return nil
	}
	for _, column := range current.record.droppedColumns(&s.Table) {
		if !slices.ContainsFunc(s.Actions, func(a schema.Action) bool { return a.Name == column }) {
			s.Actions = append(slices.Clip(s.Actions), schema.Action{Kind: schema.ActionDropColumn, Name: column})
		}
	}
	return nil
}

// recordUndropped records that the sink has refused to drop a replica.
func (e *Event) recordUndropped(ctx context.Context, t *target, failure error) error {
	left := t.registration
	left.record = cmp.Or(left.record, &record{})
	left.record.Undropped = ascii(Excerpt(failure.Error()))
	if len(left.key) == 0 { // the user has loaded the rows, and nothing was written since
		tbl, err := e.db.layout(ctx, e.Tx, t.name)
		if tbl == nil {
			return err
		}
		left.key = tbl.key()
	}
	return e.db.storeRegistration(ctx, e.Tx, t.name, left)
}
