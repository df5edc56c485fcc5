package postgres

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/dispatcher/internal/changelog"
	"github.com/weir-project/weir/dispatcher/keycode"
	"github.com/weir-project/weir/dispatcher/schema"
	"github.com/weir-project/weir/fsm"
)

// This file is the initial copy for wal2json; pages.go is the one for pgoutput. A sink that is fed by wal2json records no
// gaps, so the copy cannot be resumed, and reads the whole span from one snapshot:
//
//  1. Import a snapshot that was taken at or after the reader's start position (snapshot.go).
//  2. Lock the table against DDL, and note the end of the WAL as limit.
//  3. Scan the stream from the start position to limit. If it alters the table, stop: the copied rows would have the new
//     columns, but reach the sink before the barrier that adds them.
//  4. Deliver the rows in batches, all at the start position. An interrupted copy therefore starts again from the
//     beginning.
//
// The reader then streams from the start position. It repeats the changes that the snapshot already contained, in commit
// order, so the replica converges by the time the reader passes the snapshot.

// copyRows is the batch size of an initial copy.
const copyRows = 500

// tableCopy is the initial copy of a span, read from one snapshot.
type tableCopy struct {
	upstream *upstream
	spec     *dispatcher.SourceSpec
	snapshot *exportedSnapshot
	borrowed *pooledConn
	conn     *pgconn.PgConn // of borrowed
	table    *table
	check    keyCheck
	rows     *pgconn.ResultReader // nil if the table is missing or fully read
	limit    uint64               // end of the WAL once the table was locked against DDL

	out  chan copiedRows
	stop context.CancelFunc
	done chan struct{}
}

// copiedRows is a batch of rows or an error. An empty batch ends the copy.
type copiedRows struct {
	changes []dispatcher.Change
	err     error
}

// startCopy starts a copy in the background. The caller must close it.
func startCopy(u *upstream, spec *dispatcher.SourceSpec) *tableCopy {
	ctx, stop := context.WithCancel(context.Background())
	c := &tableCopy{upstream: u, spec: spec, out: make(chan copiedRows), stop: stop, done: make(chan struct{})}
	go c.run(ctx)
	return c
}

// run waits until fewer than maxCopies copies are running, and then reads the table and sends its batches to c.out. DDL on
// the table is blocked until run returns.
func (c *tableCopy) run(ctx context.Context) {
	defer close(c.done)
	pool := c.upstream.pool
	if pool.copies.acquire(ctx) != nil {
		return
	}
	defer pool.copies.release()
	if pool.slow.acquire(ctx) != nil {
		return
	}
	defer pool.slow.release()
	defer c.release()
	err := c.start(ctx)
	if err == nil {
		err = c.checkWindow(ctx)
	}
	for {
		next := copiedRows{err: err}
		if err == nil {
			next.changes, next.err = c.next()
		}
		select {
		case c.out <- next:
		case <-ctx.Done():
			return
		}
		if next.err != nil || len(next.changes) == 0 {
			return
		}
	}
}

// close cancels the copy and waits for it to stop.
func (c *tableCopy) close() {
	c.stop()
	<-c.done
}

func (c *tableCopy) release() {
	if c.borrowed != nil {
		c.borrowed.release() // this closes the connection, which is in a transaction
	}
	if c.snapshot != nil {
		c.upstream.snapshots.release(c.snapshot)
	}
}

