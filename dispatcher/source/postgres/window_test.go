package postgres

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestReplayWindowDelaysWatermarks(t *testing.T) {
	at := func(seconds int64) time.Time { return time.Unix(seconds, 0) }
	var w replayWindow
	require.Zero(t, w.advance(at(0), time.Minute, 100))
	require.Zero(t, w.advance(at(59), time.Minute, 200))
	require.EqualValues(t, 100, w.advance(at(60), time.Minute, 300))
	require.EqualValues(t, 200, w.advance(at(119), time.Minute, 400))
	require.EqualValues(t, 400, w.advance(at(1000), time.Minute, 500))
	for ms := range 200_000 {
		w.advance(at(1000).Add(time.Duration(ms)*time.Millisecond), time.Minute, 600)
		require.LessOrEqual(t, len(w.held), windowSamples+2)
	}
	require.EqualValues(t, 7, new(replayWindow).advance(at(0), 0, 7))
}
