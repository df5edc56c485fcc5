package shardsql

import (
	"context"
	"fmt"
	"net/http"
	"sync"
	"time"

	"google.golang.org/grpc"

	"github.com/weir-project/weir/fence/clock"
	"github.com/weir-project/weir/shards/internal/worker"
)

// A supervisor sees only one call, but a handler may log its errors and call again. Two series of failed calls are therefore reported as
// stalls, for each shard and database: an outage, in which the database fails the calls, and a streak, in which the application's
// function does. A commit ends both. Each report also expires, because a handler that stops calling may have nothing to do.

const (
	// outageMemory ends an outage after which the handler makes no more calls. Such a handler may simply have nothing to do.
	outageMemory = time.Minute

	// An application also rolls back on purpose, so its function must fail this often, and for this long, before health says so.
	streakLength, streakAfter = 5, 30 * time.Second
	// A report lasts for several times the pause before the latest failure, which covers a handler's own backoff.
	pausesCovered, maxOverdue = 3, 10 * time.Minute
)

// outage tracks a shard's consecutive calls that a database has failed.
type outage struct {
	expiringStall

	// failing outlasts the report, so that a job that runs only now and then is reported too.
	failing     bool
	since, last time.Duration
}

// overdueAt returns when the report of a failure ends, unless another renews it.
func overdueAt(now, previousFailure time.Duration) time.Duration {
	pause := now - previousFailure
	return now + min(max(pausesCovered*pause, outageMemory), pause+maxOverdue)
}

func (o *outage) end() {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.failing = false
	o.withdraw()
}

// extend records a failed call that was made at the given time.
func (o *outage) extend(began time.Duration, err error) {
	now := o.shard.Worker().Node.Elapsed()
	o.mu.Lock()
	defer o.mu.Unlock()
	if !o.failing {
		o.failing, o.since, o.last = true, began, now
	}
	o.keepUntil(overdueAt(now, o.last))
	o.last = now
	if now-o.since >= failingAfter {
		o.report(errDatabaseWait.Error(), "its transactions fail, most recently with this error: "+err.Error(), o.since)
	}
}

// inRequest reports whether a call serves a client, who may have caused its error and is told of it.
func inRequest(ctx context.Context) bool {
	return ctx.Value(worker.RequestKey{}) != nil || ctx.Value(http.ServerContextKey) != nil || grpc.ServerTransportStreamFromContext(ctx) != nil
}

// streak counts a shard's consecutive calls whose function has run without a commit, whatever the error. The count outlasts the
// report, so that a job that runs only now and then is reported too.
type streak struct {
	expiringStall

	count       int
	since, last time.Duration
	progress    uint64 // what the handler had reported by the last failure
}

func (s *streak) end() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.count = 0
	s.withdraw()
}

// extend records a failed call. progress is what the handler had reported before that call. A report between two calls says that the
// handler works, whereas one during a call is about work that was rolled back.
func (s *streak) extend(began time.Duration, progress uint64, err error) {
	now := s.shard.Worker().Node.Elapsed()
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.count == 0 || progress > s.progress {
		s.count, s.since = 0, began
		s.withdraw()
	}
	s.count++
	if s.count >= streakLength && now-s.since >= streakAfter {
		s.keepUntil(overdueAt(now, s.last))
		s.report("SHARD_TX_FAILING", fmt.Sprintf("a transaction has failed %d times in a row, most recently with this error: %v", s.count, err), s.since)
	}
	s.last, s.progress = now, s.shard.ReportedProgress()
}

// expiringStall is a report that ends by itself unless it is renewed. Callers of report, keepUntil and withdraw hold mu.
type expiringStall struct {
	shard *worker.Shard

	mu       sync.Mutex
	active   bool
	until    time.Duration
	expiring bool // expire is running
}

func (s *expiringStall) report(reason, detail string, since time.Duration) {
	s.shard.SetStall(s, reason, detail, since)
}

// keepUntil never shortens a report, because a rare job may fail several times in each of its runs.
func (s *expiringStall) keepUntil(until time.Duration) {
	if s.active {
		until = max(until, s.until)
	}
	s.active, s.until = true, until
	if !s.expiring {
		s.expiring = true
		go s.expire()
	}
}

func (s *expiringStall) withdraw() {
	if s.active {
		s.active = false
		s.shard.ClearStall(s)
	}
}

func (s *expiringStall) expire() {
	for wait := s.remaining(); wait > 0; wait = s.remaining() {
		if clock.Sleep(s.shard.Lasting(), s.shard.Worker().Timers, min(wait, outageMemory)) != nil { // a new report may end sooner
			return
		}
	}
}

// remaining withdraws the report if its time is over.
func (s *expiringStall) remaining() time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	left := s.until - s.shard.Worker().Node.Elapsed()
	if left <= 0 {
		s.expiring = false
		s.withdraw()
	}
	return left
}
