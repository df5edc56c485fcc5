//go:build full

package network_test

import (
	"io"
	"net"
	"os"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"

	"github.com/weir-project/weir/jepsen/internal/network"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// echo is a server that sends everything back.
func echo(t *testing.T) string {
	t.Helper()
	l, err := (&net.ListenConfig{}).Listen(t.Context(), "tcp", "127.0.0.1:0")
	require.NoError(t, err)
	t.Cleanup(func() { _ = l.Close() })
	go func() {
		for {
			c, err := l.Accept()
			if err != nil {
				return
			}
			go func() {
				_, _ = io.Copy(c, c)
				_ = c.Close()
			}()
		}
	}()
	return l.Addr().String()
}

func free(t *testing.T) string {
	t.Helper()
	l, err := (&net.ListenConfig{}).Listen(t.Context(), "tcp", "127.0.0.1:0")
	require.NoError(t, err)
	require.NoError(t, l.Close())
	return l.Addr().String()
}

func TestAPartitionAffectsOnlyItsAgent(t *testing.T) {
	at := free(t)
	names := make(chan string, 2)
	n := network.New(func(net.Conn) string { return <-names })
	require.NoError(t, n.Forward(at, echo(t)))
	defer func() { require.NoError(t, n.Close()) }()
	roundTrip := func(c net.Conn, timeout time.Duration) bool {
		_, err := c.Write([]byte("x"))
		require.NoError(t, err)
		require.NoError(t, c.SetReadDeadline(time.Now().Add(timeout)))
		_, err = io.ReadFull(c, make([]byte, 1))
		return err == nil
	}
	var conns []net.Conn
	for _, name := range []string{"n1", "n2"} {
		names <- name
		c, err := (&net.Dialer{}).DialContext(t.Context(), "tcp", at)
		require.NoError(t, err)
		defer func() { _ = c.Close() }()
		require.True(t, roundTrip(c, time.Minute))
		conns = append(conns, c)
	}
	for _, way := range []network.Direction{network.Both, network.ToServers, network.ToAgent} {
		n.Partition("n1", way)
		require.False(t, roundTrip(conns[0], 50*time.Millisecond), "cut %s", way)
		require.True(t, roundTrip(conns[1], time.Minute))
		n.Heal("n1")
		require.NoError(t, conns[0].SetReadDeadline(time.Now().Add(time.Minute)))
		_, err := io.ReadFull(conns[0], make([]byte, 1))
		require.NoError(t, err, "buffered data is delivered after healing")
	}
}

func TestHolderFindsTheOwningProcess(t *testing.T) {
	l, err := (&net.ListenConfig{}).Listen(t.Context(), "tcp", "127.0.0.1:0")
	require.NoError(t, err)
	defer func() { _ = l.Close() }()
	c, err := (&net.Dialer{}).DialContext(t.Context(), "tcp", l.Addr().String())
	require.NoError(t, err)
	defer func() { _ = c.Close() }()
	accepted, err := l.Accept()
	require.NoError(t, err)
	defer func() { _ = accepted.Close() }()
	require.Equal(t, os.Getpid(), network.Holder(accepted, []int{os.Getppid(), os.Getpid()}))
	require.Zero(t, network.Holder(accepted, []int{os.Getppid()}))
}

func TestAnUnidentifiedConnectionIsClosed(t *testing.T) {
	at := free(t)
	var lookups atomic.Int64
	var lost atomic.Bool
	n := network.New(func(net.Conn) string {
		if lookups.Add(1) > 2 && !lost.Load() { // missed at first
			return "n1"
		}
		return ""
	})
	require.NoError(t, n.Forward(at, echo(t)))
	defer func() { require.NoError(t, n.Close()) }()
	talk := func() error {
		c, err := (&net.Dialer{}).DialContext(t.Context(), "tcp", at)
		require.NoError(t, err)
		defer func() { _ = c.Close() }()
		_, _ = c.Write([]byte("x")) // the other end may be gone already
		_, err = io.ReadFull(c, make([]byte, 1))
		return err
	}
	require.NoError(t, talk())
	require.EqualValues(t, 3, lookups.Load())
	lost.Store(true)
	require.Error(t, talk(), "an unidentified connection would escape partitions")
}
