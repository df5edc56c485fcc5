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

// Every role that can connect may call pg_logical_emit_message with any prefix and content, but it cannot choose the position
// that its message gets in the WAL. Weir's functions record the position of each of their messages in the same transaction, in a
// table that only they can write. A stream looks each message up there, and ignores it unless it is recorded.

// messageProof is the reason for which a message is accepted.
type messageProof struct {
	// recorded is false for a message that cannot be checked, because it may predate the recording of messages.
	recorded bool
	// onlyRequests means that no event trigger has written the message, so it counts only if it is a copy request.
	onlyRequests bool
	// before is the table's preceding definition, if the trigger left that to the agent.
	before *table
}

// messageChecker checks the messages of one stream. It is not safe for concurrent use.
type messageChecker struct {
	upstream *upstream
	slot     string // the stream's temporary slot

	// The rest is the result of the last lookup. It answers for all transactions that had committed by then, so a flood of
	// messages costs far fewer queries than it has transactions.
	snapshot transactionSnapshot
	recorded map[uint64]*messageProof // by position
	// The messages of the transactions up to checkAfter get the proof unchecked, if that is not nil.
	checkAfter uint64
	unchecked  *messageProof
}

// check returns nil for a message that Weir did not write. xid is that of its committed transaction.
func (c *messageChecker) check(ctx context.Context, xid uint32, lsn uint64) (*messageProof, error) {
	// The stream can have a transaction before queries see it, above all while its commit waits for a synchronous standby.
	for attempt := 0; !c.snapshot.sees(xid); attempt++ {
		if attempt > 0 {
			if err := c.upstream.awaitVisible(ctx, xid); err != nil {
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
	case installed.logs(u.plugin): // the triggers of an earlier release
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

// recordedQuery lists the messages after a position. A row without "previous" was written without a look at the earlier ones.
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
	next    uint64   // the lowest id from which on no transaction had ended
	running []uint64 // below next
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
