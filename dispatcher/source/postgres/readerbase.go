package postgres

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/weir-project/weir/fence/clock"
	"github.com/weir-project/weir/fsm"
)

// readerBase is the part of a reader that does not depend on the plug-in. It holds the reader's cursor in one of the
// changefeed's shared streams, and advances the anchor if the reader is the trigger's.
type readerBase struct {
	source        *Source
	upstream      *upstream
	timeline      *placementTimeline // nil if the sink stores no marks
	cursor        *cursor
	releasePoints releasePoints
	window        replayWindow
	nextRelease   time.Time
	missing       atomic.Bool // the table was not in the catalog, and has had no change since
}

// Advancing a slot makes the server read up to half a minute of WAL again. To bound that load, the next advance waits for
// releaseRest times as long as the last one took, but no longer than maxReleaseRest.
const (
	releaseRest    = 200
	maxReleaseRest = 10 * time.Second
)

// Release advances the anchor towards the watermark so that the server can recycle WAL; see [dispatcher.Releaser].
func (f *readerBase) Release(ctx context.Context, at fsm.Position) error {
	now := clock.Wall()
	expired := f.window.advance(now, f.source.cfg.ReplayWindow, at.TS)
	if now.Before(f.nextRelease) {
		return nil
	}
	to := f.releasePoints.below(expired)
	if to == 0 {
		return nil
	}
	return f.upstream.loc.query(ctx, "advance the replication slot", func(conn *pgconn.PgConn) error {
		began := clock.Wall()
		err := advance(ctx, conn, f.upstream.anchor, to)
		f.nextRelease = began.Add(min(releaseRest*clock.Wall().Sub(began), maxReleaseRest))
		if err != nil || f.timeline == nil {
			return err
		}
		return f.timeline.noteRetained(ctx, conn, f.upstream.anchor)
	})
}

// TableMissing implements [dispatcher.MissingTableReporter].
func (f *readerBase) TableMissing() bool { return f.missing.Load() }

// Silence returns how long the server has not responded to status requests, or a reader has been waiting for a stream;
// see [dispatcher.SilenceReporter].
func (f *readerBase) Silence() time.Duration {
	f.upstream.mu.Lock()
	defer f.upstream.mu.Unlock()
	most := f.upstream.waited.Load()
	for _, s := range f.upstream.streams {
		s.mu.Lock()
		if len(s.cursors) > 0 { // a shared session that is still starting delays no reader
			most = max(most, s.session.unanswered.Load())
		}
		s.mu.Unlock()
	}
	return time.Duration(most) * statusInterval
}

// Close closes the stream unless another reader uses it.
func (f *readerBase) Close() error {
	if f.cursor != nil {
		f.upstream.leave(f.cursor)
	}
	f.source.releaseUpstream(f.upstream)
	return nil
}

// releasePoints holds positions between transactions that the reader has passed, in ascending order. The anchor is advanced
// only to one of these, and not to the watermark itself, which can lie inside a transaction: between its barrier and its
// rows.
type releasePoints struct {
	mu   sync.Mutex
	list []uint64
}

// releasePointSpacing is the minimum distance between release points, in bytes of WAL.
const releasePointSpacing = 64 << 10

func (m *releasePoints) add(ts uint64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if n := len(m.list); n == 0 || ts >= m.list[n-1]+releasePointSpacing {
		m.list = append(m.list, ts)
	}
}

// below removes all points below ts and returns the highest, or 0 if there is none. It excludes ts itself, because a
// watermark can lie inside a transaction.
func (m *releasePoints) below(ts uint64) uint64 {
	m.mu.Lock()
	defer m.mu.Unlock()
	n := 0
	for n < len(m.list) && m.list[n] < ts {
		n++
	}
	if n == 0 {
		return 0
	}
	to := m.list[n-1]
	m.list = m.list[n:]
	return to
}
