//go:build full

package postgres

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/fsm"
)

func (s *server) streams() (n int) {
	for _, slot := range s.slots() {
		if slot.Temporary {
			n++
		}
	}
	return n
}

// Readers share one session. A lagging reader uses its own until it catches up.
func TestReadersShareAStream(t *testing.T) {
	s := newServer(t)
	var err error
	s.source, err = New(Config{KeepBytes: 1 << 20})
	require.NoError(t, err)
	s.exec("CREATE TABLE t (id int PRIMARY KEY, v text)", "CREATE TABLE u (id int PRIMARY KEY)")
	start := s.begin()
	start.Stage = fsm.StageRows
	s.exec("INSERT INTO t VALUES (0, '')")
	var readers []*testReader
	for range 5 {
		readers = append(readers, s.open(s.spec("t", start)))
		readers[len(readers)-1].until("upsert 0,")
	}
	s.converge(readers)

	slow := readers[0]
	for n := 1; n <= 40; n++ {
		s.exec(fmt.Sprintf("INSERT INTO t SELECT n, repeat('x', 1000) FROM generate_series(%d, %d) n", 100*n, 100*n+99))
	}
	s.exec("INSERT INTO t VALUES (9999, 'last')")
	for _, r := range readers[1:] {
		r.until("upsert 9999,last")
	}
	s.converge(readers[1:])
	for len(slow.lines()) < 200 {
		tx, err := slow.Next(t.Context())
		require.NoError(t, err)
		slow.seen = append(slow.seen, tx)
	}
	require.Equal(t, 2, s.streams(), "the slow one has a stream of its own")
	slow.until("upsert 9999,last")
	slow.inOrder()
	require.Equal(t, readers[1].lines(), slow.lines())

	// At the end of the WAL the slow reader rejoins the shared stream.
	s.converge(readers)
}

// converge writes and reads until all readers have caught up and share one stream.
func (s *server) converge(readers []*testReader) {
	s.t.Helper()
	ctx, cancel := context.WithTimeout(s.t.Context(), time.Minute)
	defer cancel()
	for s.streams() > 1 {
		require.NoError(s.t, ctx.Err())
		s.exec("INSERT INTO u SELECT coalesce(max(id), 0) + 1 FROM u")
		for _, r := range readers {
			_, err := r.Next(ctx)
			require.NoError(s.t, err)
		}
	}
}

// Release advances the anchor, but never to the watermark.
func TestReleaseKeepsTheAnchorBelowTheWatermark(t *testing.T) {
	s := newServer(t)
	s.exec("CREATE TABLE t (id int PRIMARY KEY, v text)")
	start := s.begin()
	trigger := s.open(s.spec("", start))
	release := func(at fsm.Position) {
		t.Helper()
		r := trigger.Reader.(*reader)
		r.nextRelease = time.Time{}
		require.NoError(t, r.Release(t.Context(), at))
	}
	for n := range 10 {
		s.exec(fmt.Sprintf("INSERT INTO t SELECT n, repeat('x', 100) FROM generate_series(%d, %d) n", 1000*n, 1000*n+999))
	}
	s.exec("CREATE TABLE last (id int PRIMARY KEY)")
	trigger.until("event CREATE TABLE last")

	before := s.slots()[0].Confirmed
	release(start)
	require.Equal(t, before, s.slots()[0].Confirmed, "nothing is downstream yet")
	all := s.open(s.spec("t", fsm.Position{TS: start.TS, Stage: fsm.StageRows}))
	all.until("upsert 9999,")
	watermark := all.seen[4].Position
	trigger.Reader.(*reader).nextRelease = time.Now().Add(time.Hour)
	require.NoError(t, trigger.Reader.(*reader).Release(t.Context(), watermark))
	require.Equal(t, before, s.slots()[0].Confirmed, "the last advance is too recent")
	release(watermark)
	var anchor Slot
	for _, slot := range s.slots() {
		if !slot.Temporary {
			anchor = slot
		}
	}
	require.Less(t, before.TS, anchor.Confirmed.TS)
	require.Less(t, anchor.Confirmed.TS, watermark.TS)
	release(start) // a stale watermark is ignored

	for _, r := range []*testReader{trigger, all} { // a new stream has to be opened
		require.NoError(t, r.Close())
		r.Reader = closedReader{}
	}
	again := s.open(s.spec("t", watermark))
	again.until("upsert 9999,")
	require.Len(t, again.lines(), 5000)
	_, err := s.source.Open(t.Context(), s.spec("t", fsm.Position{TS: start.TS, Stage: fsm.StageRows}))
	require.Equal(t, ReasonSlotLost, stopOf(t, err).Reason)
	require.NoError(t, DropSlot(t.Context(), s.uri, anchor.Name))
	_, err = s.source.Open(t.Context(), s.spec("", watermark))
	require.Equal(t, ReasonSlotLost, stopOf(t, err).Reason)
}
