//go:build full

package hosts

import (
	"net"
	"os"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/internal/testenv"
)

// TestMain runs the tests in namespaces of their own.
func TestMain(m *testing.M) {
	if code, done, _ := Isolate(); done {
		os.Exit(code)
	}
	os.Exit(m.Run())
}

func network(t *testing.T, names ...string) *Net {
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

func probe(t *testing.T, n *Net, from, to string, port uint16) ProbeResult {
	t.Helper()
	e, err := n.Probe(from, to, port, 20, 30*time.Millisecond)
	require.NoError(t, err)
	return e
}

func TestAPartitionAffectsOneDirectionAndPort(t *testing.T) {
	n := network(t, "a", "b", "c")
	require.Equal(t, 20, probe(t, n, "a", "b", 0).Arrived)

	lift := n.Apply(Rule{From: []string{"a"}, To: []string{"b"}, Cut: true})
	require.Zero(t, probe(t, n, "a", "b", 0).Arrived)
	require.Equal(t, 20, probe(t, n, "b", "a", 0).Arrived)
	require.Equal(t, 20, probe(t, n, "a", "c", 0).Arrived)
	require.Equal(t, 20, probe(t, n, Own, "b", 0).Arrived)
	require.Equal(t, []int64{20}, lift())
	require.Equal(t, 20, probe(t, n, "a", "b", 0).Arrived)

	lift = n.Apply(Rule{To: []string{"b"}, Port: 7301, Cut: true})
	require.Zero(t, probe(t, n, "a", "b", 7301).Arrived)
	require.Equal(t, 20, probe(t, n, "a", "b", 7302).Arrived)
	lift()
}

func TestSwitchDelaysDropsDuplicatesAndReorders(t *testing.T) {
	n := network(t, "a", "b")
	a, b := []string{"a"}, []string{"b"}
	many := func(r Rule) ProbeResult {
		r.From, r.To = a, b
		defer n.Apply(r)()
		e, err := n.Probe("a", "b", 0, 100, 60*time.Millisecond)
		require.NoError(t, err)
		return e
	}
	require.GreaterOrEqual(t, many(Rule{Delay: 20 * time.Millisecond}).Median, 20*time.Millisecond)
	e := many(Rule{Jitter: 30 * time.Millisecond})
	require.Equal(t, 100, e.Arrived)
	require.Positive(t, e.Overtaken)
	require.InDelta(t, 70, many(Rule{Loss: 0.3}).Arrived, 20)
	require.InDelta(t, 20, many(Rule{Double: 0.2}).Doubled, 18)
	require.Positive(t, many(Rule{Reorder: 0.1}).Overtaken)
	require.Less(t, many(Rule{Rate: 2000}).Arrived, 100) // 40 bytes a packet
	flapped := many(Rule{Flap: 20 * time.Millisecond}).Arrived
	require.InDelta(t, 50, flapped, 45)
}

func TestHeldPacketsArriveOnRelease(t *testing.T) {
	n := network(t, "a", "b")
	lift := n.Apply(Rule{From: []string{"a"}, To: []string{"b"}, Hold: true})
	e, err := n.Probe("a", "b", 0, 5, 20*time.Millisecond)
	require.NoError(t, err)
	require.Zero(t, e.Arrived)
	time.AfterFunc(30*time.Millisecond, func() { lift() })
	e, err = n.Probe("a", "b", 0, 5, 500*time.Millisecond)
	require.NoError(t, err)
	require.Equal(t, 5, e.Arrived)
	require.GreaterOrEqual(t, e.Longest, 20*time.Millisecond)
	require.Zero(t, e.Overtaken)
}

func TestHarnessObservesPartitionedHosts(t *testing.T) {
	n := network(t, "a")
	defer n.Apply(Rule{Cut: true})()
	require.Zero(t, probe(t, n, Own, "a", 0).Arrived)

	var l net.Listener
	require.NoError(t, n.On("a", func() (err error) {
		l, err = net.Listen("tcp", n.Address("a")+":7302")
		return err
	}))
	t.Cleanup(func() { require.NoError(t, l.Close()) })
	control := net.Dialer{LocalAddr: &net.TCPAddr{IP: net.ParseIP(n.Address(Control))}, Timeout: 5 * time.Second}
	conn, err := control.Dial("tcp", l.Addr().String())
	require.NoError(t, err)
	require.NoError(t, conn.Close())
	others := net.Dialer{Timeout: 100 * time.Millisecond}
	_, err = others.Dial("tcp", l.Addr().String())
	require.Error(t, err)
}

func TestHeartbeatsAreDetected(t *testing.T) {
	n := network(t, "agent", "server")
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
