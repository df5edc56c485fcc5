package raftnode

import (
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/base/identity/identitytest"
)

// trustingPeer accepts every hello, which leaves only the certificate check.
type trustingPeer struct {
	peerAuthorizer

	id fsm.ServerID
}

func (p trustingPeer) self() hello                       { return hello{Server: p.id} }
func (trustingPeer) rejected(*handshakeRejectedError)    {}
func (trustingPeer) checkPeer(hello, fsm.ServerID) error { return nil }

func TestBadCertificatesOnTheRaftPort(t *testing.T) {
	ca := identitytest.New(t)
	start := func(id fsm.ServerID, certificate string) *stream {
		cfg := &Config{ID: id, RaftBind: "127.0.0.1:0", RaftAdvertise: string(id) + ".invalid:1", Logger: hclog.NewNullLogger()}
		if certificate != "" {
			cfg.TLS = ca.Store(certificate)
		}
		s, err := listen(cfg)
		require.NoError(t, err)
		require.Equal(t, cfg.RaftAdvertise, s.Addr().String(), "a host name is advertised unresolved")
		s.start(trustingPeer{id: id})
		t.Cleanup(func() { _ = s.Close() })
		return s
	}
	for _, c := range []struct{ s1, s2, want string }{
		{"s1.server", "s2.server", ""},
		{"s3.server", "s2.server", "TLS_CERT_WRONG_NAME: certificate s3.server.weir"},
		{"s1.server", "s3.server", "TLS_CERT_WRONG_NAME: certificate s3.server.weir"},
		{"s1.agent", "s2.server", "TLS_CERT_WRONG_ROLE: certificate s1.agent.weir"},
		{"s1.server", "s2.agent", "TLS_CERT_WRONG_ROLE: certificate s2.agent.weir"},
		{"", "s2.server", "TLS_REQUIRED"},
		{"s1.server", "", "TLS_NOT_ENABLED"},
	} {
		_, _, err := start("s1", c.s1).connect("s2", start("s2", c.s2).listener.Addr().String(), time.Second)
		if c.want == "" {
			require.NoError(t, err)
		} else {
			require.ErrorContains(t, err, c.want)
		}
	}
}
