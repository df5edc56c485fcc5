package postgres

import (
	"context"
	"crypto/rand"
	"encoding/hex"
	"fmt"
	"strconv"

	"github.com/jackc/pglogrepl"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/slotname"
)

// A changefeed has one lasting slot at the server, its anchor: it keeps the log from the changefeed's watermark on, and
// nobody reads from it. Whoever reads makes a copy of it, which ends with the session that made it.

const pluginName = "wal2json"

// SlotName is the name of a changefeed's anchor: weir_CLUSTER_CHANGEFEED_HASH.
func SlotName(cluster, changefeed string) string { return slotname.Of(cluster, changefeed) }

// copyName is a name for a slot of one session.
func copyName(anchor string) string {
	var random [4]byte
	_, _ = rand.Read(random[:]) // it never fails
	return anchor + "_" + hex.EncodeToString(random[:])
}

// Slot is a replication slot as the server shows it.
type Slot struct {
	Name string
	// Temporary slots end with the session that made them; Active ones are being read.
	Temporary, Active bool
	// Confirmed is how far the log has been let go of. RetainedBytes is how much of it the slot keeps at the server.
	Confirmed     fsm.Position
	RetainedBytes int64
	// Status is the server's word: reserved, extended, unreserved, or lost.
	Status string
}

// Anchor is the name of the anchor that the slot is, or is a copy of.
func (s *Slot) Anchor() string {
	if s.Temporary {
		return slotname.Original(s.Name)
	}
	return s.Name
}

// OfCluster says whether the slot's name is one that a cluster gives.
func (s *Slot) OfCluster(cluster string) bool {
	return slotname.InCluster(s.Name, cluster)
}

const slotColumns = `SELECT slot_name, temporary, active, coalesce(confirmed_flush_lsn, '0/0') - '0/0'::pg_lsn,
	coalesce(pg_current_wal_insert_lsn() - restart_lsn, 0)::bigint, coalesce(wal_status, 'lost') FROM pg_replication_slots
	WHERE database = current_database() AND `

func slotOf(row text) (Slot, error) {
	confirmed, err := strconv.ParseUint(row.at(3), 10, 64)
	if err != nil {
		return Slot{}, fmt.Errorf("position of slot %s: %w", row[0], err)
	}
	retained, err := strconv.ParseInt(row.at(4), 10, 64)
	if err != nil {
		return Slot{}, fmt.Errorf("size of slot %s: %w", row[0], err)
	}
	return Slot{
		Name: row.at(0), Temporary: row.at(1) == "t", Active: row.at(2) == "t", Confirmed: fsm.At(confirmed), RetainedBytes: retained, Status: row.at(5),
	}, nil
}

// Slots lists the slots that Weir has made in the source's database, of whatever cluster and changefeed.
func Slots(ctx context.Context, uri string) ([]Slot, error) {
	loc, err := parseURI(uri)
	if err != nil {
		return nil, err
	}
	var slots []Slot
	err = loc.with(ctx, "list slots", func(conn *pgconn.PgConn) error {
		rows, err := ask(ctx, conn, slotColumns+"starts_with(slot_name, $1) ORDER BY slot_name", slotname.Prefix)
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

// DropSlot removes a slot that Weir has made; it is no error if it is gone.
func DropSlot(ctx context.Context, uri, name string) error { return RemoveSlot(ctx, uri, name, nil) }

// Codes of the server's answers.
const (
	codeNoSlot  = "42704" // undefined_object
	codeExists  = "42710" // duplicate_object
	codeState   = "55000" // object_not_in_prerequisite_state
	codeBusy    = "55006" // object_in_use
	codeNoRight = "42501" // insufficient_privilege
)

// ensureAnchor makes the anchor if it is missing, and returns it. Making it waits for the transactions that are open at
// the server.
func ensureAnchor(ctx context.Context, conn *pgconn.PgConn, name string) (s Slot, created bool, err error) {
	if s, ok, err := findSlot(ctx, conn, name); ok || err != nil {
		return s, false, err
	}
	_, err = ask(ctx, conn, "SELECT pg_create_logical_replication_slot($1, $2)", name, pluginName)
	if err != nil && !hasCode(err, codeExists) {
		return Slot{}, false, err
	}
	created = err == nil
	s, ok, err := findSlot(ctx, conn, name)
	if err == nil && !ok {
		err = fmt.Errorf("replication slot %s was removed while it was made", name)
	}
	return s, created, err
}

func findSlot(ctx context.Context, conn *pgconn.PgConn, name string) (s Slot, ok bool, err error) {
	rows, err := ask(ctx, conn, slotColumns+"slot_name = $1", name)
	if err != nil || len(rows) == 0 {
		return Slot{}, false, err
	}
	s, err = slotOf(rows[0])
	return s, err == nil, err
}

// advance lets go of the log up to a position. The server reads that part of the log once more for it.
func advance(ctx context.Context, conn *pgconn.PgConn, name string, to uint64) error {
	_, err := ask(ctx, conn, "SELECT pg_replication_slot_advance($1, $2::pg_lsn)", name, pglogrepl.LSN(to).String())
	if hasCode(err, codeState) || hasCode(err, codeBusy) {
		return nil // it has been moved further already, or is being moved
	}
	return err
}

// Status of a slot whose log the server has thrown away.
const slotLost = "lost"
