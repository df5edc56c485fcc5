package postgres

import (
	"context"
	"encoding/json"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/jackc/pgx/v5/pgconn"
)

// Schema changes reach readers as logical decoding messages, and any role that can connect may write one with
// pg_logical_emit_message. A forged message could make Weir drop or empty a replica. Each message must therefore be
// authenticated.
//
// A role can choose a message's prefix and content, but not its position in the WAL. Weir's functions insert the position
// of each of their messages into weir_source.changes, in the same transaction, and only they can write that table. When a
// stream receives a message, it waits until the transaction is visible, and looks the position up. It ignores a message
// that is not recorded.
//
// There are two exceptions:
//
//   - Transactions from before the recording began cannot be checked, and ignoring their messages could lose a schema
//     change. Their messages are accepted. That covers the event triggers of releases 0.1.0 and 0.2.0, and the time
//     before the table lost its rows in a restore or a crash.
//   - A database without event triggers has no such table. Only copy and repair requests are accepted there, and the
//     publication's comment records their positions.

// messageProof says on what grounds a message is accepted, and so how far it is trusted.
type messageProof struct {
	// recorded is false for a message that cannot be checked, because it may predate the recording of messages.
	recorded bool
	// onlyRequests means that no event trigger has written the message, so it counts only if it is a copy request.
	onlyRequests bool
	// before is the table's preceding definition from weir_source.changes, for a message that omits it. The event triggers
	// do not read that table at SERIALIZABLE, where doing so could make the application's transaction fail.
	before *table
}

// messageChecker checks the messages of one stream. It is not safe for concurrent use.
type messageChecker struct {
	upstream *upstream
	slot     string // the stream's temporary slot

	// The remaining fields cache the last lookup. It is valid for all transactions that snapshot sees, so a backlog of
	// messages costs far fewer queries than it has transactions.
	snapshot transactionSnapshot
	recorded map[uint64]*messageProof // by position
	// Transactions with ids up to checkAfter may predate the recording. Their unrecorded messages get the proof unchecked,
	// or are ignored if that is nil.
	checkAfter uint64
	unchecked  *messageProof
}

// check returns nil for a message that Weir did not write. xid is that of its committed transaction.
func (c *messageChecker) check(ctx context.Context, xid uint32, lsn uint64) (*messageProof, error) {
	// The stream can have a transaction before queries see it, above all while its commit waits for a synchronous standby.
	for attempt := 0; !c.snapshot.sees(xid); attempt++ {
		if attempt > 0 {
			if err := c.upstream.loc.awaitVisible(ctx, xid); err != nil {
				return nil, err
			}
		}
		err := c.upstream.loc.query(ctx, "check a schema change", func(conn *pgconn.PgConn) error { return c.lookUp(ctx, conn) })
		if err != nil {
			return nil, err
		}
	}
	if proof := c.recorded[lsn]; proof != nil {
		return proof, nil
	}
	if c.snapshot.widen(xid) <= c.checkAfter {
		return c.unchecked, nil
	}
	return nil, nil
}

// lookUp takes the snapshot first, so that the later queries see at least the transactions that it does.
func (c *messageChecker) lookUp(ctx context.Context, conn *pgconn.PgConn) error {
	// No transaction that the slot has yet to deliver has written anything before its restart_lsn.
	rows, err := queryParams(ctx, conn,
		"SELECT pg_current_snapshot(), coalesce(restart_lsn, '0/0') FROM pg_replication_slots WHERE slot_name::text = $1", c.slot)
	if err != nil {
		return err
	}
	if len(rows) == 0 {
		return fmt.Errorf("the server no longer has the stream's slot %s", c.slot)
	}
	snapshot, err := parseSnapshot(rows[0].at(0))
	if err != nil {
		return err
	}
	installed, err := readInstallation(ctx, conn)
	if err != nil {
		return err
	}
	u := c.upstream
	c.recorded, c.checkAfter, c.unchecked = map[uint64]*messageProof{}, math.MaxUint64, &messageProof{}
	switch {
	case installed.broken, !installed.logs(u.plugin) && u.loc.ddl == ddlTriggers:
		return u.loc.noEventTrigger() // the message may be genuine, so it must not be ignored
	case installed.recordsMessages:
		err = c.readChanges(ctx, conn, rows[0].at(1))
	case installed.logs(u.plugin): // these triggers record nothing, so every message is accepted
	case u.plugin == pgoutput:
		err = c.readRequests(ctx, conn)
	default:
		c.unchecked = nil
	}
	if err == nil {
		c.snapshot = snapshot
	}
	return err
}

