package sqlite

import (
	"context"
	"database/sql"
	"fmt"
	"sync"
	"time"

	"github.com/weir-project/weir/fence/clock"
)

const (
	// The lock is polled every fastPollInterval while the holder is probably a short write. After fastPollLimit the holder
	// is probably stuck, and polling slows to slowPollInterval.
	fastPollInterval = time.Millisecond
	slowPollInterval = 10 * time.Millisecond
	fastPollLimit    = 500 * time.Millisecond
	// After contention, each of the next yieldingWrites writes first sleeps for yieldDelay. The delay exceeds
	// fastPollInterval so that a waiting process gets the lock.
	yieldDelay     = 2 * time.Millisecond
	yieldingWrites = 32
)

// writeLock acquires the file's write lock fairly, by polling often and yielding after contention. SQLite's busy handler
// backs off to 100 ms, in which another process can take the lock many times: with three busy writers, one starved for three
// seconds.
type writeLock struct {
	busy   time.Duration // busy timeout
	timers clock.Timers

	mu         sync.Mutex // guards yieldsLeft
	yieldsLeft int        // number of upcoming writes that yield first
}

// begin starts a transaction that holds the write lock. It waits at most about the busy timeout, not counting the
// attempts themselves, and no longer than ctx.
func (q *writeLock) begin(ctx context.Context, conn *sql.Conn) error {
	if q.shouldYield() {
		if err := clock.Sleep(ctx, q.timers, yieldDelay); err != nil {
			return err
		}
	}
	// Disable the busy handler for BEGIN only. It still covers other waits in the transaction.
	statement := fmt.Sprintf("PRAGMA busy_timeout = 0; BEGIN IMMEDIATE; PRAGMA busy_timeout = %d", q.busy.Milliseconds())
	for waited := time.Duration(0); ; {
		_, err := conn.ExecContext(ctx, statement)
		if !isBusy(err) || waited >= q.busy {
			return err
		}
		q.markContended()
		pause := fastPollInterval
		if waited >= fastPollLimit {
			pause = slowPollInterval
		}
		if err := clock.Sleep(ctx, q.timers, pause); err != nil {
			return err
		}
		waited += pause
	}
}

func (q *writeLock) shouldYield() bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.yieldsLeft == 0 {
		return false
	}
	q.yieldsLeft--
	return true
}

func (q *writeLock) markContended() {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.yieldsLeft = yieldingWrites
}
