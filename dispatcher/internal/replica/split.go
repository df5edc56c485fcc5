package replica

import (
	"context"
	"fmt"

	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/fence/sqltoken"
	"github.com/weir-project/weir/fsm"
)

// Rows are routed to spans by their encoded keys, which for most types are the printed values. The sink, however, finds a
// row with the equality operator of the key's type. For some types, such as citext and interval, that operator treats
// different spellings as equal: 'Ann' and 'ann' are one row at the sink, but may belong to different spans.
//
// Two dispatchers would then write the same row, in any order. If the source changes the key from one spelling to the
// other, the delete of the old one could arrive last, and remove the row. A table with such a key must therefore have a
// single span.
//
// A table with a second unique index is not split either, because a value could reach one span before it has left another. That
// makes a write fail, and loses nothing, so a table that is split already may stay so.

// ReasonSplitKey means that a table is split, or is to be split, although the sink finds keys of different spans equal.
const ReasonSplitKey = "KEY_NOT_SPLITTABLE"

// splitProblem returns why a table cannot have several spans, or "" if it can. key has the source's types.
func (l *Layout) splitProblem(key []KeyColumn) string {
	for _, k := range key {
		have := l.Find(k.Name)
		if l.db.losesKeyText(have, k.Type) {
			return fmt.Sprintf("table %s cannot be split: at the sink, its key column %s (%s) does not keep the text of a domain's values, "+
				"by which rows are assigned to spans", l.Name, have.Name, have.Declared)
		}
		if have != nil && l.db.HasExactKeys != nil && !l.db.HasExactKeys(have, k.Type) {
			return fmt.Sprintf("table %s cannot be split: at the sink, its key column %s (%s) treats different spellings as one value, "+
				"which two dispatchers could then overwrite or delete", l.Name, have.Name, have.Declared)
		}
	}
	return ""
}

// checkSplit rejects a write to a part of a table that cannot be split. The table's key may have changed since the split.
func (tc *tableCheck) checkSplit(tbl *Layout, key []dispatcher.Column) error {
	problem := tbl.splitProblem(keyColumns(key))
	tc.unsplittable.Store(problem != "" || tbl.Unique != "")
	if problem == "" || tc.cfg.Spec.Span == fsm.WholeTable() {
		return nil
	}
	return &dispatcher.StopError{
		Reason:   ReasonSplitKey,
		Text:     problem,
		NextStep: "merge its dispatchers with weir operator merge",
	}
}

// CanSplit implements [dispatcher.ReplicaWriter].
func (w *Writer) CanSplit() bool { return !w.checks.unsplittable.Load() }

// CheckSplit returns a [dispatcher.StopError] if the table's replica, as it exists or would be created, cannot have several
// spans. The key is given by its columns and their types at the source. A database that cannot be queried is no error, because
// writers repeat the check.
func (s *Sink) CheckSplit(ctx context.Context, uri string, table dispatcher.TableName, columns, types []string) error {
	server, err := s.resolve(uri)
	if err != nil {
		return err
	}
	pool := newPool(server, &s.cfg)
	defer func() { _ = pool.Close() }() // nothing was written
	return server.Database.CheckSplit(ctx, pool.unpooled, table, columns, types)
}

// CheckSplit implements [Sink.CheckSplit] for any database.
func (d *Database) CheckSplit(ctx context.Context, db sqltoken.Connector, table dispatcher.TableName, columns, types []string) error {
	name, err := d.Table(table)
	if err != nil {
		return err
	}
	tbl := &Layout{Name: name, db: d}
	key := make([]KeyColumn, min(len(columns), len(types)))
	for i := range key {
		key[i] = KeyColumn{Name: columns[i], Type: types[i]}
		tbl.add(columns[i], types[i])
	}
	if conn, err := db.Conn(ctx); err == nil {
		defer func() { _ = conn.Close() }() // nothing was written
		if existing, _ := d.layout(ctx, conn, name); existing != nil {
			tbl = existing
		}
	}
	problem := tbl.splitProblem(key)
	if tbl.Unique != "" {
		problem = fmt.Sprintf("table %s cannot be split: at the sink it has the unique index %s, which needs all changes in order", name, tbl.Unique)
	}
	if problem != "" {
		return &dispatcher.StopError{
			Reason:   ReasonSplitKey,
			Text:     problem,
			NextStep: "replicate it without a split",
		}
	}
	return nil
}
