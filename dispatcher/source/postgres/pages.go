package postgres

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"github.com/jackc/pglogrepl"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/dispatcher/schema"
	"github.com/weir-project/weir/dispatcher/source/internal/changelog"
)

// This file is the copy for pgoutput. Copying a large table takes hours, during which its dispatcher may be moved, split or
// killed, and the application may alter the table. One long snapshot, as in copy.go, would be lost with its session, and
// would hold back vacuum and block DDL until the end.
//
// The copy therefore reads pages in primary key order, each in its own short transaction. The sink stores each page
// together with a cursor, in the table's gap, so any node can continue after the last stored page.
//
// Pages come from different snapshots, all later than the reader's position P, which does not advance during the copy. The
// replica converges because of this invariant: every change that a page lacks is in the stream after P. These steps
// maintain it:
//
//  1. prepare adds the table to the publication. It then waits for the transactions that are writing to the table, because
//     pgoutput omits the changes that they made before the table was published.
//  2. next reads each page under a lock that blocks DDL, and checks that the table is still published and unchanged.
//  3. After the last page, the reader streams from P. Changes between P and a page's snapshot arrive a second time. They
//     are upserts and deletes in commit order, so each row ends with its latest value.
//
// Until the reader passes the snapshot of the last page, the table is a mix of older and newer rows. That page reports the
// position in [dispatcher.CopyProgress.ReadUpTo], so that the sink records no sync point before it.

// The width of the rows is not known in advance, so the first page has minPageRows rows. Each further page aims at
// pageBytes, and has at most four times as many rows as the one before.
const (
	minPageRows = 32
	maxPageRows = 16 << 10
	pageBytes   = 6 << 20 // of memory
)

// pageCursor is the JSON form of [dispatcher.Gap.After].
type pageCursor struct {
	// Key is the last key copied, in index order and as the server prints it.
	Key []string `json:"key"`
	// Base is the position at which the stream begins, if the anchor is newer than the copy's start position, and otherwise
	// 0. If a later reader has a higher base, the changes in between are lost, so it cannot keep the pages that were
	// copied.
	Base uint64 `json:"base,omitempty"`
}

// pagedCopy copies the gaps of one span, page by page.
type pagedCopy struct {
	access *tableAccess
	gaps   []dispatcher.Gap // still to copy
	at     uint64           // the reader's position
	base   uint64           // see pageCursor

	// table and definition are as of the first page.
	table      *table
	definition *schema.Table

	limit int
	total uint64 // estimated rows of gaps[0]
}

// prepare checks and publishes the table, and waits for its open writers. Afterwards the stream has every change that a
// page may lack.
func (c *pagedCopy) prepare(ctx context.Context) error {
	var t *liveTable
	err := c.access.query(ctx, "check", c.at, func(conn *pgconn.PgConn, now *liveTable) (err error) {
		t = now
		if cmp.Or(t.checkPublished(), t.checkRowSecurity()) != nil {
			return skipAt(cmp.Or(t.checkPublished(), t.checkRowSecurity()))
		}
		c.definition, err = readDefinition(ctx, conn, &t.table)
		return err
	})
	if err != nil {
		return err
	}
	u, action, open := c.access.upstream, fmt.Sprintf("publish table %v", t.ref()), ""
	err = u.loc.withLockRetry(ctx, action, func(conn *pgconn.PgConn) error {
		_, err := u.loc.publish(ctx, conn, u.anchor, t.ref())
		if err != nil && !isMissing(err) {
			return c.access.classify(err)
		}
		open, err = writers(ctx, conn, t.ref())
		return err
	})
	if err == nil && open != "{}" {
		err = u.loc.await(ctx, action, stillWriting, t.Schema, t.Name, open)
	}
	if err == nil {
		c.table, c.limit = &t.table, minPageRows
	}
	return err
}

// next returns the next page of the first gap.
func (c *pagedCopy) next(ctx context.Context) (changes []dispatcher.Change, progress *dispatcher.CopyProgress, err error) {
	if c.table == nil {
		if err := c.prepare(ctx); err != nil {
			return nil, nil, err
		}
	}
	gap := c.gaps[0]
	var after pageCursor
	if gap.After != "" && (json.Unmarshal([]byte(gap.After), &after) != nil || len(after.Key) != len(c.table.Key) || after.Base < c.base) {
		return nil, nil, copyNeeded(c.access.name, "has an unfinished copy that cannot be continued")
	}
	var p page
	err = c.access.query(ctx, "copy", c.at, func(conn *pgconn.PgConn, now *liveTable) (err error) {
		if !now.published || !reflect.DeepEqual(&now.table, c.table) {
			return copyNeeded(c.access.name, "has changed during its copy")
		}
		p, err = c.read(ctx, conn, &gap, after.Key)
		if err == nil && p.done {
			p.readUpTo, err = insertPosition(ctx, conn)
		}
		return err
	})
	if err != nil {
		return nil, nil, err
	}
	cursor, _ := json.Marshal(pageCursor{Key: p.last, Base: c.base}) // it cannot fail
	gap.After = string(cursor)
	gap.Rows += uint64(len(p.changes))
	progress = &dispatcher.CopyProgress{Gap: gap, Done: p.done, ReadUpTo: p.readUpTo, Table: c.definition, Total: max(c.total, gap.Rows)}
	c.limit = min(max(p.rows*pageBytes/max(p.bytes, 1), 1), 4*c.limit, maxPageRows)
	c.gaps[0] = gap
	if p.done {
		c.gaps = c.gaps[1:]
		c.total = 0
		c.limit = minPageRows
	}
	return p.changes, progress, nil
}

