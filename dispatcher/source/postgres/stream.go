package postgres

import (
	"context"
	"errors"
	"sync"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgproto3"

	"github.com/weir-project/weir/dispatcher/internal/changelog"
	"github.com/weir-project/weir/fsm"
)

// For each logical decoding session, the server reads and decodes its whole WAL. One session for each dispatcher would
// multiply that work by the number of spans. A changefeed's readers in one process therefore share a stream: one goroutine
// receives the plug-in's output and appends it to a bounded buffer, and each reader follows with its own cursor. An entry
// of the buffer is called a line, also with pgoutput.
//
// Two positions describe what the buffer holds. Neither ever decreases.
//
//	floor  lines of transactions up to this ts may be missing, because they were evicted or predate the slot
//	end    every transaction up to this ts has been received
//
// The invariant is that the buffer has every transaction in (floor, end] completely and in commit order, followed by the
// received part of the next one. A reader uses it as follows:
//
//  1. It joins a stream whose floor is not after its position, or opens a new one (upstream.go). Its cursor starts at the
//     first complete transaction in the buffer, and the reader skips those that it has passed.
//  2. It polls for lines. When it has read all of them, it may advance its position to end, which also rises with the
//     server's keepalive messages. That is how an idle changefeed's watermark advances.
//  3. If its next line has been evicted, poll returns errBehind. The reader discards its partial transaction, and returns
//     to step 1.
//  4. Whenever it has read all lines, it moves to a stream that is further ahead and covers its position, if there is one.
//     A stream ends with its last cursor, so in steady state only one remains.
//
// pace.go says when a stream waits for its readers, and streamlimit.go bounds the number of streams. Changefeeds that
// have caught up also share the session that fills their streams; see sharedsession.go.

const (
	// notifyBytes is how much of an open transaction is buffered before readers are woken, and how much a reader
	// consumes before the stream is.
	notifyBytes = 64 << 10
	// lineOverhead is the approximate memory of a decoded line, excluding its text.
	lineOverhead = 400
)

// decoder parses the output of one plug-in. It returns false for output that readers do not need.
type decoder interface {
	options() []string
	// decode is also given the WAL position of the output.
	decode(ctx context.Context, lsn uint64, data []byte) (bufferedLine, bool, error)
	notice(warning *pgproto3.NoticeResponse) (bufferedLine, bool, error)
	// inTransaction reports whether the server has begun to send a transaction and not finished.
	inTransaction() bool
}

// bufferedLine is a line of wal2json or a message of pgoutput, and its transaction. An empty line has a message too, with only a stop.
type bufferedLine struct {
	line          *changelog.Line
	message       *message
	open          *changelog.Transaction
	begin, commit bool
	// size is the line's approximate memory use. before is the total size of the stream's earlier lines.
	size, before uint64
}

// stream is a buffer of a changefeed's recent lines, which a decoding session fills. It is shared by the changefeed's local
// readers whose positions the buffer covers.
type stream struct {
	session *decodingSession
	keep    uint64 // buffer capacity in bytes

	// A private stream has a session of its own, which ends with the stream's last cursor. For any other stream, member is
	// set instead of stop and done.
	stop   context.CancelCauseFunc
	done   chan struct{} // closed when run has returned
	member *sessionMember

	// Owned by the receiving goroutine.
	decoder decoder
	limit   uint64 // total may reach it without waiting for readers

	mu          sync.Mutex
	notify      chan struct{} // closed and replaced to wake readers
	consumed    chan struct{} // signaled when a reader advances
	first       uint64        // sequence number of lines[0]
	lines       []bufferedLine
	total       uint64 // size of all lines received
	unseen      uint64 // size of the lines since readers were last woken
	inBacklog   bool   // the latest commit arrived late; see mustWake
	floor       uint64 // lines of transactions at or below this ts may be missing
	end         uint64 // all transactions up to this ts have been received
	began       uint64 // the value of end when the stream started
	polls       uint64 // calls of cursor.poll
	err         error  // why the stream ended
	cursors     map[*cursor]struct{}
	idleReaders idleReaders
}

