package postgres

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/dispatcher/internal/changelog"
	"github.com/weir-project/weir/fsm"
)

// A sink needs whole rows, but pgoutput sends less in two cases. It omits generated columns, unless PostgreSQL 18 publishes
// them, and it omits a TOAST value that an update has not changed.
//
// An omitted TOAST value is no problem if the key stays the same: the change is marked as an update, and the sink keeps its
// value. But an update that changes the key becomes a delete and an insert, possibly in different spans, and the insert
// needs every value.
//
// The decoder first takes missing values from the old tuple, which has all columns under REPLICA IDENTITY FULL. It reads
// the rest from the source's table, with one query per chunk. Those values can be newer than the transaction; live.go
// explains why the replica still converges. Until it has, no sync point may be recorded, so such a change says how new it may
// be. A row whose xmin is the change's own transaction is not newer, which lets a busy table have sync points too.

// A chunk ends with the first row that reaches one of these limits.
const (
	chunkRows  = 2000
	chunkBytes = 2 << 20
)

// rowDecoder turns the row messages of a transaction, or of a [lookupBatch], into the changes of one span, chunk by chunk.
type rowDecoder struct {
	access *tableAccess
	span   fsm.Span
	xids   []uint32 // of the rows' transactions
	ends   []int    // in a lookupBatch, the end of each transaction's changes in the chunk
	// lookupAt is the position of the rows. A lookup is late if the event triggers have logged a change of the table after
	// it; see latelookup.go.
	lookupAt uint64
	yield    func([]dispatcher.Change) error

	shape      *rowShape
	chunk      []dispatcher.Change
	bytes      int
	incomplete []int // indexes of the changes that need a lookup
	lookedUp   int   // the bytes that lookups have returned
}

// decodeNow returns the changes of a spool that fits in memory.
func decodeNow(ctx context.Context, d rowDecoder, rows *spool, shapes []*rowShape) (changes []dispatcher.Change, err error) {
	if d.span == fsm.WholeTable() {
		d.chunk = make([]dispatcher.Change, 0, min(rows.rows, chunkRows))
	}
	d.yield = func(chunk []dispatcher.Change) error {
		if changes == nil {
			changes = chunk
		} else {
			changes = append(changes, chunk...)
		}
		return nil
	}
	err = d.decode(ctx, rows, shapes)
	return changes, err
}

// decodeLater returns a function for [dispatcher.Transaction.More] that decodes a spool from its file. The sink may call it
// repeatedly, so each call starts with a fresh decoder.
func decodeLater(d rowDecoder, rows spool, shapes []*rowShape) func(context.Context, func([]dispatcher.Change) error) error {
	return func(ctx context.Context, yield func([]dispatcher.Change) error) error {
		attempt := d
		attempt.yield = yield
		return attempt.decode(ctx, &rows, shapes)
	}
}

func (d *rowDecoder) decode(ctx context.Context, rows *spool, shapes []*rowShape) error {
	if err := rows.each(func(relation int, row []byte) error { return d.add(ctx, shapes[relation], row) }); err != nil {
		return err
	}
	return d.flush(ctx)
}

func (d *rowDecoder) add(ctx context.Context, shape *rowShape, row []byte) error {
	if shape != d.shape || len(d.chunk) >= chunkRows || d.bytes >= chunkBytes {
		if err := d.flush(ctx); err != nil {
			return err
		}
	}
	d.shape = shape
	return d.parse(row)
}

// parse appends the changes of a row message to the chunk.
func (d *rowDecoder) parse(row []byte) error {
	if len(row) == truncatedBytes {
		return skipAt(d.access.upstream.loc.rowTooLarge(d.shape.table))
	}
	d.bytes += len(row)
	oldTuple, newTuple, err := parseRow(row)
	if err != nil {
		return err
	}
	if p := d.change(oldTuple, newTuple, row[0] == 'U'); p != nil {
		return skipAt(p)
	}
	return nil
}

