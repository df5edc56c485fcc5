package serve

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/fence"
	"github.com/weir-project/weir/fence/clock"
	"github.com/weir-project/weir/fsm"
)

// Packages fsm and fence cannot import each other, but must agree on the maximum lease, the resulting maximum wait, and the
// clock class numbers.
func TestTheStateMachineAndTheLeaseProtocolAgree(t *testing.T) {
	require.Equal(t, fence.MaxLease, fsm.MaxLeaseMS*time.Millisecond)
	require.Equal(t, fsm.LongestWaitMS*time.Millisecond, (fence.MaxWait() + time.Millisecond - 1).Truncate(time.Millisecond))
	require.EqualValues(t, clock.BootRaw, fsm.ClockBootRaw)
	require.EqualValues(t, clock.Monotonic, fsm.ClockMonotonic)
	for _, timing := range []fence.Timing{fence.DefaultTiming(), fence.FastTiming()} {
		require.NoError(t, timing.Validate())
		require.GreaterOrEqual(t, timing.Lease, fsm.MinLeaseMS*time.Millisecond)
	}
}

func TestEverySourceAndSinkIsNamedByItsScheme(t *testing.T) {
	p, err := newConnectors(clock.System(), clock.SystemTimers{}, time.Second, &AgentConfig{DataDir: t.TempDir()})
	require.NoError(t, err)
	_, err = p.Source("wal2json:/log")
	require.NoError(t, err)
	sink, err := p.Sink("sqlite:/db")
	require.NoError(t, err)
	require.True(t, sink.Properties().Fenced)
	var stop *dispatcher.StopError
	_, err = p.Source("kafka:topic")
	require.ErrorAs(t, err, &stop)
	require.Equal(t, "UNSUPPORTED_SOURCE", stop.Reason)
	_, err = p.Sink("oracle:x")
	require.ErrorAs(t, err, &stop)
	require.Equal(t, "UNSUPPORTED_SINK", stop.Reason)
	require.ErrorContains(t, err, "sqlite:PATH")
}

func TestStretchedRaftMakesLeaderChangesLonger(t *testing.T) {
	for multiplier, pauses := range map[int]bool{0: false, 1: false, 2: true, 10: true} {
		timing, err := timingOf("normal", 0, multiplier)
		require.NoError(t, err)
		require.NoError(t, timing.Validate())
		require.Equal(t, pauses, timing.PausesAtLeaderChange(), "times of Raft stretched %d times", multiplier)
	}
}

func TestAServerAnnouncesWhereItsPeersCallIt(t *testing.T) {
	cfg := ServerConfig{
		ID: "s2", GRPCAddress: "127.0.0.1:7302", // behind a proxy
		Peers: []Peer{{ID: "s1", GRPCAddress: "127.0.0.1:8301"}, {ID: "s2", GRPCAddress: "127.0.0.1:8302"}},
	}
	require.Equal(t, "127.0.0.1:8302", cfg.raft().GRPCAddress)
}
