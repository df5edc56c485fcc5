package replica

import (
	"context"
	"database/sql"
	"errors"
	"fmt"

	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/dispatcher/keycode"
	"github.com/weir-project/weir/fence/sqltoken"
	"github.com/weir-project/weir/fsm"
)

// prepareWrite checks a table for side effects, updates its registration and returns its layout, or nil if there is nothing to write. If
// create is set, it creates a missing table in the same transaction.
func (tc *tableCheck) prepareWrite(ctx context.Context, tx sqltoken.Tx, changes []dispatcher.Change, create bool) (*Layout, error) {
	d, table := tc.cfg.Database, tc.table
	tbl, err := d.layout(ctx, tx, table)
	if err != nil {
		return nil, err
	}
	if tbl == nil {
		if err := tc.checkNeverWritten(ctx, tx); err != nil {
			return nil, err
		}
		if !hasUpsert(changes) {
			return nil, nil // there is nothing to delete from
		}
		if !create {
			return nil, fmt.Errorf("table %s is missing from the sink; it will be recreated after the next claim", table)
		}
		if err := d.createFor(ctx, tx, table, changes); err != nil {
			return nil, err
		}
		tbl, err = d.layout(ctx, tx, table)
		if err != nil {
			return nil, err
		}
	}
	if err := d.checkSideEffects(ctx, tx, table); err != nil {
		return nil, err
	}
	observes, err := tc.mayBeReplaced(ctx, tx, tbl)
	if err != nil {
		return nil, err
	}
	return tbl, d.recordWrite(ctx, tx, table, keyColumns(changes[0].PK), observes)
}

// mayBeReplaced reports whether the table's traits are worth reading before a write.
func (tc *tableCheck) mayBeReplaced(ctx context.Context, tx sqltoken.Tx, tbl *Layout) (bool, error) {
	identified := tc.justIdentified
	tc.justIdentified = false
	query := tc.cfg.Database.Incarnation
	if query == "" { // the writer caches the layout, and gets here only if the table has changed
		return !identified, nil
	}
	last := tc.incarnation
	if err := tx.QueryRowContext(ctx, query, tc.table).Scan(&tc.incarnation); err != nil {
		return false, fmt.Errorf("identify table %s: %w", tc.table, err)
	}
	// MySQL's result does not change twice within a second, in which another column can take the name of a replicated one.
	tc.incarnation += fmt.Sprint(convert(tbl.Columns, func(c Column) string { return c.Name }))
	return !identified && tc.incarnation != last, nil
}

// checkNeverWritten is called before a missing replica is created. If someone has dropped it, it needs a new copy instead.
func (tc *tableCheck) checkNeverWritten(ctx context.Context, tx sqltoken.Tx) error {
	if !tc.tracksGaps() {
		return nil
	}
	have, err := tc.cfg.Database.registered(ctx, tx, tc.table)
	if err != nil || len(have.key) == 0 {
		return err
	}
	return &dispatcher.StopError{Reason: dispatcher.ReasonCopyNeeded, Text: "table " + tc.table + " has been dropped at the sink"}
}

// checkChanges rejects changes that are incompatible with the table, and reports whether all have the same shape.
func (l *Layout) checkChanges(changes []dispatcher.Change) (uniform bool, err error) {
	uniform = true
	for i := range changes {
		if op := changes[i].Op; op != dispatcher.OpUpsert && op != dispatcher.OpDelete {
			return false, fmt.Errorf("table %s: change of unknown kind %d", l.Name, op)
		}
		if i > 0 && sameShape(&changes[i-1], &changes[i]) {
			continue
		}
		if err := l.checkChange(&changes[i]); err != nil {
			return false, err
		}
		uniform = i == 0
	}
	return uniform, nil
}

// sameShape reports whether two changes have the same operation, columns, types and key columns, so that one compatibility
// check covers both.
func sameShape(a, b *dispatcher.Change) bool {
	return a.Op == b.Op && sameColumns(a.PK, b.PK) && sameColumns(a.Columns, b.Columns)
}

