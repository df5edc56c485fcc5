package sqltoken

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"fmt"
	"math"
	"time"
)

// ErrNotClaimed is returned by a write before the first claim.
var ErrNotClaimed = errors.New("sqltoken: the range is not claimed")

// Config configures a [Guard].
type Config struct {
	DB      Connector
	Dialect Dialect
	// Begin optionally starts transactions, for a database that needs custom lock waiting. The default runs Dialect.Begin
	// once.
	Begin func(context.Context, *sql.Conn) error
	// AfterTx, if set, runs after each transaction, before its connection returns to the pool. It can undo settings of Begin.
	AfterTx func(context.Context, *sql.Conn)
	// Table is the downstream table's name as stored in fence rows, and Range the keys to claim.
	Table string
	Range Range
	Owner Owner
	// Prepare, if set, runs in each claim's transaction before tokens are compared. It may create objects that the sink
	// needs, or fail the claim.
	Prepare func(context.Context, Tx) error
	// Claimed, if set, runs at the end of each claim's transaction. The earlier owners of the range have then finished
	// their writes, and the table's other claims are still excluded.
	Claimed func(context.Context, Tx) error
	// Lease is the owners' lease duration. A claim that is blocked by an older owner's transaction for a quarter of it
	// terminates that session, using a second connection from the pool. If Lease is zero or the database cannot terminate
	// sessions, the claim waits for the server's timeouts.
	Lease time.Duration
	// GaveUp, if set, reports whether an error is a retryable abort of the whole transaction, such as a deadlock. The guard
	// runs a transaction up to [Attempts] times.
	GaveUp func(error) bool
	// OnRefused, if set, is called for every claim and write that is rejected for a stale token. It must not block.
	OnRefused func(Refusal)
	// OnEnded, if set, is called with the id of each session that a claim terminates. It runs on another goroutine during
	// the claim and must not block.
	OnEnded func(session int64)
}

// Attempts is the maximum number of tries for a transaction that the database aborts; see Config.GaveUp.
const Attempts = 5

func (c Config) validate() error {
	switch {
	case c.DB == nil:
		return errors.New("sqltoken: Config.DB is missing")
	case c.Dialect.Begin == "" || c.Dialect.Placeholder == nil || c.Dialect.InsertIgnore == "":
		return errors.New("sqltoken: Config.Dialect is incomplete")
	case c.Table == "":
		return errors.New("sqltoken: Config.Table is empty")
	case c.Range.End != "" && c.Range.Start >= c.Range.End:
		return fmt.Errorf("sqltoken: range %q to %q holds no key", c.Range.Start, c.Range.End)
	case c.Owner.Cluster == "" || c.Owner.Changefeed == "":
		return errors.New("sqltoken: Config.Owner names no cluster or changefeed")
	case c.Owner.Run > math.MaxInt64:
		return errors.New("sqltoken: Config.Owner.Run is above 2^63")
	}
	return nil
}

// Guard makes one owner's writes conditional on its fence row. It is not safe for concurrent use.
type Guard struct {
	cfg         Config
	marker      Marker
	token       Token
	claimed     bool
	schemaReady bool     // the guard's tables and the lock row exist
	stored      progress // what the last claim or write that is known to have committed has stored
	lost        bool     // a claim has found that commits are lost, and no claim has succeeded since
}

// New returns a guard that has claimed nothing yet.
func New(cfg Config) (*Guard, error) {
	if err := cfg.validate(); err != nil {
		return nil, err
	}
	if cfg.Begin == nil {
		cfg.Begin = func(ctx context.Context, conn *sql.Conn) error {
			_, err := conn.ExecContext(ctx, cfg.Dialect.Begin)
			return err
		}
	}
	return &Guard{cfg: cfg}, nil
}

// Effect is the change that a guarded transaction makes to its fence row.
type Effect struct {
	// Resume, if set, is the range's new resume position. It must not decrease.
	Resume *Position
	// Release releases the range. The row keeps its token, to reject older ones, but loses its resume position. Other
	// changefeeds may claim the range, and this owner's writes are rejected until it claims again.
	Release bool
}

// Token returns the token of the last successful claim, or zero.
func (g *Guard) Token() Token { return g.token }

// Claim acquires the range for token and returns the resume position: the later of start and the lowest resume position of
// the rows that cover the range.
//
// In one transaction, holding the table's lock row, it trims the overlapping rows and inserts its own. It returns
// *StaleError if one of them has a higher token, and *OtherOwnerError if one belongs to another changefeed or cluster. An
// equal token is accepted, so a claim with an unknown outcome can be retried. allow is called after the transaction begins
// and again just before the commit.
func (g *Guard) Claim(ctx context.Context, token Token, start Position, allow func() error) (Position, error) {
	return g.ClaimFrom(ctx, token, allow, func(_ context.Context, _ Tx, found Found) (Position, error) {
		return found.LaterOf(start), nil
	})
}

