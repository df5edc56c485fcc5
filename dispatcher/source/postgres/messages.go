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

	"github.com/weir-project/weir/dispatcher"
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
// A database without event triggers has no such table. Only copy and repair requests are accepted there, and the
// publication's comment records their positions.
//
// Transactions from before the recording began cannot be checked. That covers the event triggers of releases 0.1.0 and 0.2.0,
// and the time before the table lost its rows, as an unlogged one does in a crash. Ignoring such a message could lose a schema
// change, and accepting it could drop a replica. A reader that reaches one therefore stops, unless the user vouches for it with the
// URI option trust_until.

// messageProof says on what grounds a message is accepted, and so how far it is trusted.
type messageProof struct {
	// recorded is false for a message that cannot be checked, because it may predate the recording of messages.
	recorded bool
	// stop is set unless the message is recorded or the user vouches for it. A reader returns it instead of acting on the message.
	stop *dispatcher.StopError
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
	walEnd     uint64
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
	if c.snapshot.widen(xid) > c.checkAfter || c.unchecked == nil {
		return nil, nil
	}
	proof := *c.unchecked
	if lsn > c.upstream.loc.trustUntil {
		proof.stop = c.unverified(lsn)
	}
	return &proof, nil
}

func (c *messageChecker) unverified(lsn uint64) *dispatcher.StopError {
	loc := &c.upstream.loc
	return &dispatcher.StopError{
		Reason: ReasonUnverifiedChange,
		Text: fmt.Sprintf("%s has a schema change at position %d that any of its roles could have forged, because the event triggers were "+
			"outdated or a crash has emptied weir_source.changes", loc.describe(), lsn),
		NextStep: fmt.Sprintf("run weir source install, and %s; or if you trust every role of the database, add trust_until=%d to the source URI "+
			"with weir changefeed update and resume instead", loc.recopyRemedy(), c.walEnd),
	}
}

// lookUp takes the snapshot first, so that the later queries see at least the transactions that it does.
func (c *messageChecker) lookUp(ctx context.Context, conn *pgconn.PgConn) error {
	// No transaction that the slot has yet to deliver has written anything before its restart_lsn.
	rows, err := queryParams(ctx, conn, `SELECT pg_current_snapshot(), coalesce(restart_lsn, '0/0'), pg_current_wal_insert_lsn() - '0/0'
		FROM pg_replication_slots WHERE slot_name::text = $1`, c.slot)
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
	c.walEnd = rows[0].number(2)
	switch {
	case installed.broken, !installed.logs(u.plugin) && u.loc.ddl == ddlTriggers:
		return u.loc.noEventTrigger() // the message may be genuine, so it must not be ignored
	case installed.recordsMessages:
		err = c.readChanges(ctx, conn, rows[0].at(1))
	case installed.logs(u.plugin): // these triggers record nothing, so no message of theirs can be checked
	case u.plugin == pgoutput:
		err = c.allowOnlyRequests(ctx, conn)
	default:
		c.unchecked = nil
	}
	if err == nil {
		err = c.readRequests(ctx, conn)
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

// allowOnlyRequests is for a database without event triggers.
func (c *messageChecker) allowOnlyRequests(ctx context.Context, conn *pgconn.PgConn) error {
	note, err := c.upstream.loc.checkPublication(ctx, conn, c.upstream.anchor)
	c.unchecked = &messageProof{onlyRequests: true}
	if note.CheckAfter != 0 {
		c.checkAfter = note.CheckAfter
	}
	return err
}

// readRequests adds the requests that were made while no function could record them; see [publicationNote].
func (c *messageChecker) readRequests(ctx context.Context, conn *pgconn.PgConn) error {
	note, err := readAnyNote(ctx, conn, c.upstream.anchor)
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
