package client

import (
	"slices"
	"sync/atomic"

	"github.com/weir-project/weir/api/internal/conns"
)

// standby keeps a node connected to every server. After an election, all nodes need the new leader within their leases, and a TLS
// handshake for each would take most of that time.
type standby struct {
	// members are the servers' own addresses. There are none if the client goes through a load balancer.
	members atomic.Pointer[[]string]
	// acked is set by each ack. Without one, the client has no session, or the servers have more urgent work.
	acked atomic.Bool

	kept []string // only step uses it
}

// step opens the missing connections, and drops those to former members.
func (s *standby) step(pool *conns.Pool) {
	members := s.members.Load()
	if !s.acked.Swap(false) || members == nil {
		return
	}
	for _, address := range s.kept {
		if !slices.Contains(*members, address) {
			pool.Drop(address)
		}
	}
	s.kept = *members
	pool.Connect(s.kept)
}