// recordedQuery lists the recorded messages from a position on. If a row's column "previous" is NULL, the trigger did not
// read the table's earlier definition, and the query supplies it.
const recordedQuery = `SELECT lsn - '0/0', CASE WHEN previous IS NULL THEN (
		SELECT definition FROM weir_source.changes p WHERE p.table_id = c.table_id AND p.lsn < c.lsn AND p.origin = c.origin
		ORDER BY p.lsn DESC LIMIT 1) END, kind = 'receipt'
	FROM weir_source.changes c WHERE lsn >= $1::pg_lsn AND kind IN ('change', 'receipt') AND origin = (SELECT weir_source.origin())`

func (c *messageChecker) readChanges(ctx context.Context, conn *pgconn.PgConn, from string) error {
	start, err := queryParams(ctx, conn, startQuery)
	if err == nil && len(start) > 0 {
		c.checkAfter, err = strconv.ParseUint(start[0].at(0), 10, 64)
	}
	if err != nil {
		return err
	}
	rows, err := queryParams(ctx, conn, recordedQuery, from)
	if err != nil {
		return err
	}
	for _, row := range rows {
		lsn, err := strconv.ParseUint(row.at(0), 10, 64)
		if err != nil {
			return err
		}
		c.recorded[lsn] = &messageProof{recorded: true, onlyRequests: row.at(2) == "t"}
		if row[1] == nil {
			continue
		}
		if err := json.Unmarshal(row[1], &c.recorded[lsn].before); err != nil {
			return err
		}
	}
	return nil
}

// readRequests is readChanges for a database without event triggers; see [publicationNote].
func (c *messageChecker) readRequests(ctx context.Context, conn *pgconn.PgConn) error {
	note, err := c.upstream.loc.checkPublication(ctx, conn, c.upstream.anchor)
	c.unchecked = &messageProof{onlyRequests: true}
	if note.CheckAfter != 0 {
		c.checkAfter = note.CheckAfter
	}
	for _, lsn := range note.Requests {
		c.recorded[lsn] = &messageProof{recorded: true, onlyRequests: true}
	}
	return err
}

// transactionSnapshot is a pg_snapshot. The zero value sees no transaction.
type transactionSnapshot struct {
	next    uint64   // xmax: no transaction with this or a higher id had ended
	running []uint64 // the lower ids that were still in progress
}

// parseSnapshot parses the form XMIN:XMAX:ID,ID.
func parseSnapshot(text string) (transactionSnapshot, error) {
	var ids []uint64
	for _, field := range strings.FieldsFunc(text, func(r rune) bool { return r == ':' || r == ',' }) {
		id, err := strconv.ParseUint(field, 10, 64)
		if err != nil {
			return transactionSnapshot{}, fmt.Errorf("snapshot %q: %w", text, err)
		}
		ids = append(ids, id)
	}
	if len(ids) < 2 {
		return transactionSnapshot{}, fmt.Errorf("snapshot %q is incomplete", text)
	}
	return transactionSnapshot{next: ids[1], running: ids[2:]}, nil
}

// widen turns a stream's 32-bit transaction id into the 64-bit id nearest to the snapshot. A slot keeps the server from getting
// 2^31 transactions ahead of it.
func (s *transactionSnapshot) widen(xid uint32) uint64 {
	return s.next + uint64(int64(int32(xid-uint32(s.next))))
}

func (s *transactionSnapshot) sees(xid uint32) bool {
	id := s.widen(xid)
	return s.next != 0 && id < s.next && !slices.Contains(s.running, id)
}
