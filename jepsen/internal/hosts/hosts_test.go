//go:build full

package hosts

import (
	"net"
	"os"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/internal/testing/testenv"
)

// TestMain runs the tests in namespaces of their own.
func TestMain(m *testing.M) {
	if code, done, _ := Isolate(); done {
		os.Exit(code)
	}
	os.Exit(m.Run())
}

func startNet(t *testing.T, names ...string) *Net {
	t.Helper()
	testenv.Program(t, "ip")
	if !Isolated() {
		t.Skip("network namespaces need root and /dev/net/tun")
	}
	n, err := New(names, []uint16{7301, 7302}, 1)
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, n.Close()) })
	return n
}

// probeUntil sends datagrams and waits until their result satisfies done.
func probeUntil(t *testing.T, n *Net, from, to string, port uint16, count int, done func(ProbeResult) bool) ProbeResult {
	t.Helper()
	result, err := n.probe(from, to, port, count, func(soFar func() ProbeResult) {
		t.Helper()
		require.Eventually(t, func() bool { return done(soFar()) }, time.Minute, time.Millisecond)
	})
	require.NoError(t, err)
	return result
}

func allArrived(r ProbeResult) bool { return r.Arrived == r.Sent }

func requireConnected(t *testing.T, n *Net, from, to string, port uint16) {
	t.Helper()
	probeUntil(t, n, from, to, port, 20, allArrived)
}

func requireBlocked(t *testing.T, n *Net, from, to string, port uint16) {
	t.Helper()
	result, err := n.Probe(from, to, port, 20, 30*time.Millisecond)
	require.NoError(t, err)
	require.Zero(t, result.Arrived)
}

func TestAPartitionAffectsOneDirectionAndPort(t *testing.T) {
	n := startNet(t, "a", "b", "c")
	requireConnected(t, n, "a", "b", 0)

	lift := n.Apply(Rule{From: []string{"a"}, To: []string{"b"}, Cut: true})
	requireBlocked(t, n, "a", "b", 0)
	requireConnected(t, n, "b", "a", 0)
	requireConnected(t, n, "a", "c", 0)
	requireConnected(t, n, Own, "b", 0)
	require.Equal(t, []int64{20}, lift())
	requireConnected(t, n, "a", "b", 0)

	lift = n.Apply(Rule{To: []string{"b"}, Port: 7301, Cut: true})
	requireBlocked(t, n, "a", "b", 7301)
	requireConnected(t, n, "a", "b", 7302)
	lift()
}

func TestSwitchDelaysDropsDuplicatesAndReorders(t *testing.T) {
	n := startNet(t, "a", "b")
	many := func(r Rule, done func(ProbeResult) bool) ProbeResult {
		t.Helper()
		r.From, r.To = []string{"a"}, []string{"b"}
		defer n.Apply(r)()
		return probeUntil(t, n, "a", "b", 0, 100, done)
	}
	atLeast := func(count int) func(ProbeResult) bool { return func(r ProbeResult) bool { return r.Arrived >= count } }
	require.GreaterOrEqual(t, many(Rule{Delay: 20 * time.Millisecond}, allArrived).Median, 20*time.Millisecond)
	require.Positive(t, many(Rule{Jitter: 30 * time.Millisecond}, allArrived).Overtaken)
	require.LessOrEqual(t, many(Rule{Loss: 0.3}, atLeast(50)).Arrived, 90)
	require.InDelta(t, 20, many(Rule{Double: 0.2}, allArrived).Doubled, 18)
	require.Positive(t, many(Rule{Reorder: 0.1}, allArrived).Overtaken)
	require.Less(t, many(Rule{Rate: 2000}, atLeast(1)).Arrived, 100) // 40 bytes a packet
	require.LessOrEqual(t, many(Rule{Flap: 20 * time.Millisecond}, atLeast(5)).Arrived, 95)
}

func TestHeldPacketsArriveOnRelease(t *testing.T) {
	n := startNet(t, "a", "b")
	lift := n.Apply(Rule{From: []string{"a"}, To: []string{"b"}, Hold: true})
	result, err := n.probe("a", "b", 0, 5, func(soFar func() ProbeResult) {
		time.Sleep(20 * time.Millisecond)
		require.Zero(t, soFar().Arrived)
		lift()
		require.Eventually(t, func() bool { return allArrived(soFar()) }, time.Minute, time.Millisecond)
	})
	require.NoError(t, err)
	require.Zero(t, result.Overtaken)
}

func TestHarnessObservesPartitionedHosts(t *testing.T) {
	n := startNet(t, "a")
	defer n.Apply(Rule{Cut: true})()
	requireBlocked(t, n, Own, "a", 0)

	var l net.Listener
	require.NoError(t, n.On("a", func() (err error) {
		l, err = net.Listen("tcp", n.Address("a")+":7302")
		return err
	}))
	t.Cleanup(func() { require.NoError(t, l.Close()) })
	control := net.Dialer{LocalAddr: &net.TCPAddr{IP: net.ParseIP(n.Address(Control))}, Timeout: time.Minute}
	conn, err := control.Dial("tcp", l.Addr().String())
	require.NoError(t, err)
	require.NoError(t, conn.Close())
	others := net.Dialer{Timeout: 100 * time.Millisecond}
	_, err = others.Dial("tcp", l.Addr().String())
	require.Error(t, err)
}

func TestHeartbeatsAreDetected(t *testing.T) {
	n := startNet(t, "agent", "server")
	n.TrackHeartbeats("agent", 7302)
	n.mu.Lock()
	n.sendTimes["agent"].sent = []time.Time{time.UnixMilli(0), time.UnixMilli(130), time.UnixMilli(251)}
	n.mu.Unlock()
	at, ok := n.LastHeartbeat("agent", 250*time.Millisecond)
	require.True(t, ok)
	require.Equal(t, time.Unix(0, int64(251*time.Millisecond)), at)
	_, ok = n.LastHeartbeat("server", 250*time.Millisecond)
	require.False(t, ok)
}
