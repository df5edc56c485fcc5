//go:build full

package hosts_test

import (
	"io"
	"net"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/internal/testing/testenv"
	"github.com/weir-project/weir/jepsen/internal/hosts"
	"github.com/weir-project/weir/jepsen/internal/link"
)

// The harness's databases listen on 127.0.0.1, which other namespaces cannot reach directly.
func TestAHostReachesAServerOfTheHarnessByARelay(t *testing.T) {
	testenv.Program(t, "ip")
	if !hosts.Isolated() {
		t.Skip("network namespaces need root and /dev/net/tun")
	}
	n, err := hosts.New([]string{"agent"}, nil, 1)
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, n.Close()) })
	server, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, server.Close()) })
	go func() {
		if c, err := server.Accept(); err == nil {
			_, _ = io.WriteString(c, "hello")
			_ = c.Close()
		}
	}()
	relay, err := link.At(n.Address(hosts.Own), server.Addr().String())
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, relay.Close()) })

	require.NoError(t, n.On("agent", func() error {
		_, err := net.Dial("tcp", server.Addr().String())
		require.Error(t, err)
		c, err := net.Dial("tcp", relay.Address())
		if err != nil {
			return err
		}
		text, err := io.ReadAll(c)
		require.Equal(t, "hello", string(text))
		return err
	}))
}
