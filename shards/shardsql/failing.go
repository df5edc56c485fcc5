package shardsql

import (
	"fmt"
	"sync"
	"time"

	"github.com/weir-project/weir/fence/clock"
	"github.com/weir-project/weir/shards/internal/worker"
)

// A supervisor sees only one call. A handler that logs its errors and calls again would thus do no work, and never be reported as stalled.

const (
	// outageMemory ends an outage after which the handler makes no more calls. Such a handler may simply have nothing to do.
	outageMemory = time.Minute

	// An application also rolls back on purpose, so its function must fail this often, and for this long, before health says so.
	rollbacksNeeded, rollbacksAfter = 5, 30 * time.Second
	// rollbackMemory is how long that report lasts without another failure. It covers the backoff of a handler that retries by itself.
	rollbackMemory = 10 * time.Minute
)

// outage tracks a shard's consecutive calls that a database has failed.
type outage struct {
	expiringStall

	since time.Duration
}

// extend records a failed call that was made at the given time.
func (o *outage) extend(began time.Duration, err error) {
	now := o.shard.Worker().Node.Elapsed()
	o.mu.Lock()
	defer o.mu.Unlock()
	if !o.active {
		o.since = began
	}
	o.keepUntil(now + outageMemory)
	if now-o.since >= failingAfter {
		o.report(errDatabaseWait.Error(), "its transactions fail, most recently with this error: "+err.Error(), o.since)
	}
}

// end records that the database works.
func (o *outage) end() {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.withdraw()
}

// rollbacks tracks a shard's consecutive calls whose function has run without a commit, whatever the error. The count outlasts the
// report, so that a job that runs only now and then is reported too.
type rollbacks struct {
	expiringStall

	count    int
	since    time.Duration
	writes   bool   // one of them was not read-only
	progress uint64 // what the handler had reported by the end of the last
}

// add records such a call. A handler that reports progress between two of them has expected the error. Progress during a call does not
// count, because that work was rolled back.
func (r *rollbacks) add(began time.Duration, progressBefore uint64, readOnly bool, err error) {
	now := r.shard.Worker().Node.Elapsed()
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.count == 0 || progressBefore > r.progress {
		r.withdraw()
		r.count, r.since, r.writes = 0, began, false
	}
	r.count++
	r.writes = r.writes || !readOnly
	r.progress = r.shard.ReportedProgress()
	if r.count >= rollbacksNeeded && now-r.since >= rollbacksAfter {
		r.keepUntil(now + rollbackMemory)
		r.report("SHARD_TX_FAILING", fmt.Sprintf("its last %d transactions have all failed, most recently with this error: %v", r.count, err), r.since)
	}
}

// end records a commit. A handler that can read its next batch may still be unable to write it.
func (r *rollbacks) end(readOnly bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if !readOnly || !r.writes {
		r.count = 0
		r.withdraw()
	}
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

func (s *expiringStall) keepUntil(until time.Duration) {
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
		if clock.Sleep(s.shard.Lasting(), s.shard.Worker().Timers, wait) != nil {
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
