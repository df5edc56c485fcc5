package postgres

import (
	"context"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"strconv"
	"strings"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/weir-project/weir/dispatcher/changefeed/slotname"
)

// An agent that was told to drop a slot may pause, and act much later. By then a changefeed of the same name may have been
// created, with a slot of the same name. A slot cannot carry a fencing token, so its creation and removal are fenced with a
// session instead:
//
//  1. The process takes an advisory lock on the slot's name. If another session holds the lock, the process confirms that
//     it is still responsible for the slot, terminates that session, and tries again.
//  2. With the lock held, it confirms again, with the leader or against its lease.
//  3. It creates or drops the slot in the same session.
//
// A stale process that was paused before step 2 fails the confirmation. One that was paused after it still holds the lock,
// so its successor terminates its session before acting.

// Confirm returns an error if the caller is no longer responsible for a slot, and so must not change it. A nil Confirm
// always succeeds.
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

// lockSlot takes the advisory lock on a slot's name, and then calls confirm. The lock is held until the session is reset or
// ends.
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

// RemoveSlot drops one of Weir's slots and its publication, provided that confirm succeeds under the slot's lock. It also
// terminates the sessions that hold temporary copies of the slot, because a paused agent would keep retaining WAL with
// them. A missing slot is not an error.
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
			// Dropping through a SELECT does nothing, and so needs no privilege, if the slot does not exist.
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