// columns converts a tuple to a row with all of the shape's columns. Those that the tuple omits are left zero; see
// isAbsent.
func (d *rowDecoder) columns(t tuple) (row []dispatcher.Column, p *changelog.Problem) {
	if t.data == nil {
		return nil, nil
	}
	row = make([]dispatcher.Column, len(d.shape.columns))
	for i := range min(t.columns, d.shape.sent) {
		if text, sent, _ := t.next(); sent { // parseRow has checked the lengths
			row[i], p = d.shape.value(i, text, nil)
			if p != nil {
				return nil, p
			}
		}
	}
	return row, nil
}

func isAbsent(c dispatcher.Column) bool { return c.Value.Kind == 0 }

// change appends the changes for one insert, update or delete. An insert has no old tuple, and a delete no new one. An
// update has an old tuple only if the key has changed or is TOASTed, or under REPLICA IDENTITY FULL.
func (d *rowDecoder) change(oldTuple, newTuple tuple, update bool) *changelog.Problem {
	old, oldProblem := d.columns(oldTuple)
	row, p := d.columns(newTuple)
	p = cmp.Or(p, oldProblem)
	if p != nil {
		return p
	}
	for i := range min(len(row), len(old)) {
		// The old tuple has NULL in every column outside the replica identity, so only its other values are real.
		if isAbsent(row[i]) && old[i].Value.Kind != dispatcher.KindNull {
			row[i] = old[i]
		}
	}
	sameKey := update && (old == nil || !slices.ContainsFunc(d.shape.key, func(i int) bool { return old[i].Value != row[i].Value }))
	if old != nil && !sameKey {
		key, p := d.shape.keyOf(old)
		if p != nil {
			return p
		}
		if d.span.Contains(key.Bytes) {
			d.chunk = append(d.chunk, dispatcher.Change{
				Op: dispatcher.OpDelete, Table: dispatcher.TableName(d.shape.table), Key: key.Bytes, PK: key.Columns,
			})
		}
	}
	if row == nil {
		return nil
	}
	return d.upsert(row, sameKey)
}

func (d *rowDecoder) upsert(row []dispatcher.Column, inPlace bool) *changelog.Problem {
	key, p := d.shape.keyOf(row)
	if p != nil || !d.span.Contains(key.Bytes) {
		return p
	}
	// Generated columns always need a lookup. Omitted TOAST values need one only if the key has changed, because a row that
	// stays in place keeps them at the sink.
	if d.shape.sent < len(row) || (!inPlace && slices.ContainsFunc(row, isAbsent)) {
		d.incomplete = append(d.incomplete, len(d.chunk))
	}
	change := d.shape.upsert(key, row)
	change.Update = inPlace
	d.chunk = append(d.chunk, change)
	return nil
}

func (d *rowDecoder) flush(ctx context.Context) error {
	if len(d.incomplete) > 0 {
		if err := d.lookUp(ctx); err != nil {
			return err
		}
	}
	if d.bytes == 0 {
		return nil
	}
	chunk := d.chunk
	d.chunk, d.bytes, d.incomplete = nil, 0, nil
	for i := range chunk {
		if c := &chunk[i]; slices.ContainsFunc(c.Columns, isAbsent) {
			// Either the row stays in place, or the lookup did not find it because a later change deletes it. In both cases
			// it is enough to update the known columns, if the sink has the row.
			c.Columns = slices.DeleteFunc(c.Columns, isAbsent)
			c.Update = true
		}
	}
	return d.yield(chunk)
}

