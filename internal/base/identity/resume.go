package identity

import (
	"crypto/tls"
	"net"
	"slices"
)

// A client that returns to a server resumes its TLS session, which spares both ends their signatures. That extends nobody's access:
//
//   - A ticket carries the peer's chain, and both ends verify it again as in a full handshake. Revocation goes by the name in that chain.
//   - Tickets and their keys belong to one set of credentials. After a reload at either end, both present their current certificates.
//   - The keys never leave the process, so no server can forge a ticket for another.

// maxTickets bounds the number of servers for which a client keeps a ticket.
const maxTickets = 16

// tickets is the state of session resumption under one set of credentials.
type tickets struct {
	keys     *tls.Config // holds nothing but the server's keys, which it rotates
	received tls.ClientSessionCache
}

func newTickets() tickets {
	return tickets{keys: &tls.Config{MinVersion: tls.VersionTLS13}, received: tls.NewLRUClientSessionCache(maxTickets)}
}

// resumes limits resumption to gRPC. Raft has few connections, and a browser would resume under a certificate that its user has replaced.
func resumes(protocols []string) bool { return slices.Contains(protocols, "h2") }

// of returns the cache for a connection to one server.
func (t tickets) of(raw net.Conn) tls.ClientSessionCache {
	return serverTickets{t.received, raw.RemoteAddr()}
}

// serverTickets files tickets by address. crypto/tls would use ServerName, which all servers share.
type serverTickets struct {
	cache   tls.ClientSessionCache
	address net.Addr
}

func (s serverTickets) Get(string) (*tls.ClientSessionState, bool) {
	return s.cache.Get(s.address.String())
}

func (s serverTickets) Put(_ string, state *tls.ClientSessionState) {
	s.cache.Put(s.address.String(), state)
}