// Found is what a claim has found in the fence rows of its range.
type Found struct {
	// Covered is set if rows of the owner's run cover the whole range. Resume is then their lowest resume position.
	Covered bool
	Resume  Position
	// Lost is set if the database lacks an earlier claim or write of this guard.
	Lost bool
}

// LaterOf returns the later of start and the resume position that was found.
func (f Found) LaterOf(start Position) Position {
	if f.Covered && f.Resume.Compare(start) > 0 {
		return f.Resume
	}
	return start
}

// ChooseResume returns the resume position that a claim stores, or an error that fails the claim. It runs in the claim's
// transaction, after the earlier owners of the range have finished their writes.
type ChooseResume func(ctx context.Context, tx Tx, found Found) (Position, error)

// ClaimFrom is like [Guard.Claim], but lets choose decide on the resume position. Use it if the owner knows how far the range has
// been written. If the database has lost commits, its fence rows are behind that position. Claim would simply store the later
// position, and the missing changes would never be written, whereas choose can detect the loss.
func (g *Guard) ClaimFrom(ctx context.Context, token Token, allow func() error, choose ChooseResume) (Position, error) {
	if token.Epoch > math.MaxInt64 || token.Claim > math.MaxInt64 || token.Epoch == 0 {
		return Position{}, fmt.Errorf("sqltoken: token %s is not between 1 and 2^63", token)
	}
	if longest := g.cfg.Dialect.maxKey; longest > 0 && max(len(g.cfg.Range.Start), len(g.cfg.Range.End)) > longest {
		return Position{}, fmt.Errorf("claim %s: the range is bounded by a key of more than %d bytes, which %s cannot index",
			g.cfg.Table, longest, g.cfg.Dialect.Name)
	}
	var stored progress
	err := g.ensureSchema(ctx, allow)
	if err == nil {
		err = g.transact(ctx, allow, func(ctx context.Context, s store) (err error) {
			stored, err = g.claimTx(ctx, s, token, choose)
			return err
		})
	}
	if err != nil {
		g.schemaReady = false // the tables may have been dropped
		g.notifyRejected(err, true)
		return Position{}, fmt.Errorf("claim %s: %w", g.cfg.Table, err)
	}
	g.token, g.claimed = token, true
	g.stored, g.lost = stored, false
	return stored.resume, nil
}

// ensureSchema creates the guard's tables and the lock row, if the dialect cannot do so in the claim's transaction.
func (g *Guard) ensureSchema(ctx context.Context, allow func() error) error {
	if g.schemaReady || !g.cfg.Dialect.schemaOutsideTx {
		return nil
	}
	if err := allow(); err != nil {
		return err
	}
	conn, err := g.cfg.DB.Conn(ctx)
	if err != nil {
		return fmt.Errorf("connect: %w", err)
	}
	defer func() { _ = conn.Close() }()
	s := store{tx: conn, dialect: g.cfg.Dialect, table: g.cfg.Table}
	// The tables are created one by one, so a concurrent or interrupted claim may have created only the lock table.
	missing := s.createLock(ctx)
	if missing == nil {
		missing = s.exec(ctx, "find fence table", "SELECT 1 FROM "+FenceTable+" WHERE 1 = 0")
	}
	if missing != nil {
		// Tables are created only on demand, so an account without the CREATE privilege can use existing ones.
		if err := s.createTables(ctx); err != nil {
			return errors.Join(missing, err)
		}
		if err := s.createLock(ctx); err != nil {
			return err
		}
	}
	g.schemaReady = true
	return nil
}

// claimTx is the body of the claim's transaction.
func (g *Guard) claimTx(ctx context.Context, s store, token Token, choose ChooseResume) (progress, error) {
	session, err := s.lock(ctx)
	if err != nil {
		return progress{}, err
	}
	if g.cfg.Prepare != nil {
		if err := g.cfg.Prepare(ctx, s.tx); err != nil {
			return progress{}, err
		}
	}
	rows, err := s.overlapping(ctx, g.cfg.Range)
	if err != nil {
		return progress{}, err
	}
	own := row{span: g.cfg.Range, token: token, owner: g.cfg.Owner}
	if err := checkClaim(g.cfg.Table, own, rows); err != nil {
		return progress{}, err
	}
	if s.dialect.ForUpdate != "" && len(rows) > 0 {
		// Wait for in-flight writes and check again. The lock row excludes other claims, so only resume positions and
		// released flags can have changed.
		if err := g.lockRows(ctx, s, session, rows); err != nil {
			return progress{}, err
		}
		if err := checkClaim(g.cfg.Table, own, rows); err != nil {
			return progress{}, err
		}
	}
	// This claim replaces the rows that show a loss, and its commit may take effect even if it returns an error. A retry would
	// then find nothing wrong, so the guard remembers the loss until a claim has succeeded.
	g.lost = g.lost || g.hasLost(rows)
	found := findResume(own, rows)
	found.Lost = g.lost
	own.resume, err = choose(ctx, s.tx, found)
	if err == nil {
		err = g.inheritMarks(rows)
	}
	if err != nil {
		return progress{}, err
	}
	own.mark = g.mark()
	stored := progress{resume: own.resume, mark: own.mark}
	if err := apply(ctx, s, planClaim(own, rows)); err != nil || g.cfg.Claimed == nil {
		return stored, err
	}
	return stored, g.cfg.Claimed(ctx, s.tx)
}