func sameColumns(a, b []dispatcher.Column) bool {
	same := len(a) == len(b)
	for i := 0; same && i < len(a); i++ {
		same = a[i].Name == b[i].Name && a[i].Type == b[i].Type
	}
	return same
}

// deletePage is the number of keys that deleteByKey reads at a time. It bounds memory.
const deletePage = 1000

// deleteSpan deletes the rows in span and returns their count. A partial span needs a scan, because no database sorts rows
// in the order of their encoded keys.
func (d *Database) deleteSpan(ctx context.Context, tx sqltoken.Tx, table string, span fsm.Span) (int, error) {
	tbl, err := d.layout(ctx, tx, table)
	if err != nil || tbl == nil {
		return 0, err
	}
	if err := d.checkSideEffects(ctx, tx, table); err != nil {
		return 0, err
	}
	if err := d.disableTimeouts(ctx, tx); err != nil {
		return 0, err
	}
	if span == fsm.WholeTable() {
		result, err := tx.ExecContext(ctx, d.Delete+" "+tbl.Only+d.QuoteTable(table))
		if err != nil {
			return 0, fmt.Errorf("delete %s: %w", table, err)
		}
		n, err := result.RowsAffected()
		return int(n), err
	}
	if err := d.buildKey(ctx, tx, tbl); err != nil {
		return 0, err
	}
	return d.deleteByKey(ctx, tx, tbl, span)
}

// deleteByKey scans a table's keys page by page and deletes those in span.
func (d *Database) deleteByKey(ctx context.Context, tx sqltoken.Tx, tbl *Layout, span fsm.Span) (int, error) {
	table := tbl.Name
	registered, err := d.registered(ctx, tx, table)
	if err != nil || len(registered.key) == 0 {
		return 0, err // without a recorded key no row was ever written
	}
	deleted := 0
	for after := []dispatcher.Column(nil); ; {
		page, err := d.Rows.Keys(ctx, tx, tbl, registered.key, after, deletePage)
		if err != nil {
			return 0, fmt.Errorf("read keys of %s: %w", table, err)
		}
		deletes, err := deletions(page, span)
		if err != nil {
			return 0, fmt.Errorf("read keys of %s: %w", table, err)
		}
		if err := d.Rows.Write(ctx, tx, tbl, deletes); err != nil {
			return 0, err
		}
		deleted += len(deletes)
		if len(page) < deletePage {
			return deleted, nil
		}
		after = page[len(page)-1]
	}
}

func (d *Database) disableTimeouts(ctx context.Context, tx sqltoken.Tx) error {
	if d.NoTimeouts == "" {
		return nil
	}
	return Exec(ctx, tx, d.NoTimeouts)
}

// deletions returns a delete for each key that lies in span.
func deletions(keys [][]dispatcher.Column, span fsm.Span) ([]dispatcher.Change, error) {
	var list []dispatcher.Change
	for _, pk := range keys {
		key, err := keycode.Encode(pk)
		if err != nil {
			return nil, err
		}
		if span.Contains(key) {
			list = append(list, dispatcher.Change{Op: dispatcher.OpDelete, Key: key, PK: pk})
		}
	}
	return list, nil
}

// ReadKeys scans primary keys from a result set and closes it. value converts a stored value to the source's representation.
func ReadKeys(
	found *sql.Rows, key []KeyColumn, value func(source string, stored any) (dispatcher.Value, error),
) (list [][]dispatcher.Column, err error) {
	defer func() { err = errors.Join(err, found.Close()) }()
	stored, into := make([]any, len(key)), make([]any, len(key))
	for i := range stored {
		into[i] = &stored[i]
	}
	for found.Next() {
		if err := found.Scan(into...); err != nil {
			return nil, err
		}
		pk := make([]dispatcher.Column, len(key))
		for i := range key {
			pk[i] = dispatcher.Column{Name: key[i].Name, Type: key[i].Type}
			pk[i].Value, err = value(key[i].Type, stored[i])
			if err != nil {
				return nil, err
			}
		}
		list = append(list, pk)
	}
	return list, found.Err()
}