func (c *tableCopy) start(ctx context.Context) (err error) {
	loc := &c.upstream.loc
	c.snapshot, err = c.upstream.snapshots.acquire(ctx, c.spec.Start.TS)
	if err != nil {
		return err
	}
	if t, ok := c.spec.Timeline.(*placementTimeline); ok {
		raise(&t.horizon, c.snapshot.at)
	}
	c.borrowed, err = loc.borrowLive(ctx)
	if err != nil {
		return err
	}
	c.conn = c.borrowed.conn
	_, err = querySimple(ctx, c.conn, "BEGIN ISOLATION LEVEL REPEATABLE READ READ ONLY; SET TRANSACTION SNAPSHOT '"+c.snapshot.name+"'")
	if err != nil {
		return loc.translateError("use a snapshot", err)
	}
	name := c.spec.Table.Ref()
	exists, err := c.lock(ctx, name)
	if err != nil {
		return loc.translateError(fmt.Sprintf("lock table %v against schema changes", name), err)
	}
	c.limit, err = walEnd(ctx, c.conn)
	if err != nil {
		return loc.translateError("get the current WAL position", err)
	}
	if !exists {
		return nil
	}
	return c.query(ctx, name)
}

// lock blocks DDL on the table until the session ends, and reports whether the table exists.
func (c *tableCopy) lock(ctx context.Context, name fsm.TableRef) (exists bool, err error) {
	if _, err := querySimple(ctx, c.conn, "SAVEPOINT before_lock"); err != nil {
		return false, err
	}
	_, err = querySimple(ctx, c.conn, "LOCK TABLE ONLY "+quoteTable(name)+" IN ACCESS SHARE MODE")
	if hasCode(err, codeNoTable) || hasCode(err, codeNoSchema) {
		_, err = querySimple(ctx, c.conn, "ROLLBACK TO SAVEPOINT before_lock")
		return false, err
	}
	return err == nil, err
}

func (c *tableCopy) query(ctx context.Context, name fsm.TableRef) error {
	loc := &c.upstream.loc
	var err error
	c.table, err = readTable(ctx, c.conn, name)
	if err != nil {
		return loc.translateError("read the catalog", err)
	}
	if c.table == nil {
		return fmt.Errorf("%s: the catalog does not have table %v, which is locked", loc.describe(), name)
	}
	if p := cmp.Or(c.table.checkCopy(), c.table.checkWal2jsonKey(), c.table.checkTypeNames()); p != nil {
		return loc.stopAt(p)
	}
	if _, err := querySimple(ctx, c.conn, "SET LOCAL "+printPath); err != nil {
		return loc.translateError("read the catalog", err)
	}
	c.check = keyCheckOf(c.conn, c.table)
	c.rows = c.conn.ExecParams(ctx, "SELECT "+selectList(c.table.Columns)+string(c.check)+" FROM ONLY "+quoteTable(name)+
		where(c.table.spanFilter(c.spec.Span)), nil, nil, nil, nil)
	return nil
}

// spanFilter returns SQL conditions that exclude most rows outside the span, to save reading them. That is possible only if
// the first key column is an integer, because the server then sorts it in the same order as encoded keys. The conditions
// ignore the other key columns, so the caller must still check each row's key.
func (t *table) spanFilter(span fsm.Span) (conditions []string) {
	first := t.key()[0]
	if keycode.ClassOf(first.declared()) != keycode.ClassInteger {
		return nil
	}
	for _, bound := range []struct{ key, compare string }{
		{span.Start, " OPERATOR(pg_catalog.>=) "}, {span.End, " OPERATOR(pg_catalog.<=) "},
	} {
		values := strings.Trim(keycode.Describe(bound.key), "()")
		value, _, _ := strings.Cut(values, ",")
		// The span may have been split while the key had another type. Use the bound only if it is an encoded integer.
		if key, err := keycode.Parse(value, []string{"bigint"}); err == nil && strings.HasPrefix(bound.key, key) {
			conditions = append(conditions, quote(first.Name)+bound.compare+value)
		}
	}
	return conditions
}

func where(conditions []string) string {
	if len(conditions) == 0 {
		return ""
	}
	return " WHERE " + strings.Join(conditions, " AND ")
}

