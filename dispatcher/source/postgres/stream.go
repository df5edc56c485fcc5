package postgres

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/jackc/pglogrepl"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgproto3"

	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/dispatcher/source/internal/changelog"
	"github.com/weir-project/weir/fence/clock"
	"github.com/weir-project/weir/fsm"
)

const (
	// aheadShare is the part of what a stream keeps that it reads ahead of the fastest of its readers.
	aheadShare = 8
	// newsBytes is how much of a transaction readers are woken for.
	newsBytes = 64 << 10
	// lineOverhead is about what a decoded line takes besides its text.
	lineOverhead = 400

	// statusEvery is how often the server is told how far the stream has come, and asked for its own position.
	statusEvery = time.Second
	// silentFor is how many times a server may be asked without saying anything.
	silentFor = 60
)

// pluginOptions are those that the shared reading of lines needs.
func pluginOptions() []string {
	return []string{
		`"format-version" '2'`, `"include-lsn" 'true'`, `"include-xids" 'true'`, `"include-timestamp" 'true'`, `"include-types" 'true'`,
		`"include-pk" 'true'`, `"include-transaction" 'true'`, `"add-msg-prefixes" 'ddl'`,
	}
}

// taken is a line with the transaction in which it stands.
type taken struct {
	line *changelog.Line
	open *changelog.Transaction
	// size is about what it takes in memory, before that of all lines of the stream before it.
	size, before uint64
}

// stream is one session that decodes the log, and its newest lines, for all readers of a changefeed in this process that
// are about equally far.
type stream struct {
	loc    *location
	conn   *pgconn.PgConn
	timers clock.Timers
	keep   uint64 // bytes of lines
	stop   context.CancelFunc
	done   chan struct{} // closed when nothing of it is left

	// Of the receiving goroutine.
	order changelog.Sequence

	unanswered atomic.Int64 // status requests since the server's last message

	mu      sync.Mutex
	news    chan struct{} // closed, and replaced, when there is something new for readers
	room    chan struct{} // holds one value when a reader has moved
	first   uint64        // number of lines[0]
	lines   []taken
	total   uint64 // size of all lines that ever were
	unseen  uint64 // size of those since the last news
	floor   uint64 // lines of transactions at or below this ts may be missing
	end     uint64 // nothing at or below this ts comes after lines
	err     error  // why it ended
	cursors map[*cursor]struct{}
}

// cursor is how far one reader has come in a stream. It is used by one goroutine.
type cursor struct {
	stream *stream
	next   uint64 // number of the line
}

// errBehind says that the lines that a cursor needs next are gone.
var errBehind = errors.New("the reader has fallen behind the stream")

// startStream copies the anchor and decodes from there on.
func startStream(ctx context.Context, loc *location, anchor string, cfg Config) (*stream, error) {
	conn, err := loc.connect(ctx, true)
	if err != nil {
		return nil, err
	}
	floor, err := copyAnchor(ctx, conn, anchor)
	if err == nil {
		err = pglogrepl.StartReplication(ctx, conn, floor.slot, 0, pglogrepl.StartReplicationOptions{PluginArgs: pluginOptions()})
	}
	if err != nil {
		hangUp(conn)
		if hasCode(err, codeNoSlot) {
			return nil, loc.slotLost(anchor, "does not exist any more")
		}
		return nil, loc.explain("read the log from slot "+anchor, err)
	}
	return &stream{
		loc: loc, conn: conn, timers: cfg.Timers, keep: uint64(cfg.KeepBytes), done: make(chan struct{}), news: make(chan struct{}), room: make(chan struct{}, 1),
		floor: floor.lsn, end: floor.lsn, cursors: make(map[*cursor]struct{}),
	}, nil
}

// copied is a slot that ends with its session.
type copied struct {
	slot string
	lsn  uint64
}

