package postgres

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/dispatcher/internal/changelog"
	"github.com/weir-project/weir/fsm"
)

// Copies, lookups and repairs query a table as it is now, which is later than the reader's position in the stream.
//
// Rows that are too new do no harm. The stream goes on to deliver every change in between, in order, so the replica
// converges. A definition that is too new does harm, because the rows would have columns that the replica gets only at a
// later barrier.
//
// tableAccess.query therefore locks the table, and compares the position of its last logged schema change with the
// reader's. If the change is later, the span is skipped with [dispatcher.ReasonCopyDeferred]. Its barrier then resets the
// table, and starts a new copy. Only lookups can usually go on; see latelookup.go.

// liveTable is a table's current state.
type liveTable struct {
	table

	published bool
	// changedAt is the LSN of the event triggers' last message about the table, or 0.
	changedAt uint64
	// unflushed is the end of the WAL when the table was read, or "" if all of it had been flushed.
	unflushed string
	// readAt is the end of the WAL just before that, flushed or not.
	readAt uint64
}

// readLiveTable returns nil if the table does not exist. catalog says whether the event triggers are installed.
func readLiveTable(ctx context.Context, conn *pgconn.PgConn, name fsm.TableRef, publication string, catalog bool) (*liveTable, error) {
	t, err := readTable(ctx, conn, name)
	if t == nil || err != nil {
		return nil, err
	}
	changedAt := "0"
	if catalog {
		changedAt = "coalesce((SELECT changed_at - '0/0' FROM weir_source.definitions WHERE id = $1::oid), 0)"
	}
	row, err := singleRow(queryPrepared(ctx, conn, "SELECT "+changedAt+", EXISTS (SELECT FROM pg_publication_rel JOIN pg_publication p "+
		"ON p.oid = prpubid WHERE prrelid = $1::oid AND pubname = $2), pg_current_wal_insert_lsn() - '0/0', "+unflushedWAL,
		strconv.FormatUint(uint64(t.OID), 10), publication))
	if err != nil {
		return nil, err
	}
	live := &liveTable{table: *t, published: row.at(1) == "t", unflushed: row.at(3)}
	live.readAt, err = strconv.ParseUint(row.at(2), 10, 64)
	if err != nil {
		return nil, err
	}
	live.changedAt, err = strconv.ParseUint(row.at(0), 10, 64)
	return live, err
}

// tableAccess queries one table on behalf of a reader. It is safe for concurrent use.
type tableAccess struct {
	upstream *upstream
	name     fsm.TableRef
	oid      uint32 // if it is not zero, no other table may be read
	catalog  bool   // the event triggers are installed

	key atomic.Pointer[cachedKey] // see keyOrder

	timeline *placementTimeline        // nil if the sink stores no marks
	wait     atomic.Pointer[time.Time] // since when the reader has been waiting for the standbys
}

// query runs fn in a read-only transaction that blocks DDL on the table. If the table is missing or was altered after the
// position ts, it returns an error that skips the span instead. When query succeeds, everything that fn has read is durable
// at the source and its synchronized standbys; see durable.go and failover.go.
func (a *tableAccess) query(ctx context.Context, action string, ts uint64, fn func(*pgconn.PgConn, *liveTable) error) error {
	return a.queryAs(ctx, a.name, action, ts, fn)
}

// queryAs is query for a table that may have been renamed.
func (a *tableAccess) queryAs(ctx context.Context, name fsm.TableRef, action string, ts uint64, fn func(*pgconn.PgConn, *liveTable) error) error {
	var unconfirmed error
	var readAt uint64
	err := a.upstream.loc.query(ctx, fmt.Sprintf("%s table %v", action, name), func(conn *pgconn.PgConn) error {
		// The first attempt lost its connection before its result was known to be durable. The source may have crashed, and
		// fn may have passed that result on, so a second attempt must not hide the failure.
		if unconfirmed != nil {
			return unconfirmed
		}
		t, err := a.lock(ctx, conn, name, ts)
		if err != nil {
			return a.classify(err)
		}
		readAt = t.readAt
		err = fn(conn, t)
		if err == nil {
			err = awaitFlush(ctx, conn, t.unflushed)
		}
		if t.unflushed != "" && conn.IsClosed() {
			unconfirmed = err
		}
		return a.classifyRead(err)
	})
	if err != nil {
		return err
	}
	return a.dependOn(ctx, readAt)
}

// lock begins the transaction of query.
func (a *tableAccess) lock(ctx context.Context, conn *pgconn.PgConn, name fsm.TableRef, ts uint64) (t *liveTable, err error) {
	// LOCK TABLE takes no snapshot, so the transaction's snapshot is taken once the lock is held. A snapshot from before a
	// rewrite or a TRUNCATE would see the table as empty.
	_, err = querySimple(ctx, conn, "BEGIN ISOLATION LEVEL REPEATABLE READ READ ONLY; "+shortLockWait+
		"LOCK TABLE ONLY "+quoteTable(name)+" IN ACCESS SHARE MODE")
	if err == nil {
		t, err = readLiveTable(ctx, conn, name, a.upstream.anchor, a.catalog)
	}
	switch {
	case err != nil && !isMissing(err):
		return nil, err
	case t == nil && !a.catalog:
		return nil, skipAt(&changelog.Problem{
			Reason:   ReasonUnknownTable,
			Text:     fmt.Sprintf("the source has no table %v", name),
			NextStep: "create it",
		})
	case t == nil || t.changedAt > ts || (a.oid != 0 && t.OID != a.oid):
		return nil, copyDeferred(name)
	default:
		return t, nil
	}
}