// page is the result of one query.
type page struct {
	changes     []dispatcher.Change // within the gap
	rows, bytes int                 // of all rows up to last
	last        []string
	done        bool
	readUpTo    uint64 // if done; see [dispatcher.CopyProgress]

	text    textArena
	columns []dispatcher.Column // allocated and not yet used
}

// rowsPerBlock is how many rows share the allocation of their columns.
const rowsPerBlock = 64

func (c *pagedCopy) read(ctx context.Context, conn *pgconn.PgConn, gap *dispatcher.Gap, after []string) (p page, err error) {
	ranges := []string{"true"}
	if after != nil {
		key, err := c.access.keyOrder(ctx, conn, c.table)
		if err != nil {
			return p, err
		}
		ranges = key.after(after)
	}
	from := func(condition string) string {
		return " FROM ONLY " + quoteTable(c.table.ref()) + where(append(c.table.spanFilter(gap.Span), "("+condition+")"))
	}
	// Without statistics, the planner may prefer to sort the whole table for each page.
	if _, err := querySimple(ctx, conn, "SET LOCAL enable_sort = off; SET LOCAL "+printPath); err != nil {
		return p, err
	}
	if c.total == 0 {
		left, err := estimate(ctx, conn, from(strings.Join(ranges, " OR ")))
		if err != nil {
			return p, err
		}
		c.total = gap.Rows + left
	}
	var problem *changelog.Problem
	shape, last := shapeOfTable(c.table), []dispatcher.Column(nil)
	p.changes = make([]dispatcher.Change, 0, c.limit)
	hasRoom := func() bool { return problem == nil && p.rows < c.limit && p.bytes < 2*pageBytes }
	for i := 0; i < len(ranges) && hasRoom(); i++ {
		result := conn.ExecParams(ctx, "SELECT "+selectList(c.table.Columns)+from(ranges[i])+
			" ORDER BY "+selectList(c.table.indexKey())+" LIMIT "+strconv.Itoa(c.limit-p.rows), nil, nil, nil, nil)
		for hasRoom() && result.NextRow() {
			last, problem = p.add(c, shape, gap, result.Values())
		}
		if _, err := result.Close(); err != nil {
			return p, err
		}
	}
	if problem != nil {
		return p, skipAt(problem)
	}
	p.last, p.done = c.printKey(last), hasRoom()
	return p, nil
}

// add appends a row to the page if it lies within the gap, and returns the columns of its key in any case.
func (p *page) add(c *pagedCopy, shape *rowShape, gap *dispatcher.Gap, values [][]byte) ([]dispatcher.Column, *changelog.Problem) {
	if len(values) == 0 {
		return nil, c.access.upstream.loc.rowTooLarge(c.access.name)
	}
	if len(p.columns) == 0 {
		p.columns = make([]dispatcher.Column, rowsPerBlock*len(values))
	}
	columns := p.columns[:len(values):len(values)]
	p.columns = p.columns[len(values):]
	p.bytes += changeOverhead
	for i, raw := range values {
		var problem *changelog.Problem
		columns[i], problem = shape.value(i, raw, &p.text)
		if problem != nil {
			return nil, problem
		}
		p.bytes += len(raw) + columnOverhead
	}
	key, problem := shape.sharedKeyOf(columns)
	p.rows++
	if problem == nil && gap.Span.Contains(key.Bytes) {
		p.changes = append(p.changes, shape.upsert(key, columns))
	}
	return key.Columns, problem
}

// printKey returns a key's values in index order.
func (c *pagedCopy) printKey(key []dispatcher.Column) (printed []string) {
	for _, want := range c.table.indexKey() {
		if i := slices.IndexFunc(key, func(have dispatcher.Column) bool { return have.Name == want.Name }); i >= 0 {
			printed = append(printed, printValue(key[i].Value))
		}
	}
	return printed
}

// insertPosition returns the end of the WAL. Every transaction that an earlier snapshot sees has committed before it.
func insertPosition(ctx context.Context, conn *pgconn.PgConn) (uint64, error) {
	row, err := singleRow(queryParams(ctx, conn, "SELECT pg_current_wal_insert_lsn()"))
	if err != nil {
		return 0, err
	}
	lsn, err := pglogrepl.ParseLSN(row.at(0))
	return uint64(lsn), err
}

// estimate returns the planner's row count for a FROM clause.
func estimate(ctx context.Context, conn *pgconn.PgConn, from string) (uint64, error) {
	row, err := singleRow(queryParams(ctx, conn, "EXPLAIN (FORMAT JSON) SELECT"+from))
	if err != nil {
		return 0, err
	}
	var plans [1]struct {
		Plan struct {
			Rows float64 `json:"Plan Rows"`
		}
	}
	err = json.Unmarshal(row[0], &plans)
	return uint64(plans[0].Plan.Rows), err
}
