package shardpgx

import (
	"errors"
	"net"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/weir-project/weir/shards/internal/sqlfence"
)

// A fenced transaction begins with two statements of Weir's: BEGIN, and the hold, which checks the shard's token and keeps the next
// owner from claiming the shard. Sent in the usual way, each costs a round trip before the application's first statement.
//
// A wire saves both. It stands between pgx and the socket, where every way of sending a statement looks the same. It gives pgx a
// successful result for the two statements at once, and sends them later, in front of the application's first request. With no Sync
// in between, PostgreSQL skips that request if either has failed. The wire hides their real results from pgx, unless one is an error. Without
// the fence's SQL function, a hold that fails raises no error, so only BEGIN is postponed then.
//
// The invariant is that no request runs unless all statements that were postponed before it have succeeded. After any failure the
// wire closes the connection, which rolls back.
//
// A request is one write of pgx. What happens to it depends on the wire's state:
//
//	state       event                         action                                          next state
//	-----       -----                         ------                                          ----------
//	clear       a statement to postpone       acknowledge it, and keep it                     postponing
//	clear       any other request             send it                                         clear
//	postponing  a statement to postpone       acknowledge it, and keep it too                 postponing
//	postponing  a request that can follow     send the kept statements and it, in one write   awaiting
//	postponing  any other request             send the kept statements with a Sync, wait      clear
//	                                          for their results, and then send it
//	awaiting    a read, or a further request  first read the results of the kept statements   clear
//
// A request can follow if the server would skip all of it after an error, and if it does not end the transaction. Three requests are
// special in every state. One that ends the session is sent at once. A statement to drop is only acknowledged. And the application's own
// COMMIT or ROLLBACK in a fenced transaction closes the connection, because the statements after it would run without the hold.

// treatment says what a wire does with a statement. The tracer in hooks.go chooses it.
type treatment uint8

const (
	send treatment = iota
	// postpone acknowledges the statement at once, and sends it in front of the next request.
	postpone
	// drop only acknowledges it. A read-only transaction has no hold, and its statement merely delivers the guard.
	drop
)

// wire is the connection that pgx uses in place of the socket.
//
// It needs no lock. pgx reads and writes at the same time only during COPY, when nothing is postponed.
type wire struct {
	net.Conn

	requests  requests
	responses responses

	// next applies to the statement that pgx is running.
	next treatment
	// connGuard tells shardsql what has become of the current transaction, and aborter lets it close the connection meanwhile. Both are nil
	// outside a fenced transaction.
	connGuard *sqlfence.ConnGuard
	aborter   *sqlfence.Aborter
	mode      pgx.QueryExecMode

	postponed []byte // messages of the extended protocol, without a Sync
	count     int    // the statements among them
}

// Write gets whole messages from pgx. It reports them as written even if it fails, because pgx would otherwise replace the error.
func (w *wire) Write(messages []byte) (int, error) {
	r := w.requests.inspect(messages)
	if w.isTransparent() {
		return w.Conn.Write(messages)
	}
	return len(messages), w.write(r)
}

func (w *wire) isPostponing() bool { return w.count > 0 }
func (w *wire) isAwaiting() bool   { return w.responses.awaited > 0 }

// isTransparent reports whether the wire has nothing to do with the next request, as outside a fenced transaction.
func (w *wire) isTransparent() bool {
	isClear := !w.isPostponing() && !w.isAwaiting()
	return isClear && w.connGuard == nil && w.next == send
}

func (w *wire) write(r request) error {
	if r.goodbye {
		return w.transmit(r.messages)
	}
	if err := w.settle(); err != nil { // a pipeline can write again before it reads
		return err
	}
	endsFence := r.ends && w.connGuard != nil
	// A commit would be skipped too. But it waits for the hold's result, so that a failure shows that it was never sent.
	canFollow := r.skippable && !r.ends
	switch {
	case endsFence && !w.connGuard.Ending():
		return w.abort(w.connGuard.Fail(sqlfence.ErrEndRefused))
	case r.executes && w.next != send:
		return w.withhold(r)
	case w.isPostponing() && canFollow:
		return w.sendPostponed(r.messages, commandComplete, w.count)
	case w.isPostponing():
		if err := w.runPostponed(); err != nil {
			return err
		}
	}
	if endsFence {
		w.connGuard.Open.Store(false)
		w.connGuard = nil
	}
	return w.transmit(r.messages)
}

// withhold postpones or drops a statement. Either way, pgx reads a successful result.
func (w *wire) withhold(r request) (err error) {
	if err := w.responses.acknowledge(); err != nil {
		return w.abort(err)
	}
	if w.next == drop {
		return nil
	}
	if w.connGuard != nil {
		w.connGuard.Pending.Store(true)
	}
	w.count++
	w.postponed, err = r.appendWithoutSync(w.postponed)
	return err
}

// runPostponed sends the postponed statements by themselves, and waits for their results.
func (w *wire) runPostponed() error {
	if err := w.sendPostponed([]byte(syncMessage), readyForQuery, 1); err != nil {
		return err
	}
	return w.settle()
}

// sendPostponed sends the postponed statements, followed by the messages then. The server's responses are hidden from pgx up to the
// given number of messages of the type last.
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
	if !w.isAwaiting() {
		return nil
	}
	err := w.responses.skipAwaited()
	if _, rejected := errors.AsType[*pgconn.PgError](err); rejected && w.connGuard != nil {
		err = w.connGuard.Fail(err)
	}
	if err != nil {
		return w.abort(err)
	}
	if w.connGuard != nil {
		w.connGuard.Pending.Store(false)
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
