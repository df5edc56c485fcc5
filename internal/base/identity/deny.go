package identity

import (
	"maps"
	"slices"
	"strings"
)

// Expand returns the identities that a name given by a user stands for: one for NAME.ROLE.weir or NAME.ROLE, and one in each
// role for any other valid name. It returns nil for a name that no certificate can have.
func Expand(name string) []Identity {
	for _, full := range []string{name, name + ".weir"} {
		if id, ok := Parse(full); ok {
			return []Identity{id}
		}
	}
	// The user meant a full name and misspelled its role. Accepting that would revoke nothing that exists.
	if strings.HasSuffix(name, ".weir") {
		return nil
	}
	var all []Identity
	for _, role := range []Role{Agent, Operator, Reader, Server, Worker} {
		if id, ok := Parse(Identity{Name: name, Role: role}.String()); ok {
			all = append(all, id)
		}
	}
	return all
}

// Deny sets the check that says which peers have lost their access although their certificates are valid. The store closes their
// connections within a second, and [Store.Listener] rejects their new ones.
//
// [Store.Accept] still completes their handshakes, because a TLS alert cannot carry a reason. Its callers must check each
// request, and can then explain the rejection before the connection is closed.
func (s *Store) Deny(check func(Identity) error) { s.deny.Store(&check) }

// checkAccess applies the check that was passed to Deny, if any.
func (s *Store) checkAccess(peer Identity) error {
	if check := s.deny.Load(); check != nil {
		return (*check)(peer)
	}
	return nil
}

// closeDenied closes the connections of revoked peers. It waits until the second poll that finds a peer revoked, so that
// the peer's streams have time to end with an error that gives the reason.
func (s *Store) closeDenied() {
	for _, c := range s.connections() {
		err := s.checkAccess(c.Peer)
		if err != nil && c.denied {
			s.log.Debug("closing a connection", "peer", c.RemoteAddr().String(), "error", err) // a denied client keeps reconnecting
			_ = c.Close()
		}
		c.denied = err != nil
	}
}

func (s *Store) connections() []*Conn {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Collect(maps.Keys(s.conns))
}