// copyAnchor makes a temporary copy of the anchor. It is tried again when the anchor is moved meanwhile.
func copyAnchor(ctx context.Context, conn *pgconn.PgConn, anchor string) (copied, error) {
	const tries = 10
	var err error
	for range tries {
		name := copyName(anchor)
		var row text
		row, err = one(tell(ctx, conn, fmt.Sprintf("SELECT lsn FROM pg_copy_logical_replication_slot('%s', '%s', true)", anchor, name)))
		if err == nil {
			lsn, err := pglogrepl.ParseLSN(row.at(0))
			return copied{name, uint64(lsn)}, err
		}
		if !hasCode(err, codeState) && !hasCode(err, codeBusy) {
			break
		}
	}
	return copied{}, err
}

// run receives until the context ends or the session breaks.
func (s *stream) run(ctx context.Context) {
	defer close(s.done)
	defer hangUp(s.conn)
	err := s.receive(ctx)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.err = err
	close(s.news)
}

func (s *stream) receive(ctx context.Context) error {
	ticker := s.timers.NewTicker(statusEvery)
	defer ticker.Stop()
	for {
		select {
		case <-ticker.C():
			if s.unanswered.Add(1) > silentFor {
				return fmt.Errorf("%s has said nothing for %v", s.loc.place(), silentFor*statusEvery)
			}
			if err := s.tellStatus(ctx); err != nil {
				return err
			}
		default:
		}
		if s.tooFarAhead() {
			s.unanswered.Store(0)
			if err := s.awaitRoom(ctx, ticker.C()); err != nil {
				return err
			}
			continue
		}
		m, err := s.message(ctx)
		if err != nil {
			return err
		}
		if m == nil {
			continue
		}
		s.unanswered.Store(0)
		if err := s.take(m); err != nil {
			return err
		}
	}
}

// message returns the next message of the server, nil if none came for a while.
func (s *stream) message(ctx context.Context) (pgproto3.BackendMessage, error) {
	wait, cancel := context.WithTimeout(ctx, statusEvery)
	defer cancel()
	m, err := s.conn.ReceiveMessage(wait)
	switch {
	case err == nil:
		return m, nil
	case ctx.Err() != nil:
		return nil, context.Cause(ctx)
	case pgconn.Timeout(err):
		return nil, nil
	default:
		return nil, s.loc.explain("read the log", err)
	}
}

// tellStatus lets the server forget what has been received: the slot serves this session alone.
func (s *stream) tellStatus(ctx context.Context) error {
	s.mu.Lock()
	at := pglogrepl.LSN(s.end)
	s.mu.Unlock()
	err := pglogrepl.SendStandbyStatusUpdate(ctx, s.conn, pglogrepl.StandbyStatusUpdate{WALWritePosition: at, ReplyRequested: true})
	if err != nil {
		return s.loc.explain("read the log", err)
	}
	return nil
}

func (s *stream) take(m pgproto3.BackendMessage) error {
	switch m := m.(type) {
	case *pgproto3.CopyData:
		return s.takeData(m.Data)
	case *pgproto3.ErrorResponse:
		return s.loc.explain("read the log", pgconn.ErrorResponseToPgError(m))
	case *pgproto3.CopyDone:
		return fmt.Errorf("%s has ended the stream; it is stopping, or somebody has ended the session", s.loc.place())
	case *pgproto3.NoticeResponse:
		s.order.Next()
		if l := changelog.Omitted(m.Message); l != nil && s.order.Open != nil {
			s.put(taken{line: l, open: s.order.Open, size: lineOverhead})
		}
		return nil
	default:
		return nil // settings
	}
}

func (s *stream) takeData(data []byte) error {
	if len(data) == 0 {
		return fmt.Errorf("%s has sent an empty message", s.loc.place())
	}
	switch data[0] {
	case pglogrepl.PrimaryKeepaliveMessageByteID:
		k, err := pglogrepl.ParsePrimaryKeepaliveMessage(data[1:])
		if err != nil {
			return fmt.Errorf("%s: %w", s.loc.place(), err)
		}
		s.order.Next()
		if s.order.Open == nil {
			s.passed(uint64(k.ServerWALEnd))
		}
		return nil
	case pglogrepl.XLogDataByteID:
		x, err := pglogrepl.ParseXLogData(data[1:])
		if err != nil {
			return fmt.Errorf("%s: %w", s.loc.place(), err)
		}
		return s.takeLine(x.WALData)
	default:
		return nil
	}
}

