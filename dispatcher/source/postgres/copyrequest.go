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

// A request to copy a table again must reach all of the table's dispatchers at the same position. It is therefore written
// to the source's WAL, as a message in the format of the event triggers, and readers turn it into a barrier like any schema
// change. Readers ignore messages that Weir has not recorded (messages.go), so the request's transaction also records the
// message's position: in weir_source.changes, or in the publication's comment if the event triggers are missing or outdated.

// requestCopy commits one transaction that has a request for each table, with the table's current definition. It can fail
// with a lock conflict; see retryLocks.
func requestCopy(ctx context.Context, conn *pgconn.PgConn, slot string, tables []dispatcher.TableName, mode schema.CopyMode) error {
	return logRequests(ctx, conn, tables, tableChange{Slot: slot, Mode: mode})
}

// logRequests is requestCopy for any kind of request.
func logRequests(ctx context.Context, conn *pgconn.PgConn, tables []dispatcher.TableName, request tableChange) error {
	slot := request.Slot
	installed, err := readInstallation(ctx, conn)
	if err != nil {
		return err
	}
	if _, err := querySimple(ctx, conn, "BEGIN; "+shortLockWait); err != nil {
		return err
	}
	description := "-- copy "
	if request.Mode == 0 {
		description = "-- swap in the copy of "
	}
	description = cmp.Or(request.SQL, description)
	var positions []uint64
	for _, name := range tables {
		t, err := lockAndRead(ctx, conn, name.Ref())
		if err != nil {
			return err
		}
		t = cmp.Or(t, &table{Schema: name.Ref().Schema, Name: name.Name})
		request.Format, request.After, request.SQL = messageFormat, t, description+name.String()
		lsn, err := logRequest(ctx, conn, &installed, slot, t.OID, &request)
		if err != nil {
			return err
		}
		positions = append(positions, lsn)
	}
	if !installed.recordsMessages {
		if err := noteRequests(ctx, conn, slot, positions); err != nil {
			return err
		}
	}
	_, err = querySimple(ctx, conn, "COMMIT")
	return err
}

// logRequest writes a request's message to the WAL. If the installed functions have recorded the message in
// weir_source.changes, it returns 0. Otherwise it returns the message's position, for noteRequests.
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

// noteRequests records the positions of request messages in the publication's comment, which only the publication's owner
// can write. It also removes the positions that no slot of the changefeed can decode any more.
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

// lockAndRead returns a table's definition, or nil if the table is missing. If the user may read the table, it first locks
// it, so that the definition holds until the transaction ends.
//
// It does not wait for the lock. The transaction may have locked other tables already, so waiting could deadlock with a
// migration of the application.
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

// RequestSwap implements [dispatcher.CopySource]. A request without a copy mode becomes a step that changes nothing.
func (s *Source) RequestSwap(ctx context.Context, spec dispatcher.SourceSpec, tables []dispatcher.TableName) error {
	loc, err := parseURI(spec.URI)
	if err != nil {
		return err
	}
	return loc.withLockRetry(ctx, "request the swap of a copy", func(conn *pgconn.PgConn) error {
		return requestCopy(ctx, conn, SlotName(spec.Cluster, spec.Changefeed), tables, 0)
	})
}