// cursor is one reader's position in a stream. It is not safe for concurrent use.
type cursor struct {
	stream *stream
	next   uint64 // sequence number of the next line

	// The state of checkPace, guarded by stream.mu.
	checked uint64 // the offset at the last check
	lagging int    // consecutive checks at which the reader was far behind
}

// errBehind means that a cursor's next line has been evicted from the buffer, that its stream was closed to make room for
// another, or that its changefeed has left a shared session. The reader must join a stream again.
var errBehind = errors.New("the reader has fallen behind the stream")

// newStream returns an empty stream for the transactions after floor.
func (u *upstream) newStream(session *decodingSession, floor uint64) *stream {
	s := &stream{
		session: session, keep: uint64(u.cfg.KeepBytes), floor: floor, end: floor, began: floor,
		notify: make(chan struct{}), consumed: make(chan struct{}, 1), cursors: make(map[*cursor]struct{}),
	}
	messages := &messageChecker{upstream: u, slot: session.slot}
	if u.plugin == pgoutput {
		s.decoder = newPgoutputDecoder(&u.loc, u.anchor, messages)
	} else {
		s.decoder = &wal2jsonDecoder{loc: &u.loc, messages: messages}
	}
	return s
}

// startStream starts a private stream on a temporary copy of the anchor.
func (u *upstream) startStream(ctx context.Context) (*stream, error) {
	err := u.loc.query(ctx, "prepare the table weir_source.changes", func(conn *pgconn.PgConn) error { return recoverChanges(ctx, conn) })
	if err != nil {
		return nil, err
	}
	loc := u.loc
	if u.plugin == wal2json {
		loc.keepOfOversized = len(wal2jsonMessage)
	}
	conn, err := loc.connect(ctx, true)
	if err != nil {
		return nil, err
	}
	s, err := u.startStreamOn(ctx, conn)
	if err == nil {
		return s, nil
	}
	closeConn(conn)
	if hasCode(err, codeNoSlot) {
		return nil, u.loc.slotLost(u.anchor, "no longer exists")
	}
	return nil, u.loc.explain("read the log from slot "+u.anchor, err)
}

func (u *upstream) startStreamOn(ctx context.Context, conn *pgconn.PgConn) (*stream, error) {
	temp, err := copyAnchor(ctx, conn, u.anchor, u.plugin)
	if err != nil {
		return nil, err
	}
	floor := temp.lsn
	if u.plugin == wal2json {
		if _, err := querySimple(ctx, conn, "SET client_min_messages = debug1"); err != nil { // see changelog.SpecialValue
			return nil, err
		}
	} else {
		if err := allowRawText(ctx, conn); err != nil {
			return nil, err
		}
		note, err := u.loc.checkPublication(ctx, conn, u.anchor) // this session may have reached another server
		if err != nil {
			return nil, err
		}
		floor = max(floor+1, note.From) - 1 // older changes predate the publication
	}
	session := &decodingSession{loc: &u.loc, conn: conn, timers: u.cfg.Timers, slot: temp.slot}
	s := u.newStream(session, floor)
	s.done = make(chan struct{})
	session.consumer, session.paced = s, s
	return s, session.start(ctx, floor, s.decoder.options())
}

// run fills a private stream until the context ends or the session breaks.
func (s *stream) run(ctx context.Context) {
	defer close(s.done)
	defer closeConn(s.session.conn)
	err := s.session.receive(ctx)
	if errors.Is(context.Cause(ctx), errBehind) { // see reserveStream
		err = errBehind
	}
	s.finish(err)
}

// finish ends the stream. Readers get err after the lines that it has received so far.
func (s *stream) finish(err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.err = err
	s.wake()
}

