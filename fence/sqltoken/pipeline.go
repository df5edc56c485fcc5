package sqltoken

import (
	"context"
	"database/sql"
	"errors"
	"strconv"
)

// Statement is a SQL statement and its arguments.
type Statement struct {
	SQL  string
	Args []any
}

// Pipelined is [Guard.Guarded] in two round trips, for a driver that can send several statements at once. It needs the
// PostgreSQL dialect.
//
// send must send the statements in first, followed by the caller's own, as one batch. The statements in first begin the
// transaction, lock the fence row and store resume. They fail with a data exception if the row is not as the guard last stored
// it, or if resume would go back, and the server then skips the rest of the batch. That error does not say what is wrong, so the
// caller should repeat the write with Guarded, which does.
//
// allow is called before send and again just before the commit. Nothing is retried.
func (g *Guard) Pipelined(
	ctx context.Context, allow func() error, resume Position, send func(ctx context.Context, conn *sql.Conn, first []Statement) error,
) error {
	if !g.claimed {
		return ErrNotClaimed
	}
	if g.cfg.Dialect.advance == "" {
		return errors.ErrUnsupported
	}
	next, session := g.stored.next(resume, g.mark()), g.cfg.Owner.Session
	first := []Statement{{SQL: g.cfg.Dialect.Begin}, {g.cfg.Dialect.advance, []any{
		g.cfg.Table, []byte(g.cfg.Range.Start), []byte(g.cfg.Range.End), int64(g.token.Epoch), int64(g.token.Claim),
		strconv.FormatUint(resume.TS, 10), int64(resume.Stage), encodeSession(session, next),
		strconv.FormatUint(g.stored.resume.TS, 10), int64(g.stored.resume.Stage), encodeSession(session, g.stored),
	}}}
	err := g.commitAfter(ctx, func(conn *sql.Conn) error {
		return run(ctx, store{}, allow, func(ctx context.Context, _ store) error { return send(ctx, conn, first) })
	})
	if err == nil {
		g.stored = next
	}
	return err
}
