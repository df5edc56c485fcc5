package postgres

import (
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/jackc/pglogrepl"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgproto3"

	"github.com/weir-project/weir/dispatcher/internal/neterror"
	"github.com/weir-project/weir/fence/clock"
	"github.com/weir-project/weir/internal/base/advice"
)

const (
	// statusInterval is the interval of standby status updates, each of which requests a reply.
	statusInterval = time.Second
	// maxUnanswered is the number of consecutive status updates without a reply after which the stream fails.
	maxUnanswered = 60
)

// decodingSession is a replication connection that runs logical decoding on a temporary slot.
type decodingSession struct {
	loc      *location
	conn     *pgconn.PgConn
	timers   clock.Timers
	slot     string
	consumer sessionConsumer
	// paced is the stream for whose readers the session waits (pace.go). It is nil if changefeeds share the session.
	paced *stream
	// sentMS is the server's time when it sent the latest output. It is owned by the receiving goroutine.
	sentMS int64

	unanswered atomic.Int64 // status requests since the server's last message
}

// sessionConsumer is a [stream] or a [sharedSession]. An error from one of its methods ends the session.
type sessionConsumer interface {
	// output handles a message of the plug-in, which is valid only during the call.
	output(ctx context.Context, lsn uint64, data []byte) error
	notice(warning *pgproto3.NoticeResponse) error
	// keepalive handles the position up to which the server has read the WAL.
	keepalive(end uint64)
	// received returns the ts up to which all transactions have arrived.
	received() uint64
}

// tempSlot is a temporary replication slot.
type tempSlot struct {
	slot string
	lsn  uint64
}

// copyAnchor creates a temporary copy of the anchor.
func copyAnchor(ctx context.Context, conn *pgconn.PgConn, anchor, plugin string) (tempSlot, error) {
	return copySlot(ctx, conn, anchor, anchor, plugin)
}

// copySlot creates a temporary copy of a slot, and names it after an anchor. It retries if the original is advanced
// concurrently.
func copySlot(ctx context.Context, conn *pgconn.PgConn, original, anchor, plugin string) (tempSlot, error) {
	const tries = 10
	var err error
	for range tries {
		name := tempSlotName(anchor)
		var row textRow
		row, err = singleRow(querySimple(ctx, conn,
			fmt.Sprintf("SELECT lsn FROM pg_copy_logical_replication_slot('%s', '%s', true, '%s')", original, name, plugin)))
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

// start makes the server send the transactions that commit after a position. The session can run no SQL afterwards.
func (s *decodingSession) start(ctx context.Context, after uint64, options []string) error {
	if _, err := querySimple(ctx, s.conn, "SET "+printPath); err != nil {
		return err
	}
	return pglogrepl.StartReplication(ctx, s.conn, s.slot, pglogrepl.LSN(after), pglogrepl.StartReplicationOptions{PluginArgs: options})
}

// receive passes the server's messages to the consumer until the context ends or the session breaks.
func (s *decodingSession) receive(ctx context.Context) error {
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
		if s.paced != nil && s.paced.tooFarAhead() {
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
func (s *decodingSession) tick(ctx context.Context) error {
	if s.unanswered.Add(1) > maxUnanswered {
		return fmt.Errorf("%s has not responded for %v", s.loc.describe(), maxUnanswered*statusInterval)
	}
	if s.paced != nil {
		s.paced.checkPace()
	}
	return s.sendStatus(ctx)
}

// extendDeadline lets the next read wait for one statusInterval. That overwrites the deadline with which a cancellation
// interrupts reads, so it must check ctx afterwards.
func (s *decodingSession) extendDeadline(ctx context.Context) error {
	_ = s.conn.Conn().SetReadDeadline(clock.Wall().Add(statusInterval)) // the next read reports a closed socket
	return context.Cause(ctx)
}

// message returns the server's next message, or nil once per statusInterval.
func (s *decodingSession) message(ctx context.Context) (pgproto3.BackendMessage, error) {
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
func (s *decodingSession) sendStatus(ctx context.Context) error {
	at := pglogrepl.LSN(s.consumer.received())
	err := pglogrepl.SendStandbyStatusUpdate(ctx, s.conn, pglogrepl.StandbyStatusUpdate{WALWritePosition: at, ReplyRequested: true})
	if err != nil {
		return s.loc.translateError("read the log", err)
	}
	return nil
}

func (s *decodingSession) handleMessage(ctx context.Context, m pgproto3.BackendMessage) error {
	switch m := m.(type) {
	case *pgproto3.CopyData:
		return s.handleCopyData(ctx, m.Data)
	case *pgproto3.ErrorResponse:
		if m.Code == codeNoSlot { // a slot in use cannot be dropped, so the undefined object is the publication
			return s.loc.publicationLost(m.Message)
		}
		return s.loc.translateError("read the log", pgconn.ErrorResponseToPgError(m))
	case *pgproto3.CopyDone:
		return &transientError{parts: advice.With(
			"the source "+s.loc.describe()+" closed the stream, because it is shutting down or the session was terminated", neterror.NextStep)}
	case *pgproto3.NoticeResponse:
		return s.consumer.notice(m)
	default:
		return nil // for example ParameterStatus
	}
}

func (s *decodingSession) handleCopyData(ctx context.Context, data []byte) error {
	if len(data) == 0 {
		return fmt.Errorf("%s has sent an empty message", s.loc.describe())
	}
	switch data[0] {
	case pglogrepl.PrimaryKeepaliveMessageByteID:
		k, err := pglogrepl.ParsePrimaryKeepaliveMessage(data[1:])
		if err != nil {
			return fmt.Errorf("%s: %w", s.loc.describe(), err)
		}
		s.consumer.keepalive(uint64(k.ServerWALEnd))
		return nil
	case pglogrepl.XLogDataByteID:
		x, err := pglogrepl.ParseXLogData(data[1:])
		if err != nil {
			return fmt.Errorf("%s: %w", s.loc.describe(), err)
		}
		s.sentMS = x.ServerTime.UnixMilli()
		return s.consumer.output(ctx, uint64(x.WALStart), x.WALData)
	default:
		return nil
	}
}

// awaitConsumer waits until a reader advances or a status update is due.
func (s *decodingSession) awaitConsumer(ctx context.Context, ticks <-chan time.Time) error {
	select {
	case <-ctx.Done():
		return context.Cause(ctx)
	case <-s.paced.consumed:
		return nil
	case <-ticks:
		s.paced.checkPace()
		return s.sendStatus(ctx)
	}
}
