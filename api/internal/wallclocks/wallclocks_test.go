package wallclocks

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

const (
	trueMS = int64(1_800_000_000_000)
	hourMS = int64(3_600_000)
)

func TestOnlyAMajorityOutvotesAClock(t *testing.T) {
	for name, c := range map[string]struct {
		own   int64
		peers map[string]int64
		want  int64
	}{
		"own clock behind":            {own: -hourMS, peers: map[string]int64{"b": 0, "c": 0}},
		"own clock ahead":             {own: hourMS, peers: map[string]int64{"b": 0, "c": 0}},
		"one peer wrong":              {peers: map[string]int64{"b": hourMS, "c": 0}},
		"the only peer disagrees":     {peers: map[string]int64{"b": hourMS}},
		"all disagree":                {peers: map[string]int64{"b": hourMS, "c": 2 * hourMS}},
		"within the tolerance":        {own: 4000, peers: map[string]int64{"b": 0, "c": 0}, want: 4000},
		"peers that report no time":   {own: hourMS, peers: map[string]int64{"b": -trueMS, "c": -trueMS}, want: hourMS},
		"two of five servers are off": {own: hourMS, peers: map[string]int64{"b": hourMS, "c": 0, "d": 0, "e": 0}},
	} {
		clocks, now := New("a", func() int64 { return trueMS + c.own }), time.Now()
		for peer, offset := range c.peers {
			clocks.Observe(peer, clocks.OwnMS(), trueMS+offset, now)
		}
		require.Equal(t, trueMS+c.want, clocks.AgreedMS(now), name)
	}
}

func TestTheAgreedTimeSurvivesTheRepairOfTheOwnClock(t *testing.T) {
	ownMS, now := trueMS-hourMS, time.Now()
	clocks := New("a", func() int64 { return ownMS })
	clocks.Observe("b", ownMS, trueMS, now)
	clocks.Observe("c", ownMS, trueMS, now)
	ownMS = trueMS + 500
	require.Equal(t, trueMS+500, clocks.AgreedMS(now.Add(time.Second/2)))

	ownMS = 7
	require.Equal(t, ownMS, clocks.AgreedMS(now.Add(memory)), "silent peers are forgotten")
	require.Len(t, clocks.Readings(now.Add(memory)), 1)
}

func TestASlowResponseIsNotSkew(t *testing.T) {
	clocks, now := New("a", func() int64 { return trueMS }), time.Now()
	clocks.Observe("b", trueMS-8000, trueMS-7000, now)
	require.Equal(t, []Reading{{Server: "a"}, {Server: "b"}}, clocks.Readings(now))
}

func TestExtendedReadingsOutvoteAClockWithoutDrifting(t *testing.T) {
	ownMS, began := trueMS, time.Now()
	clocks, now := New("a", func() int64 { return ownMS }), began
	clocks.Observe("b", ownMS, trueMS, now)
	clocks.Observe("c", ownMS, trueMS, now)
	ownMS -= 24 * hourMS
	for range 1000 {
		now = now.Add(time.Second / 3)
		clocks.Extend("b", now)
		clocks.Extend("c", now)
	}
	require.Equal(t, trueMS+now.Sub(began).Milliseconds(), clocks.AgreedMS(now))

	clocks.Extend("b", now.Add(memory))
	require.Len(t, clocks.Readings(now.Add(memory)), 1, "a forgotten reading stays forgotten")
}
