package dispatcher

import (
	"context"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/dispatcher/session"
	"github.com/weir-project/weir/fsm"
)

// copied returns a chunk of the initial copy.
func copied(keys ...string) Transaction {
	t := Transaction{Copied: true}
	for _, k := range keys {
		t.Changes = append(t.Changes, Change{Op: OpUpsert, Key: k, Table: TableName{"public", "t"}})
	}
	return t
}

func (w *world) keys() (keys []string) {
	for _, e := range w.writes() {
		for _, c := range e.changes {
			keys = append(keys, c.Key[len(c.Key)-1:]) // without the prefix of movedInto
		}
	}
	return keys
}

// The position must not advance during a copy, so that a successor repeats all of it after a crash.
func TestACopyMovesNoPositionUntilItIsComplete(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(copied("a", "b"), copied("c"))
		w.atEnd = nil // more will come
		r := newRig(t, w, nil)
		r.leader.order(startOrder(7, 50))
		pass(time.Second)
		require.Equal(t, []string{"a", "b", "c"}, w.keys())
		for _, e := range w.writes() {
			require.Zero(t, e.resume)
		}
		r.leader.order(stopOrder(7, 50))
		pass(time.Second)
		require.Zero(t, r.leader.reported(7, 50)[1].Position)

		w.mu.Lock()
		w.txs = append(w.txs, tx(10, 1))
		w.mu.Unlock()
		r.leader.order(startOrder(7, 51))
		pass(time.Second)
		require.Equal(t, []string{"a", "b", "c", "a", "b", "c", "a"}, w.keys())
		r.leader.order(stopOrder(7, 51))
		pass(time.Second)
		require.EqualValues(t, 10, r.leader.reported(7, 51)[1].Position.TS)

		// The sink may be ahead of the state machine. The copy must then not be repeated.
		r.leader.order(startOrder(7, 52))
		pass(time.Second)
		require.Len(t, w.keys(), 7)
		require.Equal(t, []uint64{0, 0, 10}, []uint64{w.written[0].TS, w.written[1].TS, w.written[2].TS})
		require.NoError(t, r.stop())
	})
}

// Unwritten rows of a copy stay pending across the next claim.
func TestCopiedRowsOutlastAClosedGate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(copied("a"), copied("b"), tx(10, 0))
		r := newRig(t, w, nil)
		r.leader.set(func() { r.leader.acks = false })
		w.hook(stageWrite, func(ctx context.Context, _ func() error) error {
			<-ctx.Done() // until the gate closes
			return ctx.Err()
		})
		r.leader.order(startOrder(7, 50))
		pass(testLease + time.Second)
		require.Empty(t, w.writes())
		w.hook(stageWrite, nil)
		r.leader.set(func() { r.leader.acks = true })
		pass(5 * time.Second)
		require.Equal(t, []string{"a", "b"}, w.keys())
		require.NoError(t, r.stop())
	})
}

// releasing is a source whose readers implement Releaser.
type releasing struct {
	fakeSource
	mu       sync.Mutex
	released []fsm.Position
}

type releasingReader struct {
	Reader
	source *releasing
}

func (s *releasing) Open(ctx context.Context, spec SourceSpec) (Reader, error) {
	r, err := s.fakeSource.Open(ctx, spec)
	return releasingReader{r, s}, err
}

func (r releasingReader) Release(_ context.Context, at fsm.Position) error {
	r.source.mu.Lock()
	defer r.source.mu.Unlock()
	r.source.released = append(r.source.released, at)
	return nil
}

// Only the trigger's reader gets the watermark, and only that of its own run.
func TestTriggersReaderReceivesTheWatermark(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld()
		w.atEnd = nil
		source := &releasing{fakeSource: fakeSource{w}}
		r := newRig(t, w, func(c *Config) { c.Sources = func(string) (Source, error) { return source, nil } })
		r.leader.order(startOrder(7, 50), triggerOrder(8, 51))
		pass(time.Second)
		for _, m := range []session.Release{
			{Changefeed: 9, Run: 1, Watermark: rowsAt(10)},
			{Changefeed: 9, Run: 2, Watermark: rowsAt(20)},
			{Changefeed: 3, Run: 1, Watermark: rowsAt(30)},
		} {
			r.leader.send(session.FromLeader{Release: &m})
			pass(time.Second)
		}
		source.mu.Lock()
		released := slices.Clone(source.released)
		source.mu.Unlock()
		require.Equal(t, []fsm.Position{rowsAt(10)}, released)
		require.NoError(t, r.stop())
	})
}

// A copy ends with the next batch even if that has no rows. Neither that batch nor the heartbeat that reports it waits for its usual time.
func TestTheEndOfACopyIsReportedAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, streaming := newWorld(copied("a"), tx(10, 0)), make(chan struct{})
		w.atEnd = nil
		w.hook(stageRead, func(context.Context, func() error) error {
			if w.count(stageRead) == 2 {
				<-streaming
			}
			return nil
		})
		r := newRig(t, w, nil)
		r.leader.order(startOrder(7, 50))
		pass(time.Second + 10*time.Millisecond)
		require.True(t, r.leader.heartbeat().Progress[0].Copying)
		close(streaming)
		pass(10 * time.Millisecond)
		require.False(t, r.leader.heartbeat().Progress[0].Copying)
		require.NoError(t, r.stop())
	})
}