// LockClaims excludes the claims of a table until tx ends, so that the bounds of its fence rows stay as they are.
func LockClaims(ctx context.Context, tx Tx, dialect Dialect, table string) error {
	s := store{tx: tx, dialect: dialect, table: table}
	if err := s.createLock(ctx); err != nil || dialect.ForUpdate == "" {
		return err
	}
	_, err := s.lock(ctx)
	return err
}

func apply(ctx context.Context, s store, p plan) error {
	for _, r := range p.remove {
		if err := s.remove(ctx, r); err != nil {
			return err
		}
	}
	for _, r := range p.insert {
		if err := s.insert(ctx, r); err != nil {
			return err
		}
	}
	return nil
}

// Guarded runs fn in a transaction that locks only the guard's fence row. If that row no longer has the guard's token and
// range, it changes nothing and returns *StaleError, or *LostError if the row has gone back. The Effect commits atomically
// with fn's writes. allow is called after the transaction begins and again just before the commit. fn may run more than once;
// see Config.GaveUp.
func (g *Guard) Guarded(ctx context.Context, allow func() error, fn func(context.Context, Tx) (Effect, error)) error {
	if !g.claimed {
		return ErrNotClaimed
	}
	var stored *progress
	err := g.transact(ctx, allow, func(ctx context.Context, s store) error {
		own, err := g.check(ctx, s)
		if err != nil {
			return err
		}
		effect, err := fn(ctx, s.tx)
		if err != nil {
			return err
		}
		stored, err = g.applyEffect(ctx, s, own, effect)
		return err
	})
	if err != nil {
		g.notifyRejected(err, false)
		return err
	}
	if stored != nil {
		g.stored = *stored
	}
	return nil
}

// Hold fences a transaction that the caller has begun and will end. It locks the guard's fence row in tx, and returns the errors
// of [Guard.Guarded], or *OtherOwnerError. After an error the caller must roll back. Calls of Hold may run concurrently with each
// other.
func (g *Guard) Hold(ctx context.Context, tx Tx) error {
	if !g.claimed {
		return ErrNotClaimed
	}
	s := store{tx: tx, dialect: g.cfg.Dialect, table: g.cfg.Table}
	if s.dialect.ForShare == "" {
		// The database has no row locks, and tx may have begun without the lock that Dialect.Begin takes. Any write takes it.
		if err := s.createLock(ctx); err != nil {
			return err
		}
	}
	own, err := g.check(ctx, s)
	if own.owner.Cluster != "" && own.owner.Cluster != g.cfg.Owner.Cluster { // the tokens of two clusters are not comparable
		return &OtherOwnerError{Table: g.cfg.Table, Owner: own.owner}
	}
	g.notifyRejected(err, false)
	return err
}

// Check returns *LostError if the guard's fence row has gone back. It only reads, outside a transaction, so that an owner with
// nothing to write can notice a loss.
func (g *Guard) Check(ctx context.Context, tx Tx) error {
	s := store{tx: tx, dialect: g.cfg.Dialect, table: g.cfg.Table}
	// The search for overlapping rows scans all of the table's earlier ranges, so try the guard's own row first.
	own, exists, err := s.at(ctx, g.cfg.Range.Start, "")
	if err != nil || (exists && !g.hasLost([]row{own})) {
		return err
	}
	rows, err := s.overlapping(ctx, g.cfg.Range)
	if err == nil && g.hasLost(rows) {
		return &LostError{Table: g.cfg.Table, Stored: g.stored.resume}
	}
	return err
}

// check locks the guard's fence row and verifies that the guard still owns it. It also returns a row that does not match.
func (g *Guard) check(ctx context.Context, s store) (row, error) {
	if g.cfg.Dialect.mark != "" {
		if err := s.exec(ctx, "mark own fence row", g.cfg.Dialect.mark, g.cfg.Table, []byte(g.cfg.Range.Start)); err != nil {
			return row{}, err
		}
	}
	own, exists, err := s.at(ctx, g.cfg.Range.Start, g.cfg.Dialect.ForShare)
	if err != nil {
		return row{}, err
	}
	if exists && own.token == g.token && own.span == g.cfg.Range {
		if own.released {
			return row{}, &StaleError{Table: g.cfg.Table, Own: g.token, Found: own.token, Holder: own.owner.Session, Released: true}
		}
		if own.progress().compare(g.stored) >= 0 {
			return own, nil
		}
	}
	return own, g.explainMismatch(ctx, s)
}

