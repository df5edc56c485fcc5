package identity

import (
	"cmp"
	"maps"
	"net"
	"slices"
	"time"
)

// A server sees the certificate of everything that connects to it, including workers, which have no monitoring of their own. This file
// has what an administrator needs of that: when each name expires, and which names are rejected. The methods do nothing on a nil
// Store.

// Expiry is the earliest expiry among the certificates of one name.
type Expiry struct {
	Of Identity
	At time.Time
	// WarnFrom is when the expiry begins to need attention.
	WarnFrom time.Time
	// Left is the time until At, as of the call of [Store.Expiries].
	Left time.Duration
	// OfCA means that it is a CA of the chain that expires then.
	OfCA bool
}

// expiryOf describes a verified chain by its leaf's validity.
func expiryOf(v verified, notBefore, notAfter time.Time) Expiry {
	return Expiry{Of: v.id, At: v.expiry, WarnFrom: v.expiry.Add(-min(warnBefore, v.expiry.Sub(notBefore)/3)), OfCA: v.expiry.Before(notAfter)}
}

func (c *credentials) ownExpiry() Expiry {
	return expiryOf(c.verified, c.chain[0].NotBefore, c.chain[0].NotAfter)
}

// Expiries returns the expiries of the store's own certificate and of the clients that are connected, the earliest first.
func (s *Store) Expiries() []Expiry {
	if s == nil {
		return nil
	}
	own := s.current.Load().ownExpiry()
	earliest := map[Identity]Expiry{own.Of: own}
	s.mu.Lock()
	for _, e := range s.conns {
		if known, seen := earliest[e.Of]; e.Of != (Identity{}) && (!seen || e.At.Before(known.At)) {
			earliest[e.Of] = e
		}
	}
	s.mu.Unlock()
	all := slices.SortedFunc(maps.Values(earliest), func(a, b Expiry) int {
		return cmp.Or(a.At.Compare(b.At), cmp.Compare(a.Of.String(), b.Of.String()))
	})
	for i := range all {
		all[i].Left = all[i].At.Sub(s.now())
	}
	return all
}

// RejectionFunc is told of a client whose certificate is not trusted. Anybody can claim a name, and claimed is zero without one.
type RejectionFunc func(claimed Identity, from net.Addr, err error)

// OnRejection sets the function that is called for each rejected certificate. It must not block.
func (s *Store) OnRejection(f RejectionFunc) {
	if s != nil {
		s.onRejection.Store(&f)
	}
}

func (s *Store) noteRejection(c *Conn, err error) {
	f := s.onRejection.Load()
	if f == nil || !c.accepted || len(c.chain) == 0 {
		return
	}
	var claimed Identity
	if ids := identities(c.chain[0]); len(ids) == 1 {
		claimed = ids[0]
	}
	(*f)(claimed, c.RemoteAddr(), err)
}
