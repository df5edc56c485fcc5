package server

import (
	"context"
	"sync"

	"github.com/weir-project/weir/api/internal/conns"
)

// One connection carries at most Limits.Streams calls, and gRPC makes further calls wait. A follower passes on the calls of all its
// clients, so it opens more connections to the leader as they fill up. The calls of workers have connections of their own, so that
// their bytes do not queue up before those of administrators, agents and the servers themselves.

// lanes is a set of connections to each address. It grows with the number of calls in flight.
type lanes struct {
	config conns.Config
	// capacity leaves half of a connection to the server's own calls, and to those that are still ending.
	capacity int

	mu     sync.Mutex
	all    []*lane
	closed bool
}

type lane struct {
	pool  *conns.Pool
	calls int // guarded by lanes.mu
}

func newLanes(first *conns.Pool, config conns.Config, streams uint32) *lanes {
	return &lanes{config: config, capacity: max(1, int(streams)/2), all: []*lane{{pool: first}}}
}

// get returns a connection that has room for a call. The call counts until ctx is done.
func (l *lanes) get(ctx context.Context, address string) (*conns.Conn, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.closed {
		return nil, conns.ErrClosed
	}
	i := 0
	for i < len(l.all) && l.all[i].calls >= l.capacity {
		i++
	}
	if i == len(l.all) {
		l.all = append(l.all, &lane{pool: conns.New(l.config)})
	}
	chosen := l.all[i]
	chosen.calls++
	context.AfterFunc(ctx, func() {
		l.mu.Lock()
		defer l.mu.Unlock()
		chosen.calls--
	})
	return chosen.pool.Get(address)
}

// keepConnected calls conns.Pool.KeepConnected on every lane.
func (l *lanes) keepConnected(addresses []string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, each := range l.all {
		each.pool.KeepConnected(addresses)
	}
}

func (l *lanes) close() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.closed = true
	for _, each := range l.all {
		each.pool.Close()
	}
}
