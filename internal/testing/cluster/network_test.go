package cluster

import (
	"context"
	"io"
	"net"
	"os"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

// connect returns the two ends of a new connection from host a to host b.
func connect(t *testing.T, n *Network) (a, b net.Conn) {
	t.Helper()
	l, accepted := n.listen("b"), make(chan net.Conn, 1)
	go func() {
		c, _ := l.Accept()
		accepted <- c
	}()
	a, err := n.Dialer("a")(t.Context(), addressOf("b"))
	require.NoError(t, err)
	return a, <-accepted
}

func send(t *testing.T, c net.Conn) {
	t.Helper()
	_, err := c.Write([]byte("x"))
	require.NoError(t, err)
}

// receive waits for a byte for a minute.
func receive(t *testing.T, c net.Conn) error {
	t.Helper()
	require.NoError(t, c.SetReadDeadline(time.Now().Add(time.Minute)))
	_, err := c.Read(make([]byte, 1))
	return err
}

func TestFaultsBlockTrafficUntilTheyAreHealed(t *testing.T) {
	for name, tc := range map[string]struct {
		inject      func(*Network)
		forth, back bool // whether the direction is blocked
	}{
		"partition":         {func(n *Network) { n.Partition("a", "b") }, true, true},
		"one-way partition": {func(n *Network) { n.PartitionOneWay("a", "b") }, true, false},
		"paused client":     {func(n *Network) { n.Pause("a") }, true, true},
		"paused server":     {func(n *Network) { n.Pause("b") }, true, true},
		"other hosts": {func(n *Network) {
			n.Partition("c", "a", "b")
			n.Pause("c")
		}, false, false},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				n := newNetwork(1)
				a, b := connect(t, n)
				check := func(l link, from, to net.Conn, blocked bool) {
					tc.inject(n)
					require.Equal(t, blocked, n.carry(l) != nil, "a Raft message, %v", l)
					send(t, from)
					if blocked {
						require.ErrorIs(t, receive(t, to), os.ErrDeadlineExceeded, "%v", l)
						ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
						defer cancel()
						_, err := n.Dialer("a")(ctx, addressOf("b"))
						require.ErrorIs(t, err, context.DeadlineExceeded)
						time.AfterFunc(time.Second, n.Heal)
					}
					require.NoError(t, receive(t, to), "%v", l)
					require.NoError(t, n.carry(l))
				}
				check(link{"a", "b"}, a, b, tc.forth)
				check(link{"b", "a"}, b, a, tc.back)
			})
		})
	}
}

func TestAShortPauseLosesNothing(t *testing.T) {
	const pause = rpcTimeout / 2
	for name, operation := range map[string]func(*testing.T, *Network){
		"Raft message": func(t *testing.T, n *Network) { require.NoError(t, n.carry(link{"b", "a"})) },
		"dial":         func(t *testing.T, n *Network) { connect(t, n) },
		"application":  func(_ *testing.T, n *Network) { n.WaitWhilePaused("a") },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				n, began := newNetwork(1), time.Now()
				n.Pause("a")
				time.AfterFunc(pause, func() { n.Resume("a") })
				operation(t, n)
				require.WithinRange(t, time.Now(), began.Add(pause), began.Add(pause+2*maxLatency))
			})
		})
	}
}

func TestDelayAppliesToOneDirection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNetwork(1)
		a, b := connect(t, n)
		n.Delay("a", "b", time.Second)
		began := time.Now()
		send(t, a)
		send(t, b)
		require.NoError(t, receive(t, a))
		require.Less(t, time.Since(began), maxLatency)
		require.NoError(t, receive(t, b))
		require.Greater(t, time.Since(began), time.Second)
	})
}

func TestACrashedHostStaysOffTheNetwork(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNetwork(1)
		a, b := connect(t, n)
		send(t, a)
		n.Crash("a")
		n.Heal()
		require.ErrorIs(t, receive(t, b), errReset)
		_, err := n.Dialer("a")(t.Context(), addressOf("b"))
		require.ErrorIs(t, err, errRefused)
	})
}

// Both directions must close together. gRPC retries immediately on a connection that rejects writes but has not reached EOF.
// Fake time does not advance meanwhile, so the EOF would never arrive.
func TestBothDirectionsOfAConnectionEndTogether(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, b := connect(t, newNetwork(1))
		require.NoError(t, b.Close())
		send(t, a) // the EOF is still on its way
		require.ErrorIs(t, receive(t, a), io.EOF)
		require.NoError(t, a.Close())
	})
}
