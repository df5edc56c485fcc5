package postgres

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/dispatcher/source/internal/changelog"
	"github.com/weir-project/weir/internal/inspection"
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

func TestAStalledChangefeedKeepsItsReplayWindow(t *testing.T) {
	s := newServer(t)
	s.exec("CREATE TABLE t (id int PRIMARY KEY)")
	r := s.openTracked("t", s.beginTracked("t"))
	s.exec("INSERT INTO t VALUES (1)")
	r.until("upsert 1")
	before, watermark := s.slots()[0].Confirmed, changelog.RowsAt(r.seen[len(r.seen)-1].Position.TS)
	s.exec("INSERT INTO t VALUES (2)")

	s.inspect(inspection.Request{Running: true, Idle: true, Watermark: watermark})
	require.Equal(t, before, s.slots()[0].Confirmed, "the source has gone on, so the sink may be failing over")
	s.inspect(inspection.Request{Idle: true, Watermark: watermark})
	require.True(t, before.Less(s.slots()[0].Confirmed), "a paused changefeed releases its WAL")
}
