// Package traffic counts the requests of a service, for its worker's heartbeats and metrics.
package traffic

import (
	"slices"
	"sync"
	"sync/atomic"

	"github.com/weir-project/weir/dispatcher/session"
)

// recentErrors is how many of the latest errors count towards their spread over shards and keys. The leader needs as many to eject a
// worker, so the keys that failed in an earlier outage do not make one bad key look like a broken worker.
const recentErrors = 20

// Meter is safe for concurrent use. The zero value is ready.
type Meter struct {
	// Succeeded, Failed and Canceled are the totals of the requests that this worker has executed. Only Fail adds to Failed.
	Succeeded, Failed, Canceled atomic.Uint64
	// Delivered, NotExecuted and Unknown are the totals of those that it has accepted for other owners.
	Delivered, NotExecuted, Unknown atomic.Uint64
	// Received is as in session.Traffic.
	Received      atomic.Uint64
	Held, Streams atomic.Int64
	Peers         Peers
	// Lapsed is set from the end of the worker's lease until it has one again.
	Lapsed atomic.Bool

	mu           sync.Mutex
	node         string
	shards, keys latest
	detail       string
}

// SetNode records the worker's name, which may be chosen only when it starts.
func (m *Meter) SetNode(name string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.node = name
}

// Node returns the worker's name, or "" before its start.
func (m *Meter) Node() string {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.node
}

// Fail counts a request that has failed through no fault of its caller.
func (m *Meter) Fail(shard, key, detail string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	number := m.Failed.Add(1)
	m.shards.add(shard, number)
	m.keys.add(key, number)
	m.detail = detail
}

// Report returns the traffic for a heartbeat.
func (m *Meter) Report() *session.Traffic {
	m.mu.Lock()
	defer m.mu.Unlock()
	failed := m.Failed.Load()
	return &session.Traffic{
		Requests: m.Succeeded.Load() + failed, Errors: failed, Received: m.Received.Load(),
		FailingShards: m.shards.count(failed), FailingKeys: m.keys.count(failed), Detail: m.detail, Unreached: m.Peers.unreached(),
	}
}

// latest holds the last few different names, oldest first.
type latest []sighting

type sighting struct {
	name   string
	number uint64 // of the error
}

func (l *latest) add(name string, number uint64) {
	others := slices.DeleteFunc(*l, func(s sighting) bool { return s.name == name })
	*l = others[max(0, len(others)+1-session.MaxSpread):]
	*l = append(*l, sighting{name, number})
}

func (l *latest) count(failed uint64) (recent uint32) {
	for _, s := range *l {
		if failed-s.number < recentErrors {
			recent++
		}
	}
	return recent
}