// lookUp reads the values that the stream lacks from the table: generated columns, and the unchanged TOAST values of a row
// whose key has changed.
func (d *rowDecoder) lookUp(ctx context.Context) error {
	if err := d.access.upstream.loc.awaitVisible(ctx, d.xids...); err != nil {
		return err
	}
	wanted, byKey, keys := slices.Clone(d.shape.key), make(map[string][]int), make([][]string, len(d.incomplete))
	for n, i := range d.incomplete {
		c := &d.chunk[i]
		for at := range c.Columns {
			if isAbsent(c.Columns[at]) && (!c.Update || at >= d.shape.sent) && !slices.Contains(wanted, at) {
				wanted = append(wanted, at)
			}
		}
		values := make([]string, len(c.PK))
		for j := range c.PK {
			values[j] = printValue(c.PK[j].Value)
		}
		byKey[c.Key] = append(byKey[c.Key], i)
		keys[n] = values
	}
	return d.inTable(ctx, wanted, func(conn *pgconn.PgConn, now *liveTable, names []string) error {
		query, err := d.prepareLookUp(ctx, conn, &now.table, names, keys)
		if err != nil {
			return err
		}
		return d.runLookUp(ctx, conn, now, query, wanted, byKey)
	})
}

// runLookUp completes the chunk with the result of the query.
func (d *rowDecoder) runLookUp(ctx context.Context, conn *pgconn.PgConn, now *liveTable, query string, wanted []int, byKey map[string][]int) error {
	for _, i := range d.incomplete {
		d.chunk[i].ReadUpTo = now.readAt
	}
	result := conn.ExecParams(ctx, query, nil, nil, nil, nil)
	var p *changelog.Problem
	for p == nil && result.NextRow() {
		p = d.complete(wanted, result.Values(), byKey, now.changedAt > d.lookupAt)
	}
	switch _, err := result.Close(); {
	case isOutdatedLookup(err):
		return copyNeeded(d.shape.table, "has changed at the source")
	case err == nil && p != nil:
		return skipAt(p)
	default:
		return err
	}
}

// isOutdatedLookup reports whether a lookup may have failed because it has a column or a key from before a schema change, such as an enum
// label that has been renamed since. A copy does not depend on those. If the cause is another, the copy's own error names it.
func isOutdatedLookup(err error) bool {
	pg, ok := errors.AsType[*pgconn.PgError](err)
	return ok && (pg.Code == "42703" || strings.HasPrefix(pg.Code, "22")) // undefined_column, and the class data_exception
}

// prepareLookUp returns the query for the named columns and the xmin of the rows with the keys. The names begin with those of the key.
func (d *rowDecoder) prepareLookUp(ctx context.Context, conn *pgconn.PgConn, t *table, names []string, keys [][]string) (string, error) {
	key, err := d.access.keyOrder(ctx, conn, t)
	if err != nil {
		return "", err
	}
	key, same := key.arrange(names[:len(d.shape.key)])
	if !same {
		return "", copyNeeded(d.shape.table, "has another primary key at the source")
	}
	_, err = querySimple(ctx, conn, "SET LOCAL "+printPath)
	return fmt.Sprintf("SELECT %s, t.xmin FROM ONLY %s AS t WHERE %s", strings.Join(names, ", "), quoteTable(t.ref()), key.oneOf(keys)), err
}

// complete fills in the changes of one row that was looked up. late means that the table has been altered since, which can change a
// row's values and keep its xmin.
func (d *rowDecoder) complete(wanted []int, values [][]byte, byKey map[string][]int, late bool) (p *changelog.Problem) {
	if len(values) == 0 {
		return d.access.upstream.loc.rowTooLarge(d.shape.table)
	}
	row := make([]dispatcher.Column, len(d.shape.columns))
	for n, at := range wanted {
		d.lookedUp += len(values[n])
		row[at], p = d.shape.value(at, values[n], nil)
		if p != nil {
			return p
		}
	}
	key, p := d.shape.keyOf(row)
	for _, i := range byKey[key.Bytes] {
		for _, at := range wanted {
			if columns := d.chunk[i].Columns; isAbsent(columns[at]) {
				columns[at] = row[at]
			}
		}
		if !late && textRow(values).number(len(wanted)) == uint64(d.xidOf(i)) {
			d.chunk[i].ReadUpTo = 0
		}
	}
	return p
}

// xidOf returns the transaction of a change in the chunk.
func (d *rowDecoder) xidOf(change int) uint32 {
	n, _ := slices.BinarySearch(d.ends, change+1)
	return d.xids[n]
}
