package postgres

import (
	"cmp"
	"context"
	"encoding/hex"
	"encoding/json"
	"errors"
	"slices"
	"strconv"

	"github.com/jackc/pglogrepl"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/dispatcher/schema"
	"github.com/weir-project/weir/fsm"
)

// requestCopy logs one transaction with the definitions of the tables, which becomes a barrier. It can fail with a lock
// conflict; see retryLocks.
func requestCopy(ctx context.Context, conn *pgconn.PgConn, slot string, tables []dispatcher.TableName, mode schema.CopyMode) error {
	installed, err := readInstallation(ctx, conn)
	if err != nil {
		return err
	}
	if _, err := querySimple(ctx, conn, "BEGIN; "+shortLockWait); err != nil {
		return err
	}
	var positions []uint64
	for _, name := range tables {
		t, err := lockAndRead(ctx, conn, name.Ref())
		if err != nil {
			return err
		}
		t = cmp.Or(t, &table{Schema: name.Ref().Schema, Name: name.Name})
		lsn, err := logRequest(ctx, conn, &installed, slot, t.OID, &tableChange{
			Format: messageFormat, Slot: slot, Mode: mode, After: t, SQL: "-- copy " + name.String(),
		})
		if err != nil {
			return err
		}
		positions = append(positions, lsn)
	}
	if !installed.hasFunctions {
		if err := noteRequests(ctx, conn, slot, positions); err != nil {
			return err
		}
	}
	_, err = querySimple(ctx, conn, "COMMIT")
	return err
}

// logRequest writes a request's message. It returns the message's position, or 0 if weir_source.changes has recorded it.
func logRequest(ctx context.Context, conn *pgconn.PgConn, installed *installation, slot string, oid uint32, request any) (uint64, error) {
	content, err := json.Marshal(request)
	if err != nil {
		return 0, err
	}
	if installed.recordsMessages {
		_, err := queryParams(ctx, conn, "SELECT weir_source.request_copy($1::text, $2::oid, decode($3, 'hex'))",
			slot, strconv.FormatUint(uint64(oid), 10), hex.EncodeToString(content))
		return 0, err
	}
	row, err := singleRow(queryParams(ctx, conn, "SELECT pg_logical_emit_message(true, $1, decode($2, 'hex'))",
		messagePrefix, hex.EncodeToString(content)))
	if err != nil {
		return 0, err
	}
	lsn, err := pglogrepl.ParseLSN(row.at(0))
	return uint64(lsn), err
}

// noteRequests records requests in the publication's comment, which only its owner can write. It removes those that no slot of
// the changefeed can decode any more.
func noteRequests(ctx context.Context, conn *pgconn.PgConn, slot string, requests []uint64) error {
	row, err := singleRow(queryParams(ctx, conn, `SELECT pg_current_xact_id(),
		(SELECT coalesce(min(restart_lsn), '0/0') - '0/0' FROM pg_replication_slots WHERE starts_with(slot_name, $1))`, slot))
	if err != nil {
		return err
	}
	xid, xidErr := strconv.ParseUint(row.at(0), 10, 64)
	horizon, horizonErr := strconv.ParseUint(row.at(1), 10, 64)
	if err := errors.Join(xidErr, horizonErr); err != nil {
		return err
	}
	return updateNote(ctx, conn, slot, func(note *publicationNote) {
		note.Requests = append(slices.DeleteFunc(note.Requests, func(lsn uint64) bool { return lsn < horizon }), requests...)
		note.CheckAfter = cmp.Or(note.CheckAfter, xid)
	})
}

// lockAndRead keeps the table's definition from changing until the transaction ends, if the user may read the table. It does not
// wait, because a migration that holds this table's lock may be waiting for one that the transaction has locked earlier.
func lockAndRead(ctx context.Context, conn *pgconn.PgConn, name fsm.TableRef) (*table, error) {
	_, err := querySimple(ctx, conn, "SAVEPOINT s; LOCK TABLE ONLY "+quoteTable(name)+" IN ACCESS SHARE MODE NOWAIT; RELEASE s")
	if isMissing(err) || hasCode(err, codeNoPrivilege) {
		_, err = querySimple(ctx, conn, "ROLLBACK TO s")
	}
	if err != nil {
		return nil, err
	}
	return readTable(ctx, conn, name)
}
