package identity

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/weir-project/weir/fence/clock"
)

// TLS verifies a peer once, in the handshake, but Raft connections and node sessions last for months. Certificates must be
// renewed, and a CA or a peer must be able to lose its trust, without a restart. A Store therefore keeps every connection
// that it has authenticated, and twice a second it:
//
//  1. reads its three files. They are not replaced atomically together, so it uses new contents only if two consecutive
//     polls agree. Contents that do not verify, or that have another identity, are rejected, and the old credentials stay
//     in use.
//  2. warns if its own certificate expires soon.
//  3. verifies a connection's peer again if the credentials have changed or the peer's chain has expired, and closes the
//     connection if that fails.
//  4. closes the connections of revoked peers (deny.go).
//
// Credentials are immutable and are swapped as a whole, so a handshake never mixes an old key with a new certificate.

const (
	pollInterval = 500 * time.Millisecond
	// The warning that a certificate expires is repeated every warnInterval. It starts warnBefore ahead of the expiry, or
	// in the last third of the certificate's lifetime if that is later.
	warnBefore   = 30 * 24 * time.Hour
	warnInterval = time.Hour
)

// Files are the paths of a CA bundle, a certificate and its key. The zero value means no TLS.
type Files struct{ CA, Cert, Key string }

type contents struct{ ca, cert, key file }

func (f Files) read() (c contents, err error) {
	for _, in := range []struct {
		flag, path string
		to         *file
	}{{"--tls-ca", f.CA, &c.ca}, {"--tls-cert", f.Cert, &c.cert}, {"--tls-key", f.Key, &c.key}} {
		if in.path == "" {
			return c, errorf(ReasonFileInvalid, "%s is missing, and mutual TLS needs all three files", in.flag).
				Next("%s", checkFlags)
		}
		*in.to, err = readFile(in.flag, in.path)
		if err != nil {
			return c, err
		}
	}
	return c, nil
}

// credentials is a consistent, immutable set of CA bundle, certificate and key.
type credentials struct {
	verified

	source contents
	trust  trust
	chain  []*x509.Certificate
	pair   tls.Certificate

	tickets tickets
}

func (c *contents) parse(now time.Time) (*credentials, error) {
	cas, err := c.ca.authorities()
	if err != nil {
		return nil, err
	}
	chain, key, err := keyPair(c.cert, c.key)
	if err != nil {
		return nil, err
	}
	set := &credentials{
		source: *c, trust: trust{path: c.ca.name, certs: cas, pool: poolOf(cas)}, chain: chain,
		pair: tls.Certificate{PrivateKey: key, Leaf: chain[0]}, tickets: newTickets(),
	}
	for _, cert := range chain {
		set.pair.Certificate = append(set.pair.Certificate, cert.Raw)
	}
	set.verified, err = set.trust.verify(chain, now)
	if err != nil {
		return nil, inFile(c.cert.name, err)
	}
	return set, nil
}

// Store holds a process's credentials. It reloads them when their files change, and closes connections whose peer no
// longer verifies. It is safe for concurrent use.
type Store struct {
	files   Files
	log     hclog.Logger
	now     func() time.Time
	current atomic.Pointer[credentials]
	failure atomic.Pointer[string] // why the files on disk are not in use
	deny    atomic.Pointer[func(Identity) error]
	stop    func()

	mu sync.Mutex
	// conns has the expiry of the peer for each connection that was accepted, and the zero value for those that were dialed.
	conns map[*Conn]Expiry

	onRejection atomic.Pointer[RejectionFunc]

	// Only poll uses these.
	seen     contents
	versions fileVersions
	warnAt   time.Time
}

// Open loads the files and watches them until Close. It returns a nil Store, which stands for plaintext, if no file is
// given. The logger may be nil.
func Open(files Files, log hclog.Logger) (*Store, error) {
	if files == (Files{}) {
		return nil, nil
	}
	if log == nil {
		log = hclog.NewNullLogger()
	}
	s, err := load(files, log.Named("tls"), clock.Wall)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithCancel(context.Background())
	var polling sync.WaitGroup
	polling.Go(func() {
		for clock.Sleep(ctx, clock.SystemTimers{}, pollInterval) == nil {
			s.poll()
		}
	})
	s.stop = func() {
		cancel()
		polling.Wait()
	}
	return s, nil
}

