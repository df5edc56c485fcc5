//go:build full

package link

import (
	"bufio"
	"fmt"
	"net"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// echo answers each line with itself.
func echo(t *testing.T) string {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, l.Close()) })
	go func() {
		for {
			c, err := l.Accept()
			if err != nil {
				return
			}
			go func() {
				for r := bufio.NewReader(c); ; {
					line, err := r.ReadString('\n')
					if err != nil {
						_ = c.Close()
						return
					}
					_, _ = c.Write([]byte(line))
				}
			}()
		}
	}()
	return l.Addr().String()
}

func TestAPartitionedLinkForwardsNothing(t *testing.T) {
	k, err := New(echo(t))
	require.NoError(t, err)
	dial := func() (net.Conn, *bufio.Reader) {
		c, err := net.Dial("tcp", fmt.Sprintf("127.0.0.1:%d", k.Port()))
		require.NoError(t, err)
		return c, bufio.NewReader(c)
	}
	send := func(c net.Conn, line string) {
		_, err := c.Write([]byte(line))
		require.NoError(t, err)
	}
	receive := func(c net.Conn, r *bufio.Reader, timeout time.Duration) (string, error) {
		require.NoError(t, c.SetReadDeadline(time.Now().Add(timeout)))
		return r.ReadString('\n')
	}
	old, oldReader := dial()
	send(old, "one\n")
	got, err := receive(old, oldReader, time.Minute)
	require.NoError(t, err)
	require.Equal(t, "one\n", got)

	k.Partition()
	fresh, freshReader := dial()
	send(old, "two\n")
	send(fresh, "three\n")
	_, err = receive(old, oldReader, 50*time.Millisecond)
	require.Error(t, err)
	k.Heal(false)
	got, err = receive(old, oldReader, time.Minute)
	require.NoError(t, err)
	require.Equal(t, "two\n", got)
	got, err = receive(fresh, freshReader, time.Minute)
	require.NoError(t, err)
	require.Equal(t, "three\n", got)

	k.Partition()
	send(old, "lost\n")
	k.Heal(true)
	_, err = receive(old, oldReader, time.Minute)
	require.Error(t, err)
	require.NoError(t, k.Close())
}
