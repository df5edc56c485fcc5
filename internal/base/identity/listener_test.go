//go:build full

package identity_test

import (
	"errors"
	"io"
	"net"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/internal/base/identity"
	"github.com/weir-project/weir/internal/base/identity/identitytest"
)

// The metrics port has no check of its own for each request, so its listener must not serve a denied peer at all.
func TestAListenerServesNoDeniedPeer(t *testing.T) {
	ca := identitytest.New(t)
	server := ca.Store("s1.server")
	server.Deny(func(id identity.Identity) error {
		if id.Name == "bob" {
			return errors.New("revoked")
		}
		return nil
	})
	raw, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	listener := server.Listener(raw)
	defer func() { require.NoError(t, listener.Close()) }()
	for name, want := range map[string]string{"ann.reader": "metrics", "bob.reader": ""} {
		dialed, err := net.Dial("tcp", raw.Addr().String())
		require.NoError(t, err)
		accepted, err := listener.Accept()
		require.NoError(t, err)
		var serving sync.WaitGroup
		serving.Go(func() {
			_, _ = io.WriteString(accepted, "metrics") // fails for the denied peer
			_ = accepted.Close()
		})
		conn, err := ca.Store(name).Connect(t.Context(), dialed)
		require.NoError(t, err)
		got, _ := io.ReadAll(conn) // ends with the connection, which sends no close_notify
		serving.Wait()
		require.Equal(t, want, string(got), name)
		require.NoError(t, conn.Close())
	}
}
