package postgres

import (
	"context"
	"crypto/rand"
	"encoding/hex"
	"fmt"
	"strconv"
	"time"

	"github.com/jackc/pglogrepl"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/weir-project/weir/dispatcher/changefeed/slotname"
	"github.com/weir-project/weir/fence/clock"
	"github.com/weir-project/weir/fsm"
)

// A changefeed's dispatchers run on several agents, each at its own position, and a new placement may have to start
// anywhere from the watermark on. A replication slot allows only one reader at a time, and cannot be rewound. One
// persistent slot for each dispatcher or agent would be left behind by crashes and moves, and would retain WAL without
// limit.
//
// Each changefeed therefore has exactly one persistent slot, its anchor, whose only job is to retain WAL:
//
//   - No reader streams from the anchor. A stream makes a temporary copy of it, which the server drops when the session
//     ends.
//   - The anchor never passes the watermark, so a new copy of it can reach the position of every dispatcher.
//   - The trigger's reader advances the anchor, with the delay of window.go. Inspections advance an idle one
//     (idleanchor.go).
//   - From version 17 on, a pgoutput anchor is a failover slot, which standbys can synchronize (failover.go).
//
// If the watermark stalls, the server retains WAL until its disk is full or max_slot_wal_keep_size invalidates the anchor.
// Dispatchers then stop with [ReasonSlotLost] instead of skipping changes.

// SlotName returns the name of a changefeed's anchor slot: weir_CLUSTER_CHANGEFEED_HASH.
func SlotName(cluster, changefeed string) string { return slotname.Of(cluster, changefeed) }

// tempSlotName returns a random name for a temporary slot.
func tempSlotName(anchor string) string {
	var random [4]byte
	_, _ = rand.Read(random[:]) // it never fails
	return anchor + "_" + hex.EncodeToString(random[:])
}

// Slot is a row of pg_replication_slots.
type Slot struct {
	Name string
	// A Temporary slot is dropped when its session ends. An Active slot is in use.
	Temporary, Active bool
	// Confirmed is the slot's confirmed_flush_lsn. RetainedBytes is the amount of WAL that it retains.
	Confirmed     fsm.Position
	RetainedBytes int64
	// Status is the slot's wal_status: reserved, extended, unreserved, or lost.
	Status string

	plugin    string
	limited   bool  // max_slot_wal_keep_size applies
	safeBytes int64 // safe_wal_size, if limited
}

// Anchor returns the slot's own name, or for a temporary slot the name of its anchor.
func (s *Slot) Anchor() string {
	if s.Temporary {
		return slotname.Original(s.Name)
	}
	return s.Name
}

const slotColumns = `SELECT slot_name, temporary, active, coalesce(confirmed_flush_lsn, '0/0') - '0/0'::pg_lsn,
	coalesce(pg_current_wal_insert_lsn() - restart_lsn, 0)::bigint, coalesce(wal_status, 'lost'), plugin, safe_wal_size
	FROM pg_replication_slots WHERE database = current_database() AND `

func slotOf(row textRow) (Slot, error) {
	confirmed, err := strconv.ParseUint(row.at(3), 10, 64)
	if err != nil {
		return Slot{}, fmt.Errorf("position of slot %s: %w", row[0], err)
	}
	retained, err := strconv.ParseInt(row.at(4), 10, 64)
	if err != nil {
		return Slot{}, fmt.Errorf("size of slot %s: %w", row[0], err)
	}
	slot := Slot{
		Name: row.at(0), Temporary: row.at(1) == "t", Active: row.at(2) == "t", Confirmed: fsm.At(confirmed),
		RetainedBytes: retained, Status: row.at(5), plugin: row.at(6),
	}
	if slot.isBeingCreated() { // it has no wal_status until it has reserved WAL, which must not pass for a loss
		slot.Status = "reserved"
	}
	if row[7] != nil {
		safe, err := strconv.ParseInt(row.at(7), 10, 64)
		if err != nil {
			return Slot{}, fmt.Errorf("remaining room of slot %s: %w", row[0], err)
		}
		slot.limited, slot.safeBytes = true, safe
	}
	return slot, nil
}

// Slots lists Weir's slots in the source database, for all clusters and changefeeds.
func Slots(ctx context.Context, uri string) ([]Slot, error) {
	loc, err := parseURI(uri)
	if err != nil {
		return nil, err
	}
	var slots []Slot
	err = loc.withConn(ctx, "list slots", func(conn *pgconn.PgConn) error {
		rows, err := queryParams(ctx, conn, slotColumns+"starts_with(slot_name, $1) ORDER BY slot_name", slotname.Prefix)
		for _, r := range rows {
			s, serr := slotOf(r)
			if serr != nil {
				return serr
			}
			slots = append(slots, s)
		}
		return err
	})
	return slots, err
}