func (s *stream) takeLine(raw []byte) error {
	s.order.Next()
	l, err := changelog.Decode(raw)
	if err != nil {
		return s.malformed(err.Error())
	}
	if why := s.order.Place(l); why != "" {
		return s.malformed(why)
	}
	s.put(taken{line: l, open: s.order.Open, size: uint64(len(raw)) + lineOverhead})
	return nil
}

func (s *stream) malformed(why string) error {
	return &dispatcher.StopError{Reason: changelog.ReasonMalformed, Text: fmt.Sprintf(
		"%s, after transaction %d: a line of wal2json cannot be read: %s; use version 2.5 of the plug-in or a later one", s.loc.place(), s.order.LastTS, why)}
}

// put adds a line and drops the oldest ones beyond the bound.
func (s *stream) put(t taken) {
	s.mu.Lock()
	defer s.mu.Unlock()
	t.before = s.total
	s.total += t.size
	s.unseen += t.size
	s.lines = append(s.lines, t)
	drop := 0
	for s.total-s.lines[drop].before > s.keep && drop < len(s.lines)-1 {
		if open := s.lines[drop].open; open != nil {
			s.floor = max(s.floor, open.TS)
		}
		s.lines[drop] = taken{}
		drop++
	}
	s.lines, s.first = s.lines[drop:], s.first+uint64(drop)
	if t.line.Action == "C" {
		s.end = t.open.TS
	}
	if t.line.Action == "C" || t.open == nil || s.unseen > newsBytes {
		s.wake()
	}
}

// passed notes that the server has nothing up to a position that it has not sent.
func (s *stream) passed(end uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.end < end {
		s.end = end
		s.wake()
	}
}

// wake needs s.mu.
func (s *stream) wake() {
	s.unseen = 0
	close(s.news)
	s.news = make(chan struct{})
}

// tooFarAhead says whether no reader needs more lines now.
func (s *stream) tooFarAhead() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	fastest := s.first
	for c := range s.cursors {
		fastest = max(fastest, c.next)
	}
	at := fastest - s.first
	if at >= uint64(len(s.lines)) || s.total-s.lines[at].before <= s.keep/aheadShare {
		return false
	}
	s.wake()
	return true
}

// awaitRoom waits until a reader has moved, or something else is to be done.
func (s *stream) awaitRoom(ctx context.Context, ticks <-chan time.Time) error {
	select {
	case <-ctx.Done():
		return context.Cause(ctx)
	case <-s.room:
		return nil
	case <-ticks:
		return s.tellStatus(ctx)
	}
}

// covers says whether everything after a position is in the stream or will be. It needs s.mu.
func (s *stream) covers(from fsm.Position) bool {
	return s.err == nil && !from.Less(changelog.EventAt(s.floor))
}

// has says whether the stream covers a position, and from where on it has everything.
func (s *stream) has(from fsm.Position) (floor uint64, ok bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.floor, s.covers(from)
}

// join adds a reader that needs everything after a position; nil if the stream does not have it.
func (s *stream) join(from fsm.Position) *cursor {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.covers(from) {
		return nil
	}
	c := &cursor{stream: s, next: s.first}
	for i := range s.lines { // the rest of a transaction that has begun to be dropped is below the floor
		if s.lines[i].line.Action == "B" {
			break
		}
		c.next++
	}
	s.cursors[c] = struct{}{}
	return c
}

// take returns the next line. If there is none yet it returns a channel that is closed when there may be, and up to where
// nothing is missing.
func (c *cursor) take() (t taken, end uint64, news <-chan struct{}, err error) {
	s := c.stream
	s.mu.Lock()
	defer s.mu.Unlock()
	switch at := c.next - s.first; {
	case c.next < s.first:
		return taken{}, 0, nil, errBehind
	case at < uint64(len(s.lines)):
		c.next++
		select {
		case s.room <- struct{}{}:
		default:
		}
		return s.lines[at], 0, nil, nil
	case s.err != nil:
		return taken{}, 0, nil, s.err
	default:
		return taken{}, s.end, s.news, nil
	}
}
