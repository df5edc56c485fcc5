package fsm_test

import (
	"math/rand/v2"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/fsm"
)

// clockedLog applies commands at a wall clock that the test moves.
type clockedLog struct {
	*fsm.State

	term   uint64
	wallMS int64
}

func newClockedLog(level uint32) *clockedLog {
	l := &clockedLog{State: fsm.New(), wallMS: 1_800_000_000_000}
	l.elect()
	l.do(&fsm.BeginGeneration{Generation: 1, Cluster: "c", Why: fsm.GenerationBootstrap},
		&fsm.AnnounceServer{Server: "s1", HighestLevel: level}, &fsm.SetFeatureLevel{Level: level})
	l.pass(100)
	return l
}

func (l *clockedLog) do(commands ...fsm.Command) {
	e := fsm.Entry{Index: l.Meta().Index + 1, Term: l.term}
	for _, c := range commands {
		e.Proposals = append(e.Proposals, fsm.Proposal{Term: l.term, WallMS: l.wallMS, Command: c})
	}
	l.Apply(e)
}

func (l *clockedLog) elect() {
	l.term++
	l.do(&fsm.BeginTerm{Server: "s1"})
	l.do(&fsm.Tick{})
}

func (l *clockedLog) pass(ms uint32) {
	l.wallMS += int64(ms)
	l.do(&fsm.Tick{ElapsedMS: ms / 2}, &fsm.Tick{ElapsedMS: ms - ms/2})
}

func TestADateNeverChanges(t *testing.T) {
	l, rng := newClockedLog(fsm.Level9), rand.New(rand.NewPCG(1, 1))
	shown := map[uint64]int64{}
	for range 2000 {
		switch rng.IntN(10) {
		case 0:
			l.wallMS += rng.Int64N(120_000) // an outage
			l.elect()
		case 1:
			l.wallMS += rng.Int64N(10_000) - 5_000 // the clock is set
			l.pass(100)
		default:
			l.pass(2 + rng.Uint32N(1998))
		}
		now := l.Meta().TimeMS
		date := l.WallMS(now, l.wallMS)
		require.InDelta(t, l.wallMS, date, 1000)
		if earlier, found := shown[now]; found {
			require.Equal(t, earlier, date)
		}
		shown[now] = date
	}
	restored := restoredFrom(t, l.View())
	for timeMS, date := range shown {
		require.Equal(t, date, restored.WallMS(timeMS, 0))
	}
}

func TestALongOutageOutlastsManyShortOnes(t *testing.T) {
	l := newClockedLog(fsm.Level9)
	before, date := l.Meta().TimeMS, l.wallMS
	l.wallMS += 3_600_000
	l.elect()
	after, laterDate := l.Meta().TimeMS, l.wallMS
	for range 1500 {
		l.wallMS += 2000
		l.elect()
	}
	require.Equal(t, []int64{date, laterDate}, []int64{l.WallMS(before, 0), l.WallMS(after, 0)})
	readings := 0
	for section := range l.View().Rows() {
		if section == fsm.SectionClockReadings {
			readings++
		}
	}
	require.Equal(t, 1000, readings)
}

func TestLevel8CountsBackFromThePresent(t *testing.T) {
	l := newClockedLog(fsm.Level8)
	l.wallMS += 60_000
	l.elect()
	require.EqualValues(t, 100, l.Meta().TimeMS)
	require.Equal(t, l.wallMS-100, l.WallMS(0, l.wallMS))
}

func TestAnOutageCountsAsElapsedButNotAsLed(t *testing.T) {
	l := newClockedLog(fsm.Level9)
	beganMS, date := l.Meta().TimeMS, l.wallMS
	for range 2 {
		l.pass(1000)
		l.wallMS += 90_000
		l.elect()
	}
	l.pass(500)
	require.EqualValues(t, 182_500, l.ElapsedMS(beganMS, l.Meta().TimeMS))
	require.InDelta(t, 2500, l.LedMS(date, l.wallMS), 2)
	require.EqualValues(t, 500, l.LedMS(l.wallMS-30_000, l.wallMS), "a problem that began during the outage")
	require.EqualValues(t, 200, l.LedMS(l.wallMS-200, l.wallMS))
}