func load(files Files, log hclog.Logger, now func() time.Time) (*Store, error) {
	c, err := files.read()
	if err != nil {
		return nil, err
	}
	set, err := c.parse(now())
	if err != nil {
		return nil, err
	}
	s := &Store{files: files, log: log, now: now, seen: c, conns: map[*Conn]Expiry{}}
	s.current.Store(set)
	s.warnOfExpiry()
	return s, nil
}

// Close stops watching the files. It does nothing on a nil Store.
func (s *Store) Close() {
	if s != nil {
		s.stop()
	}
}

// Require applies [Identity.Require] to the store's own certificate. A nil Store passes.
func (s *Store) Require(name string, roles ...Role) error {
	if s == nil {
		return nil
	}
	set := s.current.Load()
	return inFile(set.source.cert.name, set.id.Require(name, roles...))
}

// Status describes the credentials in use.
type Status struct {
	// Expiry is when the certificate or a CA in its chain expires.
	Expiry time.Time
	// ReloadFailed reports that the files have changed and are unusable.
	ReloadFailed bool
	// Peers is the result of [Store.Expiries].
	Peers []Expiry
}

// Status returns the current status.
func (s *Store) Status() Status {
	return Status{Expiry: s.current.Load().expiry, ReloadFailed: s.failure.Load() != nil, Peers: s.Expiries()}
}

func (s *Store) poll() {
	s.reload()
	s.warnOfExpiry()
	s.closeUntrusted()
	s.closeDenied()
}

// reload installs new credentials once the files have stayed the same for two polls.
func (s *Store) reload() {
	if s.versions.unchanged(s.files) && s.seen == s.current.Load().source && s.failure.Load() == nil {
		return
	}
	c, err := s.files.read()
	if c != s.seen {
		s.seen = c
		return
	}
	if err == nil && c != s.current.Load().source {
		err = s.install(&c)
	}
	if err == nil {
		s.failure.Store(nil)
		return
	}
	text := err.Error()
	if last := s.failure.Swap(&text); last == nil || *last != text {
		s.log.Error("reload failed; the previous certificates stay in use", "error", err)
	}
}

func (s *Store) install(c *contents) error {
	set, err := c.parse(s.now())
	if err != nil {
		return err
	}
	old := s.current.Load().id
	if err := set.id.Require(old.Name, old.Role); err != nil {
		return inFile(c.cert.name, err)
	}
	s.current.Store(set)
	s.warnAt = time.Time{}
	s.log.Info("certificates reloaded", "certificate", set.id.String(), "expires", timestamp(set.expiry), "cas", len(set.trust.certs))
	return nil
}

func (s *Store) warnOfExpiry() {
	set, now := s.current.Load(), s.now()
	leaf := set.chain[0]
	if !now.After(s.warnAt) || now.Before(set.ownExpiry().WarnFrom) {
		return
	}
	s.warnAt = now.Add(warnInterval)
	if _, err := set.trust.verify(set.chain, now); err != nil {
		s.log.Error("peers reject this certificate", "error", inFile(set.source.cert.name, err))
		return
	}
	if set.expiry.Before(s.warnAt) {
		s.warnAt = set.expiry
	}
	remedy := issueCommand(leaf)
	if set.expiry.Before(leaf.NotAfter) {
		remedy = replaceCA
	}
	s.log.Warn("certificate expires soon", "certificate", set.id.String(), "file", s.files.Cert, "expires",
		timestamp(set.expiry), "remedy", remedy)
}

// closeUntrusted closes the connections whose peer's certificate has expired, or is no longer trusted by the current CA
// bundle. It also closes those on which this client has presented a certificate that was renewed just before its expiry.
func (s *Store) closeUntrusted() {
	set, now := s.current.Load(), s.now()
	for _, c := range s.connections() {
		if !c.accepted && set.expiry.After(c.own.expiry) && now.After(c.own.ownExpiry().WarnFrom) {
			// The server is warning of the old certificate, and would close the connection at its expiry anyway.
			s.log.Info("reconnecting to present the renewed certificate", "peer", c.RemoteAddr().String())
			_ = c.Close()
			continue
		}
		if c.checked == set && !now.After(c.expiry) {
			continue
		}
		v, err := set.trust.verify(c.chain, now)
		if err != nil {
			s.log.Warn("closing a connection; the peer reconnects if it has a newer certificate", "peer", c.RemoteAddr().String(), "error", err)
			s.noteRejection(c, err)
			_ = c.Close()
		}
		c.checked, c.expiry = set, v.expiry
		s.noteExpiry(c)
	}
}
