package sqlfence

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"
)

// slotCount is part of the format. MySQL has no shared named lock, so each parallel transaction needs one of its own, and a claim
// has to know all their names.
const slotCount = 16

// Slots spreads a shard's transactions over its named locks. Two that get the same slot merely run in turn.
type Slots struct {
	mu    sync.Mutex
	users [slotCount]int
}

func (s *Slots) take() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	slot := slices.Index(s.users[:], slices.Min(s.users[:]))
	s.users[slot]++
	return slot
}

func (s *Slots) put(slot int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.users[slot]--
}

// mysqlLock takes the SQL for a row's name and token, and returns that for the name of a slot's lock.
func (o *Owner) mysqlLock(row, token string, slot int) string {
	lock := o.expand(mysqlLockName, values{"row": row, "epoch": token})
	if slot == 0 {
		return lock
	}
	return o.expand(mysqlSlotName, values{"lock": lock, "slot": strconv.Itoa(slot)})
}

// eachSlot expands an expression with the lock of each slot.
func (o *Owner) eachSlot(expression, row, token string) []string {
	calls := make([]string, slotCount)
	for slot := range calls {
		calls[slot] = o.expand(expression, values{"lock": o.mysqlLock(row, token, slot)})
	}
	return calls
}

func mysqlTimeout(idle time.Duration) string {
	if idle <= 0 {
		return "@@wait_timeout"
	}
	return ceiling(idle, time.Second)
}

func mysqlCommitError(err error) error {
	if MySQL.Classify(err) == Conflict {
		return fmt.Errorf("commit: %w", err)
	}
	return CommitUnknown(err)
}

// withMySQLSettings makes each statement of fn commit by itself and return all rows in UTF-8, whatever the pool's defaults. It also sets
// the shortest lock timeout that MySQL has, for a row that is locked between the two statements of updateMySQL.
func (s store) withMySQLSettings(ctx context.Context, fn func() error) error {
	const (
		change = `SET @weir_autocommit = @@autocommit, @weir_timeout = @@innodb_lock_wait_timeout, @weir_charset = @@character_set_results,
  @weir_limit = @@sql_select_limit, autocommit = 1, innodb_lock_wait_timeout = 1, character_set_results = utf8mb4,
  sql_select_limit = 18446744073709551615`
		restore = `SET autocommit = @weir_autocommit, innodb_lock_wait_timeout = @weir_timeout, character_set_results = @weir_charset,
  sql_select_limit = @weir_limit`
	)
	if err := s.exec(ctx, change, nil); err != nil {
		return err
	}
	err := fn()
	if failed := s.exec(ctx, restore, nil); failed != nil {
		Discard(s.conn)
		return errors.Join(err, failed)
	}
	return err
}

// updateMySQL needs two statements, because an UPDATE cannot skip locked rows.
func (s store) updateMySQL(ctx context.Context, more values) error {
	unlocked, err := query(ctx, s.conn, s.expand(mysqlUnlockedRows, more), column[string])
	if err != nil || len(unlocked) == 0 {
		return err
	}
	more["rows"] = MySQL.list(unlocked)
	more["free"] = strings.Join(s.eachSlot("IS_FREE_LOCK(${lock})", "table_name", "epoch"), " AND ")
	return s.exec(ctx, mysqlUpdate, more)
}
