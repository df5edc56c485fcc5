package placement

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/dispatcher/session"
	"github.com/weir-project/weir/fsm"
)

var stoppedReport = fsm.PlacementReport{
	Dispatcher: 1, Epoch: 50, What: fsm.ReportStopped,
}

func ackOf(p session.Pair, what fsm.ReportKind) []session.ReportedPair {
	return []session.ReportedPair{{Pair: p, What: what}}
}

func TestTableRejectsOrdersWithAnOlderTermOrIndex(t *testing.T) {
	b := NewTable()
	require.True(t, b.Admit(Version{3, 100}))
	require.True(t, b.Admit(Version{3, 100}), "a state's orders come in several messages")
	require.False(t, b.Admit(Version{3, 99}))
	require.False(t, b.Admit(Version{2, 200}))
	require.True(t, b.Admit(Version{4, 101}))
	require.False(t, b.Admit(Version{5, 100}), "a newer term has the older ones' entries")
}

func TestRunningSetSpansFromTheAckOfRunningToTheAckOfStopped(t *testing.T) {
	b := NewTable()
	p := session.Pair{Dispatcher: 1, Epoch: 50}
	require.True(t, b.Start(p, &fsm.Work{}))
	b.Running(p)
	require.Zero(t, b.SetHash)
	b.Acked(Version{3, 100}, ackOf(p, fsm.ReportRunning))
	b.Acked(Version{3, 101}, ackOf(p, fsm.ReportRunning)) // repeated
	require.Equal(t, fsm.PairHash(1, 50), b.SetHash)
	require.EqualValues(t, 1, b.Counted)
	b.End(p, stoppedReport)
	require.Equal(t, fsm.PairHash(1, 50), b.SetHash)
	b.Acked(Version{3, 102}, ackOf(p, fsm.ReportStartFailed))
	require.Len(t, b.pairs, 1, "the ack of another report ends nothing")
	b.Acked(Version{3, 103}, ackOf(p, fsm.ReportStopped))
	require.Zero(t, b.SetHash)
	require.Zero(t, b.Counted)
	require.Empty(t, b.pairs)
	require.Empty(t, b.outbox)
	require.False(t, b.Admit(Version{3, 102}))
}

func TestLateAckOfRunningJoinsTheSet(t *testing.T) {
	b := NewTable()
	p := session.Pair{Dispatcher: 1, Epoch: 50}
	b.Start(p, &fsm.Work{})
	b.Running(p)
	b.End(p, stoppedReport) // overtakes the ack
	b.Acked(Version{3, 100}, ackOf(p, fsm.ReportRunning))
	require.Equal(t, fsm.PairHash(1, 50), b.SetHash, "the state machine counts it until the stop is applied")
	require.Equal(t, []fsm.PlacementReport{stoppedReport}, b.Due(0, time.Second, 10))
	b.Acked(Version{3, 101}, ackOf(p, fsm.ReportStopped))
	require.Zero(t, b.SetHash)
}

func TestReportsAreRetransmittedOnRequestAndPeriodically(t *testing.T) {
	b := NewTable()
	p := session.Pair{Dispatcher: 1, Epoch: 50}
	require.False(t, b.Stop(p), "an unknown pair is reported and leaves a tombstone")
	require.False(t, b.Start(p, &fsm.Work{}))
	want := []fsm.PlacementReport{stoppedReport}
	require.Equal(t, want, b.Due(0, time.Second, 10))
	require.Empty(t, b.Due(999*time.Millisecond, time.Second, 10))
	require.Equal(t, want, b.Due(time.Second, time.Second, 10))
	require.Empty(t, b.Due(time.Second, time.Second, 10))
	require.False(t, b.Stop(p), "asked again")
	require.Equal(t, want, b.Due(time.Second, time.Second, 10))
	b.Resend()
	require.Equal(t, want, b.Due(time.Second, time.Second, 10))
}