// explainMismatch returns a *LostError, or a *StaleError with the highest token that overlaps the range.
func (g *Guard) explainMismatch(ctx context.Context, s store) error {
	rows, err := s.overlapping(ctx, g.cfg.Range)
	if err != nil {
		return err
	}
	if g.hasLost(rows) {
		return &LostError{Table: g.cfg.Table, Stored: g.stored.resume}
	}
	e := &StaleError{Table: g.cfg.Table, Own: g.token}
	for _, r := range rows {
		if r.token.Compare(e.Found) > 0 {
			e.Found, e.Holder = r.token, r.owner.Session
		}
	}
	return e
}

// applyEffect returns the progress that it has stored, if any.
func (g *Guard) applyEffect(ctx context.Context, s store, own row, effect Effect) (stored *progress, err error) {
	switch {
	case effect.Release:
		err = s.setProgress(ctx, own, progress{}, true)
	case effect.Resume == nil:
	case effect.Resume.Compare(own.resume) < 0:
		err = fmt.Errorf("resume position of %s would go back from %d/%d to %d/%d",
			g.cfg.Table, own.resume.TS, own.resume.Stage, effect.Resume.TS, effect.Resume.Stage)
	default:
		stored = new(own.progress().next(*effect.Resume, g.mark()))
		err = s.setProgress(ctx, own, *stored, false)
	}
	return stored, err
}

func (g *Guard) notifyRejected(err error, claim bool) {
	e, stale := errors.AsType[*StaleError](err)
	if stale && g.cfg.OnRefused != nil {
		g.cfg.OnRefused(Refusal{Table: g.cfg.Table, Range: g.cfg.Range, Own: e.Own, Found: e.Found, Holder: e.Holder, Claim: claim})
	}
}

// transact runs fn in a transaction and retries the aborts that Config.GaveUp recognizes.
func (g *Guard) transact(ctx context.Context, allow func() error, fn func(context.Context, store) error) error {
	for attempt := 1; ; attempt++ {
		err := g.try(ctx, allow, fn)
		if err == nil || attempt == Attempts || g.cfg.GaveUp == nil || !g.cfg.GaveUp(err) {
			return err
		}
	}
}

// try runs fn in one transaction.
func (g *Guard) try(ctx context.Context, allow func() error, fn func(context.Context, store) error) error {
	return g.commitAfter(ctx, func(conn *sql.Conn) error {
		if err := g.cfg.Begin(ctx, conn); err != nil {
			return fmt.Errorf("begin: %w", err)
		}
		return run(ctx, store{tx: conn, dialect: g.cfg.Dialect, table: g.cfg.Table}, allow, fn)
	})
}

// commitAfter ends the transaction that fn begins. BEGIN and COMMIT are plain statements because sql.Tx rolls back
// asynchronously on cancellation, so the caller could not know whether the locks were released.
func (g *Guard) commitAfter(ctx context.Context, fn func(*sql.Conn) error) error {
	conn, err := g.cfg.DB.Conn(ctx)
	if err != nil {
		return fmt.Errorf("connect: %w", err)
	}
	// An error from Close must not make a committed write look failed.
	defer func() { _ = conn.Close() }()
	if g.cfg.AfterTx != nil {
		defer g.cfg.AfterTx(ctx, conn)
	}
	if err := fn(conn); err != nil {
		rollback(ctx, conn)
		return err
	}
	// Canceling a commit would only make its outcome unknown.
	if _, err := conn.ExecContext(context.WithoutCancel(ctx), "COMMIT"); err != nil {
		rollback(ctx, conn)
		return fmt.Errorf("commit: %w", err)
	}
	return nil
}

func run(ctx context.Context, s store, allow func() error, fn func(context.Context, store) error) error {
	if err := allow(); err != nil {
		return err
	}
	if err := fn(ctx, s); err != nil {
		return err
	}
	if err := ctx.Err(); err != nil {
		return err
	}
	return allow()
}

// rollback aborts the transaction. If ROLLBACK fails it discards the connection, which has the same effect.
func rollback(ctx context.Context, conn *sql.Conn) {
	if _, err := conn.ExecContext(context.WithoutCancel(ctx), "ROLLBACK"); err == nil {
		return
	}
	_ = conn.Raw(func(any) error { return driver.ErrBadConn }) // makes the pool discard the connection
}
