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
	// A process that takes the lock again at once never finds it busy, however long another has been waiting. After
	// longestRun writes without a pause, it therefore yields once, and then sees whether another process has written.
	longestRun = 64
)

// writeLock acquires the file's write lock fairly, by polling often and yielding after contention. SQLite's busy handler
// backs off to 100 ms, in which another process can take the lock many times: with three busy writers, one starved for three
// seconds.
type writeLock struct {
	busy   time.Duration // busy timeout
	timers clock.Timers

	mu         sync.Mutex // guards the fields below
	yieldsLeft int        // number of upcoming writes that yield first
	run        int        // number of writes since the last one that yielded
	version    int64      // the file's data_version at the last write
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
		if err == nil {
			q.lookForOthers(ctx, conn)
		}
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
	q.run++
	if q.yieldsLeft == 0 && q.run < longestRun {
		return false
	}
	q.yieldsLeft, q.run = max(q.yieldsLeft-1, 0), 0
	return true
}

// lookForOthers counts it as contention if another connection has committed since this one's last write.
func (q *writeLock) lookForOthers(ctx context.Context, conn *sql.Conn) {
	var version int64
	if conn.QueryRowContext(ctx, "PRAGMA data_version").Scan(&version) != nil {
		return // the transaction's own statements will fail too
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.version != 0 && version != q.version {
		q.yieldsLeft = yieldingWrites
	}
	q.version = version
}

func (q *writeLock) markContended() {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.yieldsLeft = yieldingWrites
}
