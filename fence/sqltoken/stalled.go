package sqltoken

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/weir-project/weir/fence/clock"
)

// blocking holds a database's SQL for finding and terminating blocking sessions.
type blocking struct {
	session   string // SQL expression for the current session's id
	holders   func(context.Context, *sql.Conn, blockedClaim) ([]int64, error)
	terminate func(session int64) string
	grant     string // the privilege needed to terminate other sessions
}

// blockedClaim identifies a claim that is waiting for the lock on a fence row.
type blockedClaim struct {
	session      int64
	table, start string
}

// BlockedError reports that a claim could not terminate the transaction of an older owner.
type BlockedError struct {
	Table string
	// Sessions are the lock holders visible to the account. Grant is the privilege needed to terminate them.
	Sessions []int64
	Grant    string
	Err      error
}

// Error names the blocking sessions and the remedy.
func (e *BlockedError) Error() string {
	who := "an unknown session"
	if len(e.Sessions) > 0 {
		who = fmt.Sprintf("session %d", e.Sessions)
	}
	return fmt.Sprintf("an older owner's transaction on %s is still open in %s, "+
		"and this account may not terminate it (%v): %s, or terminate the session manually",
		e.Table, who, e.Err, e.Grant)
}

// Unwrap returns the database's error.
func (e *BlockedError) Unwrap() error { return e.Err }

// lockRows locks and rereads rows for the claim running in session. If an owner's write blocks it for a quarter of a lease,
// it terminates the owner's session: the owner may be paused or partitioned with its transaction open.
//
// The caller has checked that no row has a higher token than the claim, so a stale owner never terminates a newer owner's
// session.
func (g *Guard) lockRows(ctx context.Context, s store, session int64, rows []row) error {
	b := g.cfg.Dialect.blocking
	if b == nil || g.cfg.Lease <= 0 {
		return s.lockRows(ctx, rows, func(string) {})
	}
	ctx, cancel := context.WithCancel(ctx)
	refused := make(chan error, 1)
	var start atomic.Pointer[string]
	start.Store(&rows[0].span.Start)
	go func() {
		refused <- g.preempt(ctx, b, func() blockedClaim { return blockedClaim{session: session, table: g.cfg.Table, start: *start.Load()} })
	}()
	err := s.lockRows(ctx, rows, func(next string) { start.Store(&next) })
	cancel()
	if preemptErr := <-refused; err != nil && preemptErr != nil {
		return errors.Join(preemptErr, err)
	}
	return err
}

// preempt repeatedly terminates the sessions that block the claim, until the context ends. It returns the last error that
// no termination has followed. An attempt that finds no holder proves nothing, because the claim may just have timed out.
func (g *Guard) preempt(ctx context.Context, b *blocking, claim func() blockedClaim) (refused error) {
	// One stalled node may hold many of the rows, so waits after the first are shorter.
	for delay := g.cfg.Lease / 4; clock.Sleep(ctx, clock.SystemTimers{}, delay) == nil; delay = g.cfg.Lease / 16 {
		terminated, err := g.terminateHolders(ctx, b, claim())
		if terminated || (err != nil && ctx.Err() == nil) {
			refused = err
		}
	}
	return refused
}

func (g *Guard) terminateHolders(ctx context.Context, b *blocking, claim blockedClaim) (terminated bool, err error) {
	conn, err := g.cfg.DB.Conn(ctx)
	if err != nil {
		return false, fmt.Errorf("connect to terminate a stalled session: %w", err)
	}
	defer func() { _ = conn.Close() }()
	blocked := &BlockedError{Table: g.cfg.Table, Grant: b.grant}
	blocked.Sessions, err = b.holders(ctx, conn, claim)
	if err != nil {
		blocked.Err = err
		return false, blocked
	}
	// Terminating the holder unblocks the claim, which then cancels ctx, possibly before the server has responded to the
	// termination. Prove needs that response, so the statement gets its own timeout. It is at least 2 s, because the lease that
	// Prove uses is too short for a busy server.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), max(g.cfg.Lease, 2*time.Second))
	defer cancel()
	for _, holder := range blocked.Sessions {
		if _, err := conn.ExecContext(ctx, b.terminate(holder)); err != nil {
			blocked.Err = err
			return false, blocked
		}
		if g.cfg.OnEnded != nil {
			g.cfg.OnEnded(holder)
		}
	}
	return len(blocked.Sessions) > 0, nil
}

func queryInts(ctx context.Context, conn *sql.Conn, query string, args ...any) (list []int64, err error) {
	rows, err := conn.QueryContext(ctx, query, args...)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, rows.Close()) }()
	for rows.Next() {
		var n int64
		if err := rows.Scan(&n); err != nil {
			return nil, err
		}
		list = append(list, n)
	}
	return list, rows.Err()
}
