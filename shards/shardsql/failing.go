package shardsql

import (
	"context"
	"fmt"
	"net/http"
	"sync"
	"time"

	"google.golang.org/grpc"

	"github.com/weir-project/weir/fence/clock"
	"github.com/weir-project/weir/shards/internal/streak"
	"github.com/weir-project/weir/shards/internal/worker"
)

// A supervisor sees only one call, but a handler may log its errors and call again. It then runs, and commits nothing. So for each shard and
// database, two streaks of failed calls are reported as stalls:
//
//   - An outage, in which the database fails the calls. It is reported after failingAfter.
//   - Rollbacks, in which the application's function returns errors. An application also rolls back on purpose, so these take longer.
//
// A commit ends both. Without one, a report expires, because a handler that has stopped calling may simply have nothing to do. The streak
// itself outlasts its report, so that a job that runs only now and then is reported too.

const reasonFailing = "SHARD_TX_FAILING"

const (
	// The function must fail this often, and for this long, before health says so.
	rollbacksReported, rollbacksReportedAfter = 5, 30 * time.Second
	// A report lasts for pausesCovered times the pause before the latest failure, which covers a handler's own backoff. It lasts for at
	// least outageMemory, and ends at the latest when the next call is overdue by maxOverdue.
	pausesCovered            = 3
	outageMemory, maxOverdue = time.Minute, 10 * time.Minute
)

// failedCalls is one of those streaks, and its report.
type failedCalls struct {
	shard *worker.Shard

	mu     sync.Mutex
	streak streak.Streak
	// progress is what the handler had reported by the latest failure.
	progress uint64
	// until is when the report expires, or zero if there is none. expiring means that the goroutine expire is running.
	until    time.Duration
	expiring bool
}

// addOutage records a call that the database has failed.
func (f *failedCalls) addOutage(began time.Duration, err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if until := f.add(began); f.streak.Reaches(1, failingAfter) {
		f.report(errDatabaseWait.Error(), "its transactions fail, most recently with this error: "+err.Error(), until)
	}
}

// addRollback records a call whose function has failed. progress is what the handler had reported before that call. A report between two
// calls says that the handler works, whereas one during a call is about work that was rolled back.
func (f *failedCalls) addRollback(began time.Duration, progress uint64, err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if progress > f.progress {
		f.streak = streak.Streak{}
		f.withdraw()
	}
	f.progress = f.shard.ReportedProgress()
	if until := f.add(began); f.streak.Reaches(rollbacksReported, rollbacksReportedAfter) {
		detail := fmt.Sprintf("a transaction has failed %d times in a row, most recently with this error: %v", f.streak.Count, err)
		f.report(reasonFailing, detail, until)
	}
}

// end records a success.
func (f *failedCalls) end() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.streak = streak.Streak{}
	f.withdraw()
}

// add returns until when a report of the failure would last. Like report and withdraw, it requires the lock.
func (f *failedCalls) add(began time.Duration) (until time.Duration) {
	now := f.shard.Worker().Node.Elapsed()
	pause := f.streak.Pause(now)
	f.streak.Add(1, began, now)
	return now + min(max(pausesCovered*pause, outageMemory), pause+maxOverdue)
}

// report never shortens an earlier report, because a rare job may fail several times in each of its runs.
func (f *failedCalls) report(reason, detail string, until time.Duration) {
	f.shard.SetStall(f, reason, detail, f.streak.Since)
	f.until = max(f.until, until)
	if !f.expiring {
		f.expiring = true
		go f.expire()
	}
}

func (f *failedCalls) withdraw() {
	if f.until != 0 {
		f.until = 0
		f.shard.ClearStall(f)
	}
}

func (f *failedCalls) expire() {
	for wait := f.remaining(); wait > 0; wait = f.remaining() {
		if clock.Sleep(f.shard.Owned(), f.shard.Worker().Timers, min(wait, outageMemory)) != nil { // a new report may end sooner
			return
		}
	}
}

// remaining withdraws the report if its time is over.
func (f *failedCalls) remaining() time.Duration {
	f.mu.Lock()
	defer f.mu.Unlock()
	left := f.until - f.shard.Worker().Node.Elapsed()
	if left <= 0 {
		f.expiring = false
		f.withdraw()
	}
	return left
}

// inRequest reports whether a call serves a client, who may have caused its error and is told of it.
func inRequest(ctx context.Context) bool {
	return ctx.Value(worker.RequestKey{}) != nil || ctx.Value(http.ServerContextKey) != nil || grpc.ServerTransportStreamFromContext(ctx) != nil
}
