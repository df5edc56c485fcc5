package replica

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"slices"

	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/dispatcher/keycode"
	"github.com/weir-project/weir/fence/sqltoken"
	"github.com/weir-project/weir/fsm"
)

// write applies changes. A table that is missing is created, if that can be part of the transaction.
func (d *Database) write(ctx context.Context, tx sqltoken.Tx, table string, changes []dispatcher.Change, create bool) error {
	if len(changes) == 0 {
		return nil
	}
	at, err := d.layout(ctx, tx, table)
	if err != nil {
		return err
	}
	if at == nil {
		if !slices.ContainsFunc(changes, func(c dispatcher.Change) bool { return c.Op == dispatcher.OpUpsert }) {
			return nil // nothing was ever written, so nothing is to be deleted
		}
		if !create {
			return fmt.Errorf("table %s is gone from the sink; it is made anew with the next claim", table)
		}
		if err := d.createFor(ctx, tx, table, changes); err != nil {
			return err
		}
		if at, err = d.layout(ctx, tx, table); err != nil {
			return err
		}
	}
	if err := d.checkSideEffects(ctx, tx, table); err != nil {
		return err
	}
	if err := at.acceptAll(changes); err != nil {
		return err
	}
	if err := d.recordKey(ctx, tx, table, changes[0].PK); err != nil {
		return err
	}
	return d.Rows.Write(ctx, tx, at, changes)
}

// acceptAll refuses changes that do not fit the table.
func (l *Layout) acceptAll(changes []dispatcher.Change) error {
	for i := range changes {
		if op := changes[i].Op; op != dispatcher.OpUpsert && op != dispatcher.OpDelete {
			return fmt.Errorf("table %s: change of unknown kind %d", l.Name, op)
		}
		if i > 0 && sameShape(&changes[i-1], &changes[i]) {
			continue
		}
		if err := l.accept(&changes[i]); err != nil {
			return err
		}
	}
	return nil
}

// sameShape says whether two changes have the same columns, with the same types, and the same key: if one fits a table, so
// does the other.
func sameShape(a, b *dispatcher.Change) bool {
	same := func(x, y dispatcher.Column) bool { return x.Name == y.Name && x.Type == y.Type }
	return a.Op == b.Op && slices.EqualFunc(a.PK, b.PK, same) && slices.EqualFunc(a.Columns, b.Columns, same)
}

// deletePage is how many keys are looked at before the rows of the span among them are deleted; it bounds memory.
const deletePage = 1000

// deleteSpan deletes the rows whose key lies in span and returns their number. Which those are, only their key bytes
// tell: no database sorts as they do.
func (d *Database) deleteSpan(ctx context.Context, tx sqltoken.Tx, table string, span fsm.Span) (int, error) {
	at, err := d.layout(ctx, tx, table)
	if err != nil || at == nil {
		return 0, err
	}
	if err := d.checkSideEffects(ctx, tx, table); err != nil {
		return 0, err
	}
	if err := d.unhurried(ctx, tx); err != nil {
		return 0, err
	}
	if span == fsm.WholeTable() {
		result, err := tx.ExecContext(ctx, d.Delete+" "+d.QuoteTable(table))
		if err != nil {
			return 0, fmt.Errorf("delete %s: %w", table, err)
		}
		n, err := result.RowsAffected()
		return int(n), err
	}
	return d.deleteByKey(ctx, tx, at, span)
}

// deleteByKey scans a table's keys page by page and deletes those in span.
func (d *Database) deleteByKey(ctx context.Context, tx sqltoken.Tx, at *Layout, span fsm.Span) (int, error) {
	table := at.Name
	noted, err := d.registered(ctx, tx, table)
	if err != nil || len(noted.key) == 0 {
		return 0, err // without a recorded key no row was ever written
	}
	deleted := 0
	for after := []dispatcher.Column(nil); ; {
		page, err := d.Rows.Keys(ctx, tx, at, noted.key, after, deletePage)
		if err != nil {
			return 0, fmt.Errorf("read keys of %s: %w", table, err)
		}
		victims, err := deletions(page, span)
		if err != nil {
			return 0, fmt.Errorf("read keys of %s: %w", table, err)
		}
		if err := d.Rows.Write(ctx, tx, at, victims); err != nil {
			return 0, err
		}
		if deleted += len(victims); len(page) < deletePage {
			return deleted, nil
		}
		after = page[len(page)-1]
	}
}

func (d *Database) unhurried(ctx context.Context, tx sqltoken.Tx) error {
	if d.Unhurried == "" {
		return nil
	}
	return Exec(ctx, tx, d.Unhurried)
}

// deletions deletes those of some primary keys that lie in a span.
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

// ReadKeys reads primary keys that a query has found; value is a stored value as the source would have given it.
func ReadKeys(found *sql.Rows, key []KeyColumn, value func(source string, stored any) (dispatcher.Value, error)) (list [][]dispatcher.Column, err error) {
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
			if pk[i].Value, err = value(key[i].Type, stored[i]); err != nil {
				return nil, err
			}
		}
		list = append(list, pk)
	}
	return list, found.Err()
}
