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

	"github.com/weir-project/weir/dispatcher/source/internal/changelog"
	"github.com/weir-project/weir/fence/clock"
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
// pace.go says when a stream waits for its readers, and streamlimit.go bounds the number of streams.

const (
	// notifyBytes is how much of an open transaction is buffered before readers are woken, and how much a reader
	// consumes before the stream is.
	notifyBytes = 64 << 10
	// lineOverhead is the approximate memory of a decoded line, excluding its text.
	lineOverhead = 400

	// statusInterval is the interval of standby status updates, each of which requests a reply.
	statusInterval = time.Second
	// maxUnanswered is the number of consecutive status updates without a reply after which the stream fails.
	maxUnanswered = 60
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

// bufferedLine is a line of wal2json or a message of pgoutput, and its transaction.
type bufferedLine struct {
	line          *changelog.Line
	message       *message
	open          *changelog.Transaction
	begin, commit bool
	// size is the line's approximate memory use. before is the total size of the stream's earlier lines.
	size, before uint64
}

// stream is one logical decoding session and a buffer of its recent lines. It is shared by a changefeed's local readers
// whose positions the buffer covers.
type stream struct {
	loc    *location
	conn   *pgconn.PgConn
	timers clock.Timers
	keep   uint64 // buffer capacity in bytes
	stop   context.CancelCauseFunc
	done   chan struct{} // closed when run has returned

	// Owned by the receiving goroutine.
	decoder  decoder
	messages *messageChecker
	limit    uint64 // total may reach it without waiting for readers

	unanswered atomic.Int64 // status requests since the server's last message

	mu          sync.Mutex
	notify      chan struct{} // closed and replaced to wake readers
	consumed    chan struct{} // signaled when a reader advances
	first       uint64        // sequence number of lines[0]
	lines       []bufferedLine
	total       uint64 // size of all lines received
	unseen      uint64 // size of the lines since readers were last woken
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

// errBehind means that a cursor's next line has been evicted from the buffer, or that its stream was closed to make room
// for another. The reader must join a stream again.
var errBehind = errors.New("the reader has fallen behind the stream")

// startStream starts logical decoding on a temporary copy of the anchor.
func (u *upstream) startStream(ctx context.Context) (_ *stream, err error) {
	s := &stream{
		loc: &u.loc, timers: u.cfg.Timers, keep: uint64(u.cfg.KeepBytes), done: make(chan struct{}),
		notify: make(chan struct{}), consumed: make(chan struct{}, 1), cursors: make(map[*cursor]struct{}),
	}
	err = s.loc.query(ctx, "prepare the table weir_source.changes", func(conn *pgconn.PgConn) error { return recoverChanges(ctx, conn) })
	if err != nil {
		return nil, err
	}
	s.messages = &messageChecker{upstream: u}
	loc := u.loc
	if u.plugin == pgoutput {
		s.decoder = newPgoutputDecoder(s.loc, u.anchor, s.messages)
	} else {
		s.decoder = &wal2jsonDecoder{loc: s.loc, messages: s.messages}
		loc.keepOfOversized = len(wal2jsonMessage)
	}
	s.conn, err = loc.connect(ctx, true)
	if err != nil {
		return nil, err
	}
	err = s.start(ctx, u.anchor, u.plugin)
	if err == nil {
		return s, nil
	}
	closeConn(s.conn)
	if hasCode(err, codeNoSlot) {
		return nil, s.loc.slotLost(u.anchor, "no longer exists")
	}
	return nil, s.loc.explain("read the log from slot "+u.anchor, err)
}

func (s *stream) start(ctx context.Context, anchor, plugin string) error {
	temp, err := copyAnchor(ctx, s.conn, anchor, plugin)
	if err != nil {
		return err
	}
	s.floor = temp.lsn
	s.messages.slot = temp.slot
	if plugin == pgoutput {
		if err := allowRawText(ctx, s.conn); err != nil {
			return err
		}
		note, err := s.loc.checkPublication(ctx, s.conn, anchor) // this session may have reached another server
		if err != nil {
			return err
		}
		s.floor = max(s.floor+1, note.From) - 1 // older changes predate the publication
	}
	s.end, s.began = s.floor, s.floor
	if _, err := querySimple(ctx, s.conn, "SET "+printPath); err != nil { // the session runs no SQL after this
		return err
	}
	return pglogrepl.StartReplication(ctx, s.conn, temp.slot, pglogrepl.LSN(s.floor),
		pglogrepl.StartReplicationOptions{PluginArgs: s.decoder.options()})
}

// tempSlot is a temporary replication slot.
type tempSlot struct {
	slot string
	lsn  uint64
}

// copyAnchor creates a temporary copy of the anchor. It retries if the anchor is advanced concurrently.
func copyAnchor(ctx context.Context, conn *pgconn.PgConn, anchor, plugin string) (tempSlot, error) {
	const tries = 10
	var err error
	for range tries {
		name := tempSlotName(anchor)
		var row textRow
		row, err = singleRow(querySimple(ctx, conn,
			fmt.Sprintf("SELECT lsn FROM pg_copy_logical_replication_slot('%s', '%s', true, '%s')", anchor, name, plugin)))
		if err == nil {
			lsn, err := pglogrepl.ParseLSN(row.at(0))
			return tempSlot{name, uint64(lsn)}, err
		}
		if !hasCode(err, codeState) && !hasCode(err, codeBusy) {
			break
		}
	}
	return tempSlot{}, err
}

// run receives until the context ends or the session breaks.
func (s *stream) run(ctx context.Context) {
	defer close(s.done)
	defer closeConn(s.conn)
	err := s.receive(ctx)
	if errors.Is(context.Cause(ctx), errBehind) { // see reserveStream
		err = errBehind
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.err = err
	close(s.notify)
}

func (s *stream) receive(ctx context.Context) error {
	ticker := s.timers.NewTicker(statusInterval)
	defer ticker.Stop()
	// Cancellation interrupts a read by moving the socket's deadline. Passing ctx to each read would cost more than
	// decoding a small message.
	defer context.AfterFunc(ctx, func() { _ = s.conn.Conn().SetReadDeadline(clock.Wall()) })()
	if err := s.extendDeadline(ctx); err != nil {
		return err
	}
	for {
		select {
		case <-ticker.C():
			if err := s.tick(ctx); err != nil {
				return err
			}
		default:
		}
		if s.tooFarAhead() {
			s.unanswered.Store(0)
			if err := s.awaitConsumer(ctx, ticker.C()); err != nil {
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
		if err := s.handleMessage(ctx, m); err != nil {
			return err
		}
	}
}

// tick runs once per statusInterval.
func (s *stream) tick(ctx context.Context) error {
	if s.unanswered.Add(1) > maxUnanswered {
		return fmt.Errorf("%s has not responded for %v", s.loc.describe(), maxUnanswered*statusInterval)
	}
	s.checkPace()
	return s.sendStatus(ctx)
}

// extendDeadline lets the next read wait for one statusInterval. That overwrites the deadline with which a cancellation
// interrupts reads, so it must check ctx afterwards.
func (s *stream) extendDeadline(ctx context.Context) error {
	_ = s.conn.Conn().SetReadDeadline(clock.Wall().Add(statusInterval)) // the next read reports a closed socket
	return context.Cause(ctx)
}

// message returns the server's next message, or nil once per statusInterval.
func (s *stream) message(ctx context.Context) (pgproto3.BackendMessage, error) {
	m, err := s.conn.ReceiveMessage(context.Background())
	switch {
	case err == nil:
		return m, nil
	case ctx.Err() != nil:
		return nil, context.Cause(ctx)
	case pgconn.Timeout(err):
		return nil, s.extendDeadline(ctx)
	default:
		return nil, s.loc.translateError("read the log", err)
	}
}

// sendStatus acknowledges all transactions received. That is safe before they are written, because it advances only this
// session's temporary slot.
func (s *stream) sendStatus(ctx context.Context) error {
	s.mu.Lock()
	at := pglogrepl.LSN(s.end)
	s.mu.Unlock()
	err := pglogrepl.SendStandbyStatusUpdate(ctx, s.conn, pglogrepl.StandbyStatusUpdate{WALWritePosition: at, ReplyRequested: true})
	if err != nil {
		return s.loc.translateError("read the log", err)
	}
	return nil
}

func (s *stream) handleMessage(ctx context.Context, m pgproto3.BackendMessage) error {
	switch m := m.(type) {
	case *pgproto3.CopyData:
		return s.handleCopyData(ctx, m.Data)
	case *pgproto3.ErrorResponse:
		if m.Code == codeNoSlot { // a slot in use cannot be dropped, so the undefined object is the publication
			return s.loc.publicationLost(m.Message)
		}
		return s.loc.translateError("read the log", pgconn.ErrorResponseToPgError(m))
	case *pgproto3.CopyDone:
		return fmt.Errorf("%s closed the stream; it is shutting down, or the session was terminated", s.loc.describe())
	case *pgproto3.NoticeResponse:
		return s.put(s.decoder.notice(m))
	default:
		return nil // for example ParameterStatus
	}
}

func (s *stream) handleCopyData(ctx context.Context, data []byte) error {
	if len(data) == 0 {
		return fmt.Errorf("%s has sent an empty message", s.loc.describe())
	}
	switch data[0] {
	case pglogrepl.PrimaryKeepaliveMessageByteID:
		k, err := pglogrepl.ParsePrimaryKeepaliveMessage(data[1:])
		if err != nil {
			return fmt.Errorf("%s: %w", s.loc.describe(), err)
		}
		if !s.decoder.inTransaction() {
			s.advanceEnd(uint64(k.ServerWALEnd))
		}
		return nil
	case pglogrepl.XLogDataByteID:
		x, err := pglogrepl.ParseXLogData(data[1:])
		if err != nil {
			return fmt.Errorf("%s: %w", s.loc.describe(), err)
		}
		return s.put(s.decoder.decode(ctx, uint64(x.WALStart), x.WALData))
	default:
		return nil
	}
}

// put appends a decoder's result and evicts the oldest lines that exceed the capacity.
func (s *stream) put(t bufferedLine, needed bool, err error) error {
	if !needed || err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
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
		}
	}
	if t.commit || t.open == nil || s.unseen > notifyBytes {
		s.wake()
	}
	return nil
}

// advanceEnd records that the server has sent every transaction up to end.
func (s *stream) advanceEnd(end uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.end < end {
		s.end = end
		s.wake()
	}
}

// wake wakes the waiting readers. s.mu must be held.
func (s *stream) wake() {
	s.unseen = 0
	close(s.notify)
	s.notify = make(chan struct{})
}

// awaitConsumer waits until a reader advances or a status update is due.
func (s *stream) awaitConsumer(ctx context.Context, ticks <-chan time.Time) error {
	select {
	case <-ctx.Done():
		return context.Cause(ctx)
	case <-s.consumed:
		return nil
	case <-ticks:
		s.checkPace()
		return s.sendStatus(ctx)
	}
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
// is closed when polling may succeed.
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
		return bufferedLine{}, 0, nil, s.err
	default:
		return bufferedLine{}, s.end, s.notify, nil
	}
}
