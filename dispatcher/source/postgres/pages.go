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
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/dispatcher/internal/changelog"
	"github.com/weir-project/weir/dispatcher/schema"
	"github.com/weir-project/weir/fsm"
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

	// A table of at most smallTableBytes on disk cannot have many wide rows. Its first page has up to smallTableRows rows, so
	// that one transaction usually copies all of it.
	smallTableBytes = 64 << 10
	smallTableRows  = 1024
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

	raw bool // pages may be raw; see page.go
	// wantsBinary is nil if pages must not be binary. sample is a row of the first raw page, or nil.
	wantsBinary func() bool
	sample      *dispatcher.Change

	inSpan    bool // the previous page had rows of gaps[0]
	lineBytes int  // raw bytes per row of the previous page
	limit     int
	total     copyTotal // of gaps[0]
}

// prepare checks and publishes the table, and waits for its open writers. Afterwards the stream has every change that a
// page may lack.
func (c *pagedCopy) prepare(ctx context.Context) error {
	var t *liveTable
	var open string
	err := c.access.query(ctx, "check", c.at, func(conn *pgconn.PgConn, now *liveTable) (err error) {
		t = now
		if err := checkBeforeCopy(ctx, conn, t); err != nil {
			return err
		}
		c.definition, err = readDefinition(ctx, conn, &t.table)
		if err == nil {
			c.limit, err = firstLimit(ctx, conn, &t.table)
		}
		if err == nil && t.published { // as are all tables with which a changefeed is created
			open, err = writers(ctx, conn, t.ref())
		}
		return err
	})
	if err != nil {
		return err
	}
	u, action := c.access.upstream, fmt.Sprintf("publish table %v", t.ref())
	if !t.published {
		err = u.loc.withLockRetry(ctx, action, func(conn *pgconn.PgConn) error {
			_, err := u.loc.publish(ctx, conn, u.anchor, t.ref())
			if err != nil && !isMissing(err) {
				return c.access.classify(err)
			}
			open, err = writers(ctx, conn, t.ref())
			return err
		})
	}
	if err == nil && open != "{}" {
		err = u.loc.await(ctx, action, stillWriting, t.Schema, t.Name, open)
	}
	if err == nil {
		c.table = &t.table
	}
	return err
}

// checkBeforeCopy returns the error that skips a table which cannot be copied, or must not join.
func checkBeforeCopy(ctx context.Context, conn *pgconn.PgConn, t *liveTable) error {
	if p := cmp.Or(t.checkPublished(), t.checkRowSecurity()); p != nil {
		return skipAt(p)
	}
	if t.published { // a table that is being replicated goes on
		return nil
	}
	return refuseUndetected(ctx, conn, &t.table)
}

// firstLimit returns the number of rows for the first page of a copy.
func firstLimit(ctx context.Context, conn *pgconn.PgConn, t *table) (int, error) {
	row, err := singleRow(queryPrepared(ctx, conn,
		"SELECT pg_relation_size(oid) + coalesce(pg_relation_size(nullif(reltoastrelid, 0)), 0) <= $2::bigint FROM pg_class WHERE oid = $1::oid",
		strconv.FormatUint(uint64(t.OID), 10), strconv.Itoa(smallTableBytes)))
	if err == nil && row.at(0) == "t" {
		return smallTableRows, nil
	}
	return minPageRows, err
}

// next returns the next page of the first gap.
func (c *pagedCopy) next(ctx context.Context) (tx dispatcher.Transaction, err error) {
	if c.table == nil {
		if err := c.prepare(ctx); err != nil {
			return tx, err
		}
	}
	gap := c.gaps[0]
	var after pageCursor
	if gap.After != "" && (json.Unmarshal([]byte(gap.After), &after) != nil || len(after.Key) != len(c.table.Key) || after.Base < c.base) {
		return tx, copyNeeded(c.access.name, "has an unfinished copy that cannot be continued")
	}
	var p *page
	err = c.access.query(ctx, "copy", c.at, func(conn *pgconn.PgConn, now *liveTable) (err error) {
		if !now.published || !reflect.DeepEqual(&now.table, c.table) {
			return copyNeeded(c.access.name, "has changed during its copy")
		}
		p, err = c.read(ctx, conn, &gap, after.Key)
		if err == nil && p.abandoned {
			c.wantsBinary = nil // more rows are likely to be as large, and each would have its page read twice
			p, err = c.read(ctx, conn, &gap, after.Key)
		}
		if err == nil && p.done {
			p.readUpTo, err = insertPosition(ctx, conn)
		}
		return err
	})
	if err != nil {
		return tx, err
	}
	tx.Raw, err = p.rawPage(c.sample)
	if err != nil {
		return tx, err
	}
	if tx.Raw != nil && c.sample == nil {
		c.sample = new(tx.Raw.Sample)
	}
	cursor, _ := json.Marshal(pageCursor{Key: p.cursorKey(c.table), Base: c.base}) // it cannot fail
	gap.After = string(cursor)
	gap.Rows += uint64(p.kept)
	tx.Changes, tx.Copied = p.changes, true
	tx.Copy = &dispatcher.CopyProgress{Gap: gap, Done: p.done, ReadUpTo: p.readUpTo, Table: c.definition, Total: c.total.after(gap.Rows, p.done)}
	c.advance(gap, p)
	return tx, nil
}

