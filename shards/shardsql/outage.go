package shardsql

import (
	"sync"
	"time"

	"github.com/weir-project/weir/fence/clock"
	"github.com/weir-project/weir/shards/internal/worker"
)

// outageMemory ends an outage after which the handler makes no more calls. Such a handler may simply have nothing to do.
const outageMemory = time.Minute

// outage tracks a shard's consecutive calls that a database has failed. A supervisor sees only one call, so a handler that gives each a
// short deadline, and only logs the errors, would never be reported as stalled.
type outage struct {
	shard *worker.Shard

	mu           sync.Mutex
	active       bool
	since, until time.Duration
	expiring     bool // expire is running
}

// extend records a failed call that was made at the given time.
func (o *outage) extend(began time.Duration, err error) {
	now := o.shard.Worker().Node.Elapsed()
	o.mu.Lock()
	defer o.mu.Unlock()
	if !o.active {
		o.active, o.since = true, began
	}
	o.until = now + outageMemory
	if now-o.since >= failingAfter {
		o.shard.SetStall(o, errDatabaseWait.Error(), "its transactions fail, most recently with this error: "+err.Error(), o.since)
	}
	if !o.expiring {
		o.expiring = true
		go o.expire()
	}
}

// end records that the database works.
func (o *outage) end() {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.active {
		o.active = false
		o.shard.ClearStall(o)
	}
}

func (o *outage) expire() {
	for wait := outageMemory; wait > 0; wait = o.remaining() {
		if clock.Sleep(o.shard.Lasting(), o.shard.Worker().Timers, wait) != nil {
			return
		}
	}
}

// remaining ends the outage if its time is over.
func (o *outage) remaining() time.Duration {
	o.mu.Lock()
	defer o.mu.Unlock()
	left := o.until - o.shard.Worker().Node.Elapsed()
	if left <= 0 {
		o.active, o.expiring = false, false
		o.shard.ClearStall(o)
	}
	return left
}
