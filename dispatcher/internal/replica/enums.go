package replica

import (
	"context"
	"errors"
	"fmt"

	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/fence/sqltoken"
)

// Weir creates text columns for enums, but a replica from pg_dump has real ones, which reject a label that the source has added
// since. Adding a label is not a barrier: thousands of tables can share an enum, and the event triggers would have to log them
// all. Instead, a writer whose value is rejected asks the source for its labels, adds the missing ones, and writes again.

// EnumColumn is a column whose values are labels of an enum at the sink.
type EnumColumn struct {
	Name   string
	Type   string // the enum's quoted name
	Labels []string
}

// Enums maintains the enums of a database that has such types.
type Enums interface {
	Columns(ctx context.Context, tx sqltoken.Tx, table string) ([]EnumColumn, error)
	// Additions returns the statements that add the missing labels, each at its place in the source's order. They may be repeated.
	Additions(have *EnumColumn, source []string) []string
}

// writeWithLabels writes a batch, and adds the enum labels that its rows need.
func (bw *batchWriter) writeWithLabels(ctx context.Context, batch *dispatcher.Batch, event *WriteEvent, allow func() error) error {
	hasRows := len(batch.Changes) > 0 || batch.More != nil || batch.Raw != nil
	if bw.cfg.Database.Enums == nil || batch.EnumLabels == nil || !hasRows {
		return bw.writePaced(ctx, batch, event, allow)
	}
	if bw.staged { // a staging table accepts any label, and the swap cannot add one
		if _, err := bw.addLabels(ctx, batch, allow); err != nil {
			return err
		}
		return bw.writePaced(ctx, batch, event, allow)
	}
	failure := bw.writePaced(ctx, batch, event, allow)
	if failure == nil {
		return nil
	}
	if stop, ok := errors.AsType[*dispatcher.StopError](bw.translateError(ctx, failure)); !ok || stop.Reason != ReasonValue {
		return failure
	}
	switch hasEnums, err := bw.addLabels(ctx, batch, allow); {
	case err != nil:
		return err
	case hasEnums: // even if no label was missing, because another writer may have just added it
		return bw.writePaced(ctx, batch, event, allow)
	default:
		return failure
	}
}

// addLabels commits each label on its own, because PostgreSQL does not let a transaction use a label that it has added.
func (bw *batchWriter) addLabels(ctx context.Context, batch *dispatcher.Batch, allow func() error) (hasEnums bool, err error) {
	d := bw.cfg.Database
	conn, err := bw.cfg.Connector.Conn(ctx)
	if err != nil {
		return false, fmt.Errorf("connect: %w", err)
	}
	columns, err := d.Enums.Columns(ctx, conn, bw.table)
	_ = conn.Close() // nothing was written
	if err != nil || len(columns) == 0 {
		return false, err
	}
	labels, err := batch.EnumLabels()
	if err != nil {
		return true, err
	}
	for i := range columns {
		for _, statement := range d.Enums.Additions(&columns[i], labels[columns[i].Name]) {
			err := bw.guard.Guarded(ctx, allow, func(ctx context.Context, tx sqltoken.Tx) (sqltoken.Effect, error) {
				return sqltoken.Effect{}, Exec(ctx, tx, statement)
			})
			// The sink's user may not own the enum. That matters only once a row has the label, and that row's error names it.
			if err != nil && !d.IsTableFailure(err) {
				return true, err
			}
		}
	}
	return true, nil
}