// advance prepares for the page after p. gap is as of p's last row.
func (c *pagedCopy) advance(gap dispatcher.Gap, p *page) {
	most := maxPageRows
	if p.raw {
		most *= rawGrowth
	}
	c.limit = min(max(p.rows*pageBytes/max(p.bytes, 1), 1), 4*c.limit, most)
	c.gaps[0] = gap
	c.lineBytes = len(p.lines) / max(p.rows, 1)
	c.inSpan = p.kept > 0 && !p.done
	if p.done {
		c.gaps = c.gaps[1:]
		c.total = copyTotal{}
		c.limit = minPageRows
	}
}

// newPage returns an empty page with room for the rows that are expected.
func (c *pagedCopy) newPage(gap *dispatcher.Gap) *page {
	p := &page{shape: shapeOfTable(c.table), span: gap.Span, raw: c.raw, lastKey: make([][]byte, len(c.table.Key))}
	p.binary = c.sample != nil && c.wantsBinary != nil && c.wantsBinary()
	if c.raw {
		p.lines = make([]byte, 0, c.limit*c.lineBytes*9/8)
	} else {
		p.changes = make([]dispatcher.Change, 0, c.limit)
	}
	return p
}

// selection returns the conditions for the rest of a gap: the ranges of the index to read in turn, and a filter for all of them.
func (c *pagedCopy) selection(ctx context.Context, conn *pgconn.PgConn, span fsm.Span, after []string) (ranges, filter []string, err error) {
	ranges = []string{"true"}
	if after != nil {
		key, err := c.access.keyOrder(ctx, conn, c.table)
		if err != nil {
			return nil, nil, err
		}
		ranges = key.after(after)
	}
	// The cursor has passed the span's start. Given both, the server may begin each scan of a composite key at the start.
	if c.inSpan && c.table.key()[0].Number == c.table.Key[0] {
		span.Start = ""
	}
	filter, err = c.access.spanConditions(ctx, conn, c.table, span)
	return ranges, filter, err
}

func (c *pagedCopy) read(ctx context.Context, conn *pgconn.PgConn, gap *dispatcher.Gap, after []string) (*page, error) {
	ranges, filter, err := c.selection(ctx, conn, gap.Span, after)
	if err != nil {
		return nil, err
	}
	within := func(condition string) string { return where(append(slices.Clip(filter), "("+condition+")")) }
	// Without statistics, the planner may prefer to sort the whole table for each page.
	if _, err := querySimple(ctx, conn, "SET LOCAL enable_sort = off; SET LOCAL "+printPath); err != nil {
		return nil, err
	}
	var problem *changelog.Problem
	p := c.newPage(gap)
	hasRoom := func() bool { return problem == nil && !p.abandoned && p.rows < c.limit && p.bytes < 2*pageBytes }
	list, formats := p.selection(c.table)
	check := keyCheckOf(conn, c.table)
	if check != "" && formats != nil {
		formats = append(formats, pgx.TextFormatCode)
	}
	for i := 0; i < len(ranges) && hasRoom(); i++ {
		result := conn.ExecParams(ctx, "SELECT "+list+string(check)+" FROM ONLY "+quoteTable(c.table.ref())+within(ranges[i])+
			" ORDER BY "+selectList(c.table.indexKey())+" LIMIT "+strconv.Itoa(c.limit-p.rows), nil, nil, nil, formats)
		for hasRoom() && result.NextRow() {
			problem = c.addRow(p, check, result.Values())
		}
		if _, err := result.Close(); err != nil {
			return nil, err
		}
	}
	if problem != nil {
		return nil, skipAt(problem)
	}
	p.done = hasRoom()
	if p.done || p.abandoned {
		return p, nil
	}
	return p, c.total.update(ctx, conn, c.table, within(strings.Join(ranges, " OR ")), gap.Rows, p)
}

func (c *pagedCopy) addRow(p *page, check keyCheck, values [][]byte) *changelog.Problem {
	if len(values) == 0 { // see sizeLimiter
		return c.access.upstream.loc.rowTooLarge(c.access.name)
	}
	values, problem := check.apply(c.table, values)
	if problem != nil {
		return problem
	}
	return p.add(values)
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
