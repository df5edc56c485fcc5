package postgres

import (
	"context"
	"fmt"
	"math"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/weir-project/weir/dispatcher/internal/changelog"
	"github.com/weir-project/weir/fsm"
)

// upstream holds the streams and the snapshot that a changefeed's readers share in this process. There is one stream unless
// a reader lags.
type upstream struct {
	loc       location
	anchor    string
	plugin    string
	cfg       Config
	opening   semaphore // serializes the opening of streams
	sessions  semaphore // limits the streams to maxStreams
	standbys  *standbyGate
	snapshots snapshotCache
	pool      *connPool // the reference keeps idle connections open between the readers' queries
	typeNames sync.Map  // typeID to string

	offered      chan *stream // see offerStream
	triggerCheck triggerCheck

	sharing *sharingGroup // nil with wal2json

	users int // guarded by Source.mu

	// waited is the number of status intervals for which a reader has been waiting for a stream.
	waited atomic.Int64

	mu      sync.Mutex
	streams []*stream
}

func newUpstream(loc location, anchor, plugin string, cfg Config) *upstream {
	u := &upstream{
		loc: loc, anchor: anchor, plugin: plugin, cfg: cfg, opening: make(semaphore, 1), sessions: make(semaphore, maxStreams),
		pool: loc.openPool(), offered: make(chan *stream), triggerCheck: triggerCheck{turn: make(semaphore, 1)},
	}
	u.standbys = newStandbyGate(&u.loc)
	u.snapshots = snapshotCache{upstream: u, sem: make(chan struct{}, 1)}
	return u
}

// join returns a cursor that delivers everything after from, and opens a stream if necessary. If from precedes the retained
// WAL, join fails, unless allowMissing is set. The cursor then starts where the WAL does. table is as for find.
func (u *upstream) join(ctx context.Context, from fsm.Position, table uint32, allowMissing bool) (*cursor, error) {
	if c := u.find(from, table, nil); c != nil {
		return c, nil
	}
	select {
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	case s := <-u.offered:
		defer u.opening.release()
		return u.runStream(ctx, s, from, allowMissing)
	case u.opening <- struct{}{}:
		defer u.opening.release()
	}
	if c := u.find(from, table, nil); c != nil { // another reader may have opened a stream meanwhile
		return c, nil
	}
	s, err := u.openStream(ctx)
	if err != nil {
		return nil, err
	}
	return u.runStream(ctx, s, from, allowMissing)
}

// openStream returns a private stream that the caller must run or discard. The caller must hold u.opening.
func (u *upstream) openStream(ctx context.Context) (*stream, error) {
	if err := u.reserveStream(ctx); err != nil {
		return nil, err
	}
	s, err := u.startStream(ctx)
	if err != nil {
		u.sessions.release()
	}
	return s, err
}

func (u *upstream) discard(s *stream) {
	closeConn(s.session.conn)
	u.sessions.release()
}

// runStream joins a stream from openStream, and begins to fill it.
func (u *upstream) runStream(ctx context.Context, s *stream, from fsm.Position, allowMissing bool) (*cursor, error) {
	if allowMissing {
		from = from.Max(changelog.EventAt(s.floor))
	}
	c := s.join(from)
	if c == nil {
		u.discard(s)
		return nil, u.loc.slotLost(u.anchor, fmt.Sprintf("begins at %d, after position %v", s.floor, from))
	}
	running, stop := context.WithCancelCause(context.WithoutCancel(ctx))
	s.stop = stop
	go func() {
		defer u.sessions.release()
		s.run(running)
	}()
	u.mu.Lock()
	defer u.mu.Unlock()
	u.streams = append(u.streams, s)
	return c, nil
}

// These stand in for the oid of a reader's table.
const (
	noTable      = 0 // the reader needs no rows, or reads wal2json
	unknownTable = math.MaxUint32
)

// streamRank orders the streams that can serve a reader, from worst to best.
type streamRank int

const (
	rankStarting streamRank = iota // of a shared session that has yet to reach its start
	rankPrivate
	rankShared
)

func (s *stream) rank() streamRank {
	switch {
	case s.member == nil:
		return rankPrivate
	case s.member.shared.isReady():
		return rankShared
	default:
		return rankStarting
	}
}

// find joins the best stream that covers from and has the rows of the table with the given oid. Within a rank, the most
// advanced stream is best. It returns nil if there is none, or if that stream is except.
func (u *upstream) find(from fsm.Position, table uint32, except *stream) *cursor {
	u.mu.Lock()
	defer u.mu.Unlock()
	var best *stream
	bestRank, most := rankStarting, uint64(0)
	for _, s := range u.streams {
		floor, ok := s.has(from)
		if !ok || (s.member != nil && table != noTable && !s.member.publication.tables[table]) {
			continue
		}
		if rank := s.rank(); best == nil || rank > bestRank || (rank == bestRank && floor > most) {
			best, bestRank, most = s, rank, floor
		}
	}
	if best == nil || best == except {
		return nil
	}
	return best.join(from)
}

// leave releases a cursor, and closes a private stream if no other cursor remains.
func (u *upstream) leave(c *cursor) {
	s := c.stream
	u.mu.Lock()
	s.mu.Lock()
	delete(s.cursors, c)
	s.signalConsumed()
	last := len(s.cursors) == 0 && s.member == nil
	s.mu.Unlock()
	if last {
		u.streams = slices.DeleteFunc(u.streams, func(o *stream) bool { return o == s })
	}
	u.mu.Unlock()
	if last {
		s.stop(nil)
		<-s.done
	}
}

// leadingStream returns the running stream that has received the most, and its end. It returns nil if there is none.
func (u *upstream) leadingStream() (leading *stream, end uint64) {
	u.mu.Lock()
	defer u.mu.Unlock()
	for _, s := range u.streams {
		s.mu.Lock()
		if s.err == nil && s.end > end {
			leading, end = s, s.end
		}
		s.mu.Unlock()
	}
	return leading, end
}

// wakeReaders makes the waiting readers look for a better stream, which on an idle source nothing else would.
func (u *upstream) wakeReaders() {
	u.mu.Lock()
	defer u.mu.Unlock()
	for _, s := range u.streams {
		s.mu.Lock()
		s.wake()
		s.mu.Unlock()
	}
}
