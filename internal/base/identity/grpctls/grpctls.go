// Package grpctls adapts an identity.Store to gRPC.
package grpctls

import (
	"context"
	"net"

	"github.com/hashicorp/go-hclog"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/peer"

	"github.com/weir-project/weir/internal/base/identity"
)

// New returns credentials for clients and servers. With a nil store they are plaintext, and recognize a peer that uses
// TLS. A server logs rejected connections to log, which may be nil.
func New(store *identity.Store, log hclog.Logger) credentials.TransportCredentials {
	if log == nil {
		log = hclog.NewNullLogger()
	}
	rejections := &identity.RejectionLog{Logger: log}
	if store == nil {
		return plaintext{insecure.NewCredentials(), rejections}
	}
	return mutual{store, rejections, "h2", newTurns()}
}

// ForHTTP returns a server's credentials for an HTTP/1.1 port. They negotiate that protocol, and do not queue their handshakes.
func ForHTTP(creds credentials.TransportCredentials) credentials.TransportCredentials {
	if m, ok := creds.(mutual); ok {
		m.protocol, m.turns = "http/1.1", nil
		return m
	}
	return creds
}

// StoreOf returns the store of the credentials, or nil if they have none.
func StoreOf(creds credentials.TransportCredentials) *identity.Store {
	m, _ := creds.(mutual)
	return m.store
}

// Deny calls [identity.Store.Deny] on the store of the credentials, if they have one.
func Deny(creds credentials.TransportCredentials, check func(identity.Identity) error) {
	if m, ok := creds.(mutual); ok {
		m.store.Deny(check)
	}
}

// Peer returns the identity of a call's client. It has one exactly if the server's credentials have a store.
func Peer(ctx context.Context) (identity.Identity, bool) {
	p, ok := peer.FromContext(ctx)
	if !ok {
		return identity.Identity{}, false
	}
	info, ok := p.AuthInfo.(authInfo)
	return info.peer, ok
}

type authInfo struct {
	credentials.CommonAuthInfo

	peer identity.Identity
}

func (authInfo) AuthType() string { return "tls" }

type mutual struct {
	store      *identity.Store
	rejections *identity.RejectionLog
	protocol   string // for ALPN
	turns      *turns // nil for HTTP, whose server manages the deadlines
}

func (m mutual) ClientHandshake(ctx context.Context, _ string, raw net.Conn) (net.Conn, credentials.AuthInfo, error) {
	return authenticated(m.store.Connect(ctx, raw, m.protocol))
}

func (m mutual) ServerHandshake(raw net.Conn) (net.Conn, credentials.AuthInfo, error) {
	queued := &queuedConn{Conn: raw, turns: m.turns}
	conn, err := m.store.Accept(context.Background(), queued, m.protocol) // the caller has set a deadline
	queued.endHandshake()
	m.rejections.Report(raw.RemoteAddr(), err)
	return authenticated(conn, err)
}

func authenticated(conn *identity.Conn, err error) (net.Conn, credentials.AuthInfo, error) {
	if err != nil {
		return nil, nil, err
	}
	return conn, authInfo{credentials.CommonAuthInfo{SecurityLevel: credentials.PrivacyAndIntegrity}, conn.Peer}, nil
}

func (mutual) Info() credentials.ProtocolInfo {
	return credentials.ProtocolInfo{SecurityProtocol: "tls"}
}

func (m mutual) Clone() credentials.TransportCredentials { return m }

func (mutual) OverrideServerName(string) error { return nil }

type plaintext struct {
	credentials.TransportCredentials

	rejections *identity.RejectionLog
}

func (p plaintext) ClientHandshake(ctx context.Context, authority string, raw net.Conn) (net.Conn, credentials.AuthInfo, error) {
	return p.TransportCredentials.ClientHandshake(ctx, authority, identity.Plaintext(raw))
}

func (p plaintext) ServerHandshake(raw net.Conn) (net.Conn, credentials.AuthInfo, error) {
	return p.TransportCredentials.ServerHandshake(identity.OnFirstRead(identity.Plaintext(raw), func(_ []byte, err error) error {
		p.rejections.Report(raw.RemoteAddr(), err)
		return err
	}))
}

func (p plaintext) Clone() credentials.TransportCredentials { return p }
