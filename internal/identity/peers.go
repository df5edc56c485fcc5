package identity

import (
	"cmp"
	"maps"
	"slices"
	"time"
)

// A server sees the certificate of everything that connects to it, including workers, which have no monitoring of their own. This file
// keeps what an administrator needs of that: when each name expires, and why a name was last rejected. The methods do nothing on a nil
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

const (
	rejectionMemory = 10 * time.Minute
	// maxRejectedNames bounds the memory that unauthenticated peers can take by inventing names.
	maxRejectedNames = 1024
)

type rejection struct {
	text string
	at   time.Time
}

// NoteRejection remembers why a name was rejected.
func (s *Store) NoteRejection(id Identity, err error) {
	if s == nil {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if _, known := s.rejections[id]; !known && len(s.rejections) >= maxRejectedNames {
		clear(s.rejections) // a client that matters tries again within seconds
	}
	s.rejections[id] = rejection{err.Error(), s.now()}
}

// Rejection returns why a name was last rejected, if that was recently.
func (s *Store) Rejection(id Identity) (text string, ok bool) {
	if s == nil {
		return "", false
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	r, ok := s.rejections[id]
	return r.text, ok && s.now().Sub(r.at) < rejectionMemory
}

// ForgetRejection is called when a name has been admitted.
func (s *Store) ForgetRejection(id Identity) {
	if s == nil {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.rejections, id)
}