// classify converts a permanent error that concerns only this table into one that skips it, so that other tables go on.
func (a *tableAccess) classify(err error) error {
	reason, remedy := "", ""
	switch {
	case hasCode(err, codeNoPrivilege):
		reason, remedy = ReasonNoRight, "GRANT SELECT on it to the source's user, who must also own it unless weir source install has been run"
	case hasCode(err, "54000"): // program_limit_exceeded
		return skipAt(a.upstream.loc.rowTooLarge(a.name))
	case hasCode(err, "22P05"), hasCode(err, "22021"): // untranslatable_character, character_not_in_repertoire
		reason, remedy = ReasonEncoding, "correct the value"
	default:
		return err
	}
	return skipAt(&changelog.Problem{
		Reason:   reason,
		Text:     fmt.Sprintf("table %v at the source: %v", a.name, err),
		NextStep: remedy,
	})
}

// classifyRead is classify for an error of a query that has read the locked table. Its values, its types or its generated columns are
// then the cause of any error that a retry would repeat.
func (a *tableAccess) classifyRead(err error) error {
	err = a.classify(err)
	pg, fromServer := errors.AsType[*pgconn.PgError](err)
	// These are the classes of bad data, unsupported features, invalid statements, exceeded limits and failed functions, and the codes
	// of corruption. A table can go missing in spite of its lock, because its schema can be renamed.
	lasting := []string{"22", "0A", "42", "54", "2F", "38", "39", "P0", "XX001", "XX002"}
	if !fromServer || isMissing(err) || !slices.ContainsFunc(lasting, func(class string) bool { return strings.HasPrefix(pg.Code, class) }) {
		return err
	}
	return skipAt(&changelog.Problem{
		Reason:   ReasonTable,
		Text:     fmt.Sprintf("table %v cannot be read at the source: %s (SQLSTATE %s)", a.name, pg.Message, pg.Code),
		NextStep: "correct the table or its rows",
	})
}

// copyDeferred returns the error that skips a table until a barrier that is already in the WAL.
func copyDeferred(name fsm.TableRef) error {
	return skipAt(&changelog.Problem{Reason: dispatcher.ReasonCopyDeferred, Text: fmt.Sprintf(
		"table %v is missing or has changed at the source, and is copied after that change", name)})
}

// copyNeeded returns the error for a table whose replica cannot follow the stream. The dispatcher then requests a new copy.
func copyNeeded(name fsm.TableRef, why string) error {
	return skipAt(&changelog.Problem{Reason: dispatcher.ReasonCopyNeeded, Text: fmt.Sprintf("table %v %s", name, why)})
}

// writersOfTable selects the locks of the transactions that are writing to the table $1.$2.
const writersOfTable = `FROM pg_locks WHERE locktype = 'relation' AND granted AND mode = 'RowExclusiveLock'
	AND database = (SELECT oid FROM pg_database WHERE datname = current_database()) AND relation = (SELECT table_oid FROM ` + tableOID + `)`

// stillWriting is true until the transactions in $3, a result of writers, have ended. A prepared transaction keeps its
// virtual id only until the server restarts, so the condition waits for every prepared writer, which has no pid.
const stillWriting = "EXISTS (SELECT " + writersOfTable + " AND (virtualtransaction = ANY ($3::text[]) OR pid IS NULL))"

// writers returns the virtual ids of the transactions that are writing to a table, as an array literal. A transaction
// releases its locks only after its commit is visible, so once those locks are gone, queries see all of its changes.
func writers(ctx context.Context, conn *pgconn.PgConn, name fsm.TableRef) (string, error) {
	row, err := singleRow(queryPrepared(ctx, conn, "SELECT coalesce(array_agg(virtualtransaction), '{}') "+writersOfTable, name.Schema, name.Name))
	if err != nil {
		return "", err
	}
	return row.at(0), nil
}

// awaitWriters returns once the transactions that are writing to a table have ended.
func awaitWriters(ctx context.Context, conn *pgconn.PgConn, name fsm.TableRef) error {
	open, err := writers(ctx, conn, name)
	if err != nil || open == "{}" {
		return err
	}
	return pollWhile(ctx, conn, stillWriting, name.Schema, name.Name, open)
}

// awaitVisible returns once queries see the committed transactions. The stream delivers a commit as soon as it is flushed,
// which is before it becomes visible. The delay is long if the commit waits for a synchronous standby.
func (l *location) awaitVisible(ctx context.Context, xids ...uint32) error {
	list := make([]string, len(xids))
	for i, xid := range xids {
		list[i] = strconv.FormatUint(uint64(xid), 10)
	}
	return l.await(ctx, "wait for a commit", `EXISTS (SELECT FROM unnest($1::xid[]) AS id
		WHERE age(id) <= (SELECT age(xid(pg_snapshot_xmax(pg_current_snapshot()))))
			OR id IN (SELECT xid(x) FROM pg_snapshot_xip(pg_current_snapshot()) x))`, "{"+strings.Join(list, ",")+"}")
}
