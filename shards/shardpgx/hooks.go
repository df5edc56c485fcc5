package shardpgx

import (
	"bufio"
	"context"
	"io"
	"strings"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgproto3"

	"github.com/weir-project/weir/shards/internal/sqlfence"
)

// readSize is that of pgx's own reads.
const readSize = 8192

// insertWire rebuilds an authenticated connection around a wire. The simpler hooks would not do: AfterNetConnect hides TLS from the
// authentication, which turns channel binding off, and some batches bypass the writer of BuildFrontend.
func insertWire(ctx context.Context, conn *pgconn.PgConn) error {
	if wireOf(conn) != nil {
		return nil
	}
	if err := conn.SyncConn(ctx); err != nil {
		return err
	}
	parts, err := conn.Hijack()
	if err != nil {
		return err
	}
	w := &wire{Conn: parts.Conn, requests: requests{session: conn, ending: map[string]bool{}}}
	build := parts.Config.BuildFrontend
	parts.Conn, parts.Config = w, parts.Config.Copy()
	// pgx may read from the socket in the background, so the wire has to read through the reader that it is given here.
	parts.Config.BuildFrontend = func(from io.Reader, to io.Writer) *pgproto3.Frontend {
		w.responses.server = bufio.NewReaderSize(from, readSize)
		return build(readerFunc(w.receive), to)
	}
	rebuilt, err := pgconn.Construct(parts)
	if err != nil {
		return err
	}
	*conn = *rebuilt //nolint:govet // the hook cannot return a connection, and nothing has used this one's mutex
	return nil
}

type readerFunc func([]byte) (int, error)

func (f readerFunc) Read(p []byte) (int, error) { return f(p) }

// wireOf returns nil for a closed connection too, on whose wire pgx says goodbye from another goroutine.
func wireOf(conn *pgconn.PgConn) *wire {
	if conn.IsClosed() {
		return nil
	}
	w, _ := conn.Conn().(*wire)
	return w
}

// tracer tells the wire which statements are the fence's. It is the only hook that gets both a statement's context and its connection.
type tracer struct{}

func (tracer) TraceQueryStart(ctx context.Context, conn *pgx.Conn, query pgx.TraceQueryStartData) context.Context {
	w := wireOf(conn.PgConn())
	if w == nil {
		return ctx
	}
	switch role := sqlfence.RoleOf(ctx).(type) {
	case *sqlfence.Probe:
		role.Wrapped.Store(true)
	case sqlfence.Begin: // libraries use that context for other statements too
		if conn.PgConn().TxStatus() == 'I' && strings.HasPrefix(query.SQL, "begin") && !strings.Contains(query.SQL, ";") {
			w.attach(sqlfence.AborterOf(ctx))
			if w.cachesStatements(conn) {
				_, _ = conn.Prepare(ctx, query.SQL, query.SQL) // pgx then uses it for that text, and sends the text after a failure
			}
			w.next = postpone
		}
	case *sqlfence.ConnGuard:
		w.attach(sqlfence.AborterOf(ctx))
		w.connGuard = role
		role.Open.Store(true)
		if role.ReadOnly {
			w.next = drop
		} else if role.Raises() {
			w.next = postpone
		}
	}
	if w.next != send && ctx.Done() != nil { // the statement will not wait for the server, and pgx's watch of a context is costly
		return context.WithoutCancel(ctx)
	}
	return ctx
}

func (tracer) TraceQueryEnd(_ context.Context, conn *pgx.Conn, _ pgx.TraceQueryEndData) {
	w := wireOf(conn.PgConn())
	if w == nil {
		return
	}
	w.next = send
	if conn.PgConn().TxStatus() == 'I' {
		w.attach(nil)
	}
}

// attach lets a call close the connection until its transaction has ended.
func (w *wire) attach(aborter *sqlfence.Aborter) {
	if w.aborter == aborter {
		return
	}
	if w.aborter != nil {
		w.aborter.Attach(nil)
	}
	w.aborter = aborter
	if aborter != nil {
		aborter.Attach(w.Conn)
	}
}

// cachesStatements reports whether the application lets pgx prepare statements, which some poolers do not support.
func (w *wire) cachesStatements(conn *pgx.Conn) bool {
	if w.mode == 0 { // Config makes a deep copy
		w.mode = conn.Config().DefaultQueryExecMode
	}
	return w.mode == pgx.QueryExecModeCacheStatement
}
