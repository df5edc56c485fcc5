package identity

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"io"
	"net"
	"strings"
	"time"

	"github.com/weir-project/weir/fence/clock"
)

// Conn is a mutually authenticated connection.
type Conn struct {
	*tls.Conn

	// Peer is the verified identity of the other end.
	Peer Identity

	store    *Store
	accepted bool                // this end is the server
	own      *credentials        // as presented in the handshake
	chain    []*x509.Certificate // the peer's

	// checked is the credentials against which chain was last verified, and expiry is when that result ends. denied is set
	// if the last poll found the peer revoked. After the handshake, only the store's poll uses these fields.
	checked *credentials
	expiry  time.Time
	denied  bool
}

// Accept performs the server's side of a handshake. The caller closes raw on failure.
func (s *Store) Accept(ctx context.Context, raw net.Conn, protocols ...string) (*Conn, error) {
	c := &Conn{store: s, own: s.current.Load(), accepted: true}
	c.Conn = tls.Server(raw, &tls.Config{
		MinVersion: tls.VersionTLS13, NextProtos: protocols, Certificates: []tls.Certificate{c.own.pair}, Time: s.now,
		// VerifyConnection alone would be enough to reject a client. But only crypto/tls's own checks send an alert that
		// tells the client why, so they run too.
		ClientAuth: tls.RequireAndVerifyClientCert, ClientCAs: c.own.trust.pool,
		VerifyConnection:       func(state tls.ConnectionState) error { return c.verifyPeer(state.PeerCertificates) },
		SessionTicketsDisabled: !resumes(protocols),
		WrapSession:            c.own.tickets.keys.EncryptTicket,
		UnwrapSession:          c.own.tickets.keys.DecryptTicket,
	})
	err := c.HandshakeContext(ctx)
	if err == nil {
		return s.track(c), nil
	}
	defer drain(raw)
	if e, ok := errors.AsType[tls.RecordHeaderError](err); ok && e.Conn != nil {
		return nil, rejectPlaintext(raw, e.RecordHeader)
	}
	if e, ok := errors.AsType[*tls.CertificateVerificationError](err); ok {
		if err := c.verifyPeer(e.UnverifiedCertificates); err != nil {
			s.noteRejection(c, err)
			return nil, err
		}
	}
	if _, byVerifyPeer := errors.AsType[*Error](err); byVerifyPeer {
		s.noteRejection(c, err)
	}
	return nil, c.explainHandshake(err)
}

// Connect performs the client's side of a handshake, and accepts only a server certificate. If the server rejects the
// client's certificate, the first Read fails. The caller closes raw on failure.
func (s *Store) Connect(ctx context.Context, raw net.Conn, protocols ...string) (*Conn, error) {
	c := &Conn{store: s, own: s.current.Load()}
	c.Conn = tls.Client(raw, &tls.Config{
		MinVersion: tls.VersionTLS13, NextProtos: protocols, ServerName: ServerName, Time: s.now,
		SessionTicketsDisabled: !resumes(protocols), ClientSessionCache: c.own.tickets.of(raw),
		// Present the certificate even if the server does not list its CA, so that the server can name it.
		GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return &c.own.pair, nil },
		InsecureSkipVerify:   true, //nolint:gosec // VerifyConnection checks the chain, and the role instead of a host name
		VerifyConnection: func(state tls.ConnectionState) error {
			if err := c.verifyPeer(state.PeerCertificates); err != nil {
				return err
			}
			return c.Peer.Require(c.Peer.Name, Server)
		},
	})
	err := c.HandshakeContext(ctx)
	if err == nil {
		return s.track(c), nil
	}
	if e, ok := errors.AsType[tls.RecordHeaderError](err); ok && e.Conn != nil {
		return nil, errNotEnabled()
	}
	if e, ok := errors.AsType[*Error](err); ok && e.Reason == ReasonUntrusted { // either end may be the foreign one
		own := c.own.chain[0]
		return nil, errorf(e.Reason, "the server's %s (issuer %.80q) is not trusted by %s; this client has %s (issuer %q)",
			describe(c.chain[0]), c.chain[0].Issuer, c.own.trust.path, describe(own), own.Issuer).
			Next("give both ends the cluster's CA bundle and a certificate from that CA (weir tls issue), " +
				"including any intermediate CA")
	}
	return nil, c.explainHandshake(err)
}

func (s *Store) track(c *Conn) *Conn {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.conns[c] = c.peerExpiry()
	return c
}

// noteExpiry is called when a connection's peer has been verified against other credentials.
func (s *Store) noteExpiry(c *Conn) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if _, open := s.conns[c]; open {
		s.conns[c] = c.peerExpiry()
	}
}

func (c *Conn) peerExpiry() Expiry {
	if !c.accepted {
		return Expiry{}
	}
	return expiryOf(verified{c.Peer, c.expiry}, c.chain[0].NotBefore, c.chain[0].NotAfter)
}

func (c *Conn) verifyPeer(chain []*x509.Certificate) error {
	v, err := c.own.trust.verify(chain, c.store.now())
	c.Peer, c.chain, c.checked, c.expiry = v.id, chain, c.own, v.expiry
	return err
}

// Read implements net.Conn.
func (c *Conn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	return n, c.explainAlert(err)
}

// Close closes the underlying connection. It sends no close_notify, which blocks for 5 s if the peer is not reading;
// Raft, gRPC and HTTP detect truncation by their own framing.
func (c *Conn) Close() error {
	c.store.mu.Lock()
	delete(c.store.conns, c)
	c.store.mu.Unlock()
	return c.NetConn().Close()
}

func (c *Conn) explainHandshake(err error) error {
	err = c.explainAlert(err)
	if text := err.Error(); strings.HasPrefix(text, "tls: ") || strings.Contains(text, " error: tls: ") {
		return errorf(ReasonHandshake, "%.200s", text).
			Next("check the port, and that the peer uses TLS 1.3, trusts the cluster's CA and presents a certificate from: " +
				"weir tls issue ROLE NAME")
	}
	return err
}

// explainAlert explains an alert by which the peer rejected this end's certificate, and returns other errors unchanged.
// crypto/tls exposes a received alert only as text.
func (c *Conn) explainAlert(err error) error {
	op, ok := errors.AsType[*net.OpError](err)
	if !ok || op.Op != "remote error" || !strings.Contains(op.Err.Error(), "certificate") {
		return err
	}
	path, leaf := c.own.source.cert.name, c.own.chain[0]
	if _, err := c.own.trust.verify(c.own.chain, c.store.now()); err != nil {
		return inFile(path, err)
	}
	if strings.Contains(op.Err.Error(), "unknown certificate authority") {
		return errorf(ReasonUntrusted, "the peer does not trust %s (%s), issued by %q", describe(leaf), path, leaf.Issuer).
			Next("add that CA to the peer's --tls-ca, or reissue it from the cluster's CA with: %s", issueCommand(leaf))
	}
	return errorf(ReasonRejected, "the peer rejected %s (%s; %v)", describe(leaf), path, op.Err).
		Next("check both clocks, that the peer's CA bundle contains %q, and that a third-party client expects the name %s",
			leaf.Issuer, ServerName)
}

// drain briefly waits for a rejected client to close the connection. Closing it with unread data would send a reset,
// which the client may see instead of the reason.
func drain(raw net.Conn) {
	_ = raw.SetReadDeadline(clock.Wall().Add(500 * time.Millisecond))
	_, _ = io.CopyN(io.Discard, raw, 64<<10)
}
