package server

import (
	"time"

	"github.com/weir-project/weir/internal/rpc/nodewire"
)

// connectPeriod is how often a server checks its connections to the other members.
const connectPeriod = 2 * time.Second

// connectToMembers keeps an API connection to every other member. Without one, the first forwarded call after a leader
// change and the first status probe would have to wait for a name lookup and three round trips, which exceed their timeouts
// on a slow network.
func (s *Server) connectToMembers() {
	var addresses []string
	for _, m := range s.replica.Members() {
		if address := s.host.AddressOf(m.ID); address != "" && m.ID != s.config.ID {
			addresses = append(addresses, address)
		}
	}
	s.lanes.keepConnected(addresses)
	if s.certificates != nil { // only a certificate marks a worker
		s.workerLanes.keepConnected(addresses)
	}
}

// hashMembers updates the hash that acks carry, so that thousands of nodes need not poll for a change of the members.
func (s *Server) hashMembers() {
	var addresses []string
	for _, m := range s.replica.Members() {
		addresses = append(addresses, s.host.AddressOf(m.ID))
	}
	s.membersHash.Store(nodewire.MembersHash(addresses))
}