// DropSlot drops one of Weir's slots. A missing slot is not an error.
func DropSlot(ctx context.Context, uri, name string) error { return RemoveSlot(ctx, uri, name, nil) }

// SQLSTATE codes.
const (
	codeNoSlot      = "42704" // undefined_object
	codeExists      = "42710" // duplicate_object
	codeState       = "55000" // object_not_in_prerequisite_state
	codeBusy        = "55006" // object_in_use
	codeLockTimeout = "55P03" // lock_not_available
	codeCanceled    = "57014" // query_canceled
	codeNoTable     = "42P01" // undefined_table
	codeNoSchema    = "3F000" // invalid_schema_name
	codeNoPrivilege = "42501" // insufficient_privilege
	codeReadOnly    = "25006" // read_only_sql_transaction
)

// ensureAnchor returns the anchor, creating it if necessary. Creation waits for the server's open transactions.
func ensureAnchor(ctx context.Context, conn *pgconn.PgConn, name, plugin string) (s Slot, created bool, err error) {
	if s, ok, err := awaitSlot(ctx, conn, name); ok || err != nil {
		return s, false, err
	}
	create := "SELECT pg_create_logical_replication_slot($1, $2)"
	if plugin == pgoutput && serverVersion(conn) >= failoverVersion {
		create = "SELECT pg_create_logical_replication_slot($1, $2, failover => true)"
	}
	_, err = queryParams(ctx, conn, create, name, plugin)
	if err != nil && !hasCode(err, codeExists) {
		return Slot{}, false, err
	}
	created = err == nil
	s, ok, err := awaitSlot(ctx, conn, name)
	if err == nil && !ok {
		err = fmt.Errorf("replication slot %s was dropped during its creation", name)
	}
	return s, created, err
}

// isBeingCreated reports whether a session is still creating the slot. The server lists a slot from the start of its creation, but
// gives it a position only when the open transactions have ended.
func (s *Slot) isBeingCreated() bool { return s.Active && s.Confirmed.TS == 0 }

// awaitSlot is findSlot for a caller that needs the slot's position. If the slot is being created, it waits until that has succeeded
// or failed.
func awaitSlot(ctx context.Context, conn *pgconn.PgConn, name string) (Slot, bool, error) {
	const pollInterval = 100 * time.Millisecond
	for {
		s, ok, err := findSlot(ctx, conn, name)
		if err != nil || !s.isBeingCreated() {
			return s, ok, err
		}
		if err := clock.Sleep(ctx, clock.SystemTimers{}, pollInterval); err != nil {
			return Slot{}, false, err
		}
	}
}

func findSlot(ctx context.Context, conn *pgconn.PgConn, name string) (s Slot, ok bool, err error) {
	rows, err := queryPrepared(ctx, conn, slotColumns+"slot_name = $1", name)
	if err != nil || len(rows) == 0 {
		return Slot{}, false, err
	}
	s, err = slotOf(rows[0])
	return s, err == nil, err
}

// advance advances a slot, which makes the server reread the WAL up to the new position.
func advance(ctx context.Context, conn *pgconn.PgConn, name string, to uint64) error {
	// For a failover slot, the server would wait for the synchronized standbys without a limit, and so occupy the pool.
	if slowest, err := slowestStandby(ctx, conn); err != nil || slowest.flushed < to {
		return err
	}
	_, err := queryParams(ctx, conn, "SELECT pg_replication_slot_advance($1, $2::pg_lsn)", name, pglogrepl.LSN(to).String())
	if hasCode(err, codeState) || hasCode(err, codeBusy) {
		return nil // already further ahead, or being advanced concurrently
	}
	return err
}

// slotLost is the wal_status of a slot whose WAL has been removed.
const slotLost = "lost"

// invalidation says why a slot is lost. Servers before version 17 do not record that.
func invalidation(ctx context.Context, conn *pgconn.PgConn, name string) string {
	row, err := singleRow(queryParams(ctx, conn,
		"SELECT coalesce(to_jsonb(s)->>'invalidation_reason', 'wal_removed') FROM pg_replication_slots s WHERE slot_name = $1", name))
	switch {
	case err != nil || row.at(0) == "wal_removed":
		return "has lost its WAL, which grew beyond max_slot_wal_keep_size"
	case row.at(0) == "idle_timeout":
		return "was invalidated after idle_replication_slot_timeout"
	default:
		return "was invalidated (" + row.at(0) + ")"
	}
}
