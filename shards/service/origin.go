package service

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"slices"

	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/peer"
)

// A forwarded request arrives on a connection of the forwarding worker, which is inside the network and may have a certificate. A handler
// that took those for the caller's would admit anyone who goes through another worker. The owner therefore hides them.
//
// The caller's own address and certificate cannot be passed on, because any client can write a ticket. A ticket only says how the caller
// was connected, and no value of it gives a sender more than its own connection has.

// origin says who has sent a routed request.
type origin string

const (
	// forwarded is also the origin of a ticket that names none.
	forwarded origin = ""
	// forwardedPlaintext means that the caller has not used TLS, whatever the workers use between them.
	forwardedPlaintext origin = "plaintext"
	// direct is the origin of a [Client], whose connection is the caller's own.
	direct origin = "direct"
)

func forwardedWith(usedTLS bool) origin {
	if usedTLS {
		return forwarded
	}
	return forwardedPlaintext
}

var errNoPeerTLS = errors.New("PEER_TLS_REQUIRED: the request would reach its owner in plaintext, although its caller may rely on TLS; " +
	"set PeerTLS in service.Options, or PlaintextPeers if the network between the workers is protected")

// checkTLS returns an error if sending a request to its owner would remove its TLS.
func (f *forwarder) checkTLS(usesTLS bool) error {
	losesTLS := usesTLS && f.PeerTLS == nil
	if losesTLS && !f.PlaintextPeers {
		return fmt.Errorf("%w: %w", ErrNotExecuted, errNoPeerTLS)
	}
	return nil
}

// anonymous keeps only the facts that say that a connection is encrypted.
func anonymous(s *tls.ConnectionState) tls.ConnectionState {
	return tls.ConnectionState{
		Version: s.Version, HandshakeComplete: s.HandshakeComplete, CipherSuite: s.CipherSuite, NegotiatedProtocol: s.NegotiatedProtocol,
	}
}

// noAddress has the usual type, because applications assert that.
func noAddress() net.Addr { return &net.TCPAddr{} }

// hideInRequest returns a routed request without the identity of the worker that has forwarded it.
func (o origin) hideInRequest(r *http.Request) *http.Request {
	if o == direct {
		return r
	}
	hidden := r.WithContext(r.Context())
	hidden.RemoteAddr, hidden.TLS = "", nil
	if r.TLS != nil && o != forwardedPlaintext {
		hidden.TLS = new(anonymous(r.TLS))
	}
	return hidden
}

// hideInCall is hideInRequest for gRPC.
func (o origin) hideInCall(ctx context.Context) context.Context {
	sender, found := peer.FromContext(ctx)
	if o == direct || !found {
		return ctx
	}
	hidden := &peer.Peer{Addr: noAddress(), LocalAddr: sender.LocalAddr}
	if info, ok := sender.AuthInfo.(credentials.TLSInfo); ok && o != forwardedPlaintext {
		hidden.AuthInfo = credentials.TLSInfo{State: anonymous(&info.State), CommonAuthInfo: info.CommonAuthInfo}
	}
	return peer.NewContext(ctx, hidden)
}

// forwardedConn is hideInRequest for a hijacked connection.
type forwardedConn struct{ net.Conn }

func (forwardedConn) RemoteAddr() net.Addr { return noAddress() }

func asksForTLS(target *url.URL) bool {
	return !slices.Contains([]string{"", "http", "ws"}, target.Scheme)
}

// callUsesTLS counts all credentials but those that are known not to encrypt. Others, such as ALTS or a library's wrapper of TLS, have
// types of their own.
func callUsesTLS(ctx context.Context) bool {
	caller, found := peer.FromContext(ctx)
	return found && caller.AuthInfo != nil && !slices.Contains([]string{"insecure", "local"}, caller.AuthInfo.AuthType())
}
