package identity

import (
	"crypto/tls"
	"net"
)

// PeerOf returns the identity of the client on a connection from [Store.Listener]. It is zero if the handshake failed, or if
// the connection is of another kind.
func PeerOf(conn net.Conn) Identity {
	lazy, ok := conn.(*lazyConn)
	if !ok {
		return Identity{}
	}
	secured, err := lazy.handshake()
	if err != nil {
		return Identity{}
	}
	return secured.Peer
}

// MetricsClient returns the TLS configuration for reading a metrics port. Unlike [Store.Connect] it accepts agents too.
func (s *Store) MetricsClient() *tls.Config {
	own := s.current.Load()
	return &tls.Config{
		MinVersion: tls.VersionTLS13, Certificates: []tls.Certificate{own.pair},
		InsecureSkipVerify: true, //nolint:gosec // certificates name no host, so VerifyConnection checks the chain and the role instead
		VerifyConnection: func(state tls.ConnectionState) error {
			peer, err := own.trust.verify(state.PeerCertificates, s.now())
			if err != nil {
				return err
			}
			return peer.id.Require(peer.id.Name, Server, Agent)
		},
	}
}
