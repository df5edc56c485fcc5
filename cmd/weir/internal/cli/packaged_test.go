//go:build full

package cli

import (
	"net"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/cmd/weir/internal/cli/call"
	"github.com/weir-project/weir/internal/base/identity"
	"github.com/weir-project/weir/internal/base/identity/identitytest"
)

// listenWith returns the address of a server that only answers handshakes.
func listenWith(t *testing.T, wrap func(net.Conn) net.Conn) string {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	t.Cleanup(func() { _ = l.Close() })
	go func() {
		for conn, err := l.Accept(); err == nil; conn, err = l.Accept() {
			_, _ = wrap(conn).Read(make([]byte, 64))
			_ = conn.Close()
		}
	}()
	return l.Addr().String()
}

func TestThePackagesCertificateIsPresentedOnlyToALocalServerWithTLS(t *testing.T) {
	ca, dir := identitytest.New(t), t.TempDir()
	require.NoError(t, ca.Issue(dir, time.Now(), time.Hour, false, identity.Identity{Name: "admin", Role: identity.Operator}))
	store := ca.Store("s1.server")
	packaged := listenWith(t, func(conn net.Conn) net.Conn {
		_, _ = store.Accept(t.Context(), conn, "h2")
		return conn
	})
	dev := listenWith(t, identity.Plaintext)

	for name, c := range map[string]struct {
		flags call.Connection
		dir   string
		want  identity.Files
	}{
		"the package's server": {call.Connection{Servers: []string{packaged}}, dir, call.PackagedAdministrator(dir)},
		"weir dev":             {call.Connection{Servers: []string{dev}}, dir, identity.Files{}},
		"another machine":      {call.Connection{Servers: []string{packaged, "192.0.2.1:7401"}}, dir, identity.Files{}},
		"no package":           {call.Connection{Servers: []string{packaged}}, t.TempDir(), identity.Files{}},
		"another certificate":  {call.Connection{Servers: []string{packaged}, TLSCert: "own"}, dir, identity.Files{Cert: "own"}},
	} {
		c.flags.UsePackagedCertificate(t.Context(), c.dir)
		require.Equal(t, c.want, c.flags.Files(), name)
	}
}