// output implements sessionConsumer.
func (s *stream) output(ctx context.Context, lsn uint64, data []byte) error {
	return s.put(s.decoder.decode(ctx, lsn, data))
}

// notice implements sessionConsumer.
func (s *stream) notice(warning *pgproto3.NoticeResponse) error {
	return s.put(s.decoder.notice(warning))
}

// keepalive implements sessionConsumer.
func (s *stream) keepalive(end uint64) {
	if !s.decoder.inTransaction() {
		s.advanceEnd(end)
	}
}

// received implements sessionConsumer.
func (s *stream) received() uint64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.end
}

// put appends a decoder's result and evicts the oldest lines that exceed the capacity.
func (s *stream) put(t bufferedLine, needed bool, err error) error {
	if !needed || err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.err != nil {
		return nil
	}
	// Count an oversized line as half the buffer. At its true size it would evict lines that no reader has seen. The
	// readers would then open a new stream, where the same would happen again.
	t.size = min(t.size, s.keep/2)
	t.before = s.total
	s.total += t.size
	s.unseen += t.size
	s.lines = append(s.lines, t)
	s.idleReaders.interrupt(&t, s.keep)
	drop := 0
	for s.total-s.lines[drop].before > s.keep && drop < len(s.lines)-1 {
		if open := s.lines[drop].open; open != nil {
			s.floor = max(s.floor, open.TS)
		}
		s.lines[drop] = bufferedLine{}
		drop++
	}
	s.lines = s.lines[drop:]
	s.first += uint64(drop)
	if t.commit {
		s.end = t.open.TS
		if t.message != nil {
			s.end = t.message.end
			s.inBacklog = s.member == nil && s.session.sentMS-t.message.timeMS > backlogAge.Milliseconds()
		}
	}
	if s.mustWake(&t) {
		s.wake()
	}
	return nil
}

// advanceEnd records that the server has sent every transaction up to end.
func (s *stream) advanceEnd(end uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.err == nil && (s.end < end || s.unseen > 0) {
		s.end = max(s.end, end)
		s.wake()
	}
}

// wake wakes the waiting readers. s.mu must be held.
func (s *stream) wake() {
	s.unseen = 0
	close(s.notify)
	s.notify = make(chan struct{})
}

// covers reports whether the stream can deliver everything after from. s.mu must be held.
func (s *stream) covers(from fsm.Position) bool {
	return s.err == nil && !from.Less(changelog.EventAt(s.floor))
}

// has returns the stream's floor, and whether the stream can deliver everything after from.
func (s *stream) has(from fsm.Position) (floor uint64, ok bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.floor, s.covers(from)
}

// join returns a cursor that delivers everything after from, or nil if the stream does not cover it.
func (s *stream) join(from fsm.Position) *cursor {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.covers(from) {
		return nil
	}
	c := &cursor{stream: s, next: s.first}
	for i := range s.lines { // skip a partly evicted transaction, which is at or below the floor
		if s.lines[i].begin {
			break
		}
		c.next++
	}
	s.cursors[c] = struct{}{}
	return c
}

// poll returns the next line. If there is none yet, it returns the ts up to which the stream is complete, and a channel that
// is closed when polling may succeed. After the last line of a stream that has ended, it returns that ts and the error.
func (c *cursor) poll() (t bufferedLine, end uint64, notify <-chan struct{}, err error) {
	s := c.stream
	s.mu.Lock()
	defer s.mu.Unlock()
	s.polls++
	switch at := c.next - s.first; {
	case c.next < s.first:
		return bufferedLine{}, 0, nil, errBehind
	case at < uint64(len(s.lines)):
		c.next++
		t = s.lines[at]
		if t.before/notifyBytes != (t.before+t.size)/notifyBytes || at == uint64(len(s.lines)-1) {
			s.signalConsumed()
		}
		return t, 0, nil, nil
	case s.err != nil:
		return bufferedLine{}, s.end, nil, s.err
	default:
		return bufferedLine{}, s.end, s.notify, nil
	}
}
