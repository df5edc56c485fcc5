package shardpgx

import (
	"errors"
	"net"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/weir-project/weir/shards/internal/sqlfence"
)

// treatment says what a wire does with a statement.
type treatment uint8

const (
	send treatment = iota
	// postpone acknowledges the statement at once, and sends it in front of the next request.
	postpone
	// drop only acknowledges it.
	drop
)

// wire stands between pgx and the server, where every way of sending a statement looks the same. Its invariant is that no request runs
// unless all statements that were postponed before it have succeeded. It closes the connection after any failure, which rolls back.
//
// It needs no lock. pgx reads and writes at the same time only during COPY, when nothing is postponed.
type wire struct {
	net.Conn

	requests  requests
	responses responses

	next  treatment
	watch *sqlfence.Watch // of the current transaction, if that is fenced
	line  *sqlfence.Line  // of the same
	mode  pgx.QueryExecMode

	postponed []byte // messages of the extended protocol, without a Sync
	count     int    // the statements among them
}

// Write gets whole messages from pgx. It reports them as written even if it fails, because pgx would otherwise replace the error.
func (w *wire) Write(messages []byte) (int, error) {
	r := w.requests.inspect(messages)
	if w.watch == nil && w.next == send && w.count == 0 && w.responses.awaited == 0 {
		return w.Conn.Write(messages)
	}
	return len(messages), w.write(r)
}

func (w *wire) write(r request) error {
	if r.goodbye {
		return w.transmit(r.messages)
	}
	if err := w.settle(); err != nil { // a pipeline can write again before it reads
		return err
	}
	switch {
	case r.ends && w.watch != nil && !w.watch.Ending():
		return w.abort(w.watch.Fail(sqlfence.ErrEndRefused))
	case r.executes && w.next != send:
		return w.withhold(r)
	case w.count > 0 && r.skippable && !r.ends:
		return w.sendPostponed(r.messages, commandComplete, w.count)
	case w.count > 0:
		if err := w.sendPostponed([]byte(syncMessage), readyForQuery, 1); err != nil {
			return err
		}
		if err := w.settle(); err != nil {
			return err
		}
	}
	if r.ends && w.watch != nil {
		w.watch.Open.Store(false)
		w.watch = nil
	}
	return w.transmit(r.messages)
}

func (w *wire) withhold(r request) (err error) {
	if err := w.responses.acknowledge(); err != nil {
		return w.abort(err)
	}
	if w.next == drop {
		return nil
	}
	if w.watch != nil {
		w.watch.Pending.Store(true)
	}
	w.count++
	w.postponed, err = r.appendWithoutSync(w.postponed)
	return err
}

// sendPostponed hides the server's responses up to the given number of messages of the type last.
func (w *wire) sendPostponed(then []byte, last byte, number int) error {
	const reusable = 4096
	w.responses.last, w.responses.awaited = last, number
	w.postponed = append(w.postponed, then...)
	err := w.transmit(w.postponed)
	w.postponed, w.count = w.postponed[:0], 0
	if cap(w.postponed) > reusable {
		w.postponed = nil
	}
	return err
}

func (w *wire) transmit(messages []byte) error {
	_, err := w.Conn.Write(messages)
	return err
}

// settle waits for the results of the postponed statements that have been sent. Only an error from the server counts as the hold's. A
// timeout may be that of the application's statement, because the server sends all results together.
func (w *wire) settle() error {
	if w.responses.awaited == 0 {
		return nil
	}
	err := w.responses.skipAwaited()
	if _, rejected := errors.AsType[*pgconn.PgError](err); rejected && w.watch != nil {
		err = w.watch.Fail(err)
	}
	if err != nil {
		return w.abort(err)
	}
	if w.watch != nil {
		w.watch.Pending.Store(false)
	}
	return nil
}

func (w *wire) receive(p []byte) (int, error) {
	if err := w.settle(); err != nil {
		return 0, err
	}
	return w.responses.read(p)
}

func (w *wire) abort(cause error) error {
	_ = w.Close()
	return cause
}