// next returns the next batch, which is empty at the end.
func (c *tableCopy) next() ([]dispatcher.Change, error) {
	var changes []dispatcher.Change
	for c.rows != nil && len(changes) < copyRows {
		if !c.rows.NextRow() {
			_, err := c.rows.Close()
			c.rows = nil
			if err != nil {
				return nil, c.upstream.loc.translateError(fmt.Sprintf("copy table %v", c.table.ref()), err)
			}
			break
		}
		change, p := c.change(c.rows.Values())
		if p != nil {
			return nil, c.upstream.loc.stopAt(p)
		}
		if c.spec.Span.Contains(change.Key) {
			changes = append(changes, change)
		}
	}
	return changes, nil
}

// change converts a row to the change that the log would carry for it.
func (c *tableCopy) change(values [][]byte) (dispatcher.Change, *changelog.Problem) {
	if len(values) == 0 {
		return dispatcher.Change{}, c.upstream.loc.rowTooLarge(c.table.ref())
	}
	values, p := c.check.apply(c.table, values)
	if p != nil {
		return dispatcher.Change{}, p
	}
	change := dispatcher.Change{Op: dispatcher.OpUpsert, Table: c.spec.Table, Columns: make([]dispatcher.Column, len(values))}
	for i, raw := range values {
		col := &c.table.Columns[i]
		declared := col.shortType()
		value := dispatcher.Value{Kind: dispatcher.KindNull}
		if raw != nil {
			var err error
			value, err = changelog.PrintedValue(declared, string(raw))
			if err != nil {
				return change, &changelog.Problem{Reason: ReasonTable, Text: fmt.Sprintf("column %s of table %v: %v", col.Name, c.table.ref(), err)}
			}
		}
		change.Columns[i] = dispatcher.Column{Name: col.Name, Type: declared, Value: value}
		if c.table.inKey(col) {
			change.PK = append(change.PK, change.Columns[i])
		}
	}
	key, p := changelog.KeyOf(c.table.ref(), change.PK)
	change.Key = key.Bytes
	return change, p
}

// checkWindow scans the WAL from the start position to limit for schema changes to the table. The copied rows would have the
// layout after such a change, but reach the replica before it.
func (c *tableCopy) checkWindow(ctx context.Context) error {
	from, name := c.spec.Start, c.spec.Table.Ref()
	cur, err := c.upstream.join(ctx, from, noTable, true)
	if err != nil {
		return err
	}
	defer func() { c.upstream.leave(cur) }()
	for {
		t, end, notify, err := cur.poll()
		switch {
		case errors.Is(err, errBehind):
			next, err := c.upstream.join(ctx, from, noTable, true)
			if err != nil {
				return err
			}
			c.upstream.leave(cur)
			cur = next
		case err != nil:
			return err
		case notify != nil && end >= c.limit:
			return nil
		case notify != nil:
			select {
			case <-notify:
			case <-ctx.Done():
				return context.Cause(ctx)
			}
		case t.open != nil && t.open.TS > c.limit:
			return nil
		case t.open == nil || t.open.TS <= from.TS:
		case t.commit:
			from = changelog.EventAt(t.open.TS)
		default:
			if change := changelog.SchemaChange(t.line); change != nil && outdates(&change.Parsed, name) {
				return c.upstream.loc.stopAt(&changelog.Problem{
					Reason: ReasonCopyOutdated,
					Text: fmt.Sprintf("table %v was altered after it was added to the changefeed and before its initial copy (%s)",
						name, change.Event().Statement),
					NextStep: "remove it and add it again: weir table drop, weir table add",
				})
			}
		}
	}
}

// outdates reports whether rows copied after a schema change are incompatible with the replica before it.
func outdates(c *schema.Change, name fsm.TableRef) bool {
	switch c.Kind {
	case schema.KindAlter, schema.KindRename, schema.KindUnsupported, schema.KindMigration:
		return c.Concerns(name)
	case schema.KindNothing, schema.KindCreate, schema.KindDrop, schema.KindTruncate:
		return false
	default:
		return true
	}
}
