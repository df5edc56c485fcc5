package postgres

import (
	"context"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"strconv"
	"strings"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/weir-project/weir/internal/connector/slotname"
)

// A slot cannot carry a fencing token, and a changefeed that is created again uses the same slot name. So a process
// takes an advisory lock on the name, then confirms that it is still responsible, and then creates or drops the slot in
// the same session. Its successor terminates that session to get the lock. Wherever a stale process was paused, it
// therefore either fails the confirmation or has lost its session.

// Confirm returns an error if the caller may no longer change a slot. Nil confirms always.
type Confirm func(context.Context) error

// lockMode is an advisory lock's mode, as pg_locks spells it.
type lockMode string

const (
	lockShared    lockMode = "ShareLock" // the dispatchers of one changefeed must not terminate each other
	lockExclusive lockMode = "ExclusiveLock"
)

const (
	evictLockHolders = `SELECT count(pg_terminate_backend(pid)), pg_sleep(0.02) FROM pg_locks
	WHERE locktype = 'advisory' AND granted AND classid = $1::oid AND objid = $2::oid AND objsubid = 2 AND 'ExclusiveLock' IN (mode, $3)
	AND database = (SELECT oid FROM pg_database WHERE datname = current_database())`

	// evictSlotUsers counts a slot and its temporary copies, and terminates their sessions.
	evictSlotUsers = `SELECT count(*), count(pg_terminate_backend(active_pid)), pg_sleep(0.02 * least(count(*), 1)) FROM pg_replication_slots
	WHERE database = current_database() AND (slot_name::text = $1 OR temporary AND left(slot_name, -8) = $1 || '_')`
)

// lockSlot returns with the lock held, until the session is reset or ends, and the caller confirmed.
func lockSlot(ctx context.Context, conn *pgconn.PgConn, name string, mode lockMode, confirm Confirm) error {
	sum := sha256.Sum256([]byte(name))
	high, low := strconv.Itoa(int(binary.BigEndian.Uint32(sum[:])>>1)), strconv.Itoa(int(binary.BigEndian.Uint32(sum[4:])>>1))
	tryLock := "SELECT pg_try_advisory_lock($1::int, $2::int)"
	if mode == lockShared {
		tryLock = "SELECT pg_try_advisory_lock_shared($1::int, $2::int)"
	}
	for {
		locked, err := singleRow(queryParams(ctx, conn, tryLock, high, low))
		if err == nil && confirm != nil {
			err = confirm(ctx)
		}
		if err != nil || locked.at(0) == "t" {
			return err
		}
		if _, err := queryParams(ctx, conn, evictLockHolders, high, low, string(mode)); err != nil {
			return err
		}
	}
}

// RemoveSlot is [DropSlot] with fencing. It also ends the temporary copies that a paused agent would keep, and drops
// the slot's publication.
func RemoveSlot(ctx context.Context, uri, name string, confirm Confirm) error {
	loc, err := parseURI(uri)
	if err != nil {
		return err
	}
	if !strings.HasPrefix(name, slotname.Prefix) {
		return invalid(uri, fmt.Sprintf("slot %q is not Weir's", name))
	}
	return loc.withConn(ctx, "remove slot "+name, func(conn *pgconn.PgConn) error {
		if err := lockSlot(ctx, conn, name, lockExclusive, confirm); err != nil {
			return err
		}
		for {
			// Selecting the slot first needs no privilege when there is none.
			_, err := queryParams(ctx, conn,
				"SELECT pg_drop_replication_slot(slot_name) FROM pg_replication_slots WHERE database = current_database() AND slot_name::text = $1",
				name)
			if err != nil && !hasCode(err, codeNoSlot) && !hasCode(err, codeBusy) {
				return err
			}
			left, err := singleRow(queryParams(ctx, conn, evictSlotUsers, name))
			if err != nil {
				return err
			}
			if left.at(0) == "0" {
				return dropPublication(ctx, conn, name)
			}
		}
	})
}
