package fsm

import (
	"math"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestCountersKeepIncreasingPast32And36Bits(t *testing.T) {
	s := New()
	do := func(c Command) Verdict {
		v := s.Apply(Entry{Index: s.meta.Index + 1, Term: 1, Proposals: []Proposal{{Term: 1, Command: c}}})[0]
		require.True(t, v.OK(), v.Sentence())
		require.NoError(t, s.CheckInvariants())
		return v
	}
	do(&BeginTerm{Server: "s1"})
	do(&BeginGeneration{Generation: 5, Cluster: "c", Why: GenerationBootstrap})
	epoch, inc := Epoch(token(5, sequenceMask-2)), Incarnation(token(5, sequenceMask-1))
	s.meta.LastEpoch, s.meta.LastIncarnation = epoch, inc
	s.meta.Index, s.meta.TimeMS, s.meta.LastRecord, s.meta.LastDispatcher = math.MaxUint32, math.MaxUint32, math.MaxUint32, math.MaxUint32
	do(&CreateChangefeed{Name: "f", Source: "x:a", Sink: "x:b", SinkFenced: true})
	for range 3 {
		do(&RegisterNode{Node: "n1", LeaseMS: 2000, ClockClass: ClockBootRaw, Protocol: 1})
		placed := do(&AdmitOperator{Op: OpAdd, Dispatcher: 1 << 32, To: "n1"}).Facts
		require.Greater(t, placed.Epoch, epoch)
		require.Greater(t, placed.Incarnation, inc)
		epoch, inc = placed.Epoch, placed.Incarnation
		require.Empty(t, do(&Tick{ElapsedMS: 100, Base: inc, Bits: []byte{1}}).RefusedNames)
		do(&Goodbye{Node: "n1", Incarnation: inc})
	}
	require.Equal(t, Generation(6), epoch.Generation(), "the sequence carries into the generation")
	require.Equal(t, uint64(math.MaxUint32+200), s.meta.TimeMS)
}
