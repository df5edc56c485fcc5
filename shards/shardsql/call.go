package shardsql

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/weir-project/weir/fence/clock"
	"github.com/weir-project/weir/shards"
	"github.com/weir-project/weir/shards/internal/sqlfence"
	"github.com/weir-project/weir/shards/internal/worker"
)

// transaction is a transaction that has begun, with the application's function for it.
type transaction struct {
	sqlfence.Tx

	fn func(context.Context) error
}

type beginFunc func(context.Context, *sql.Conn) (transaction, error)

// call runs the attempts of one transaction, under its supervisor.
type call struct {
	settings

	shard      *worker.Shard
	claim      *claim
	link       link
	supervisor *supervisor
	last       attempt
	advances   worker.Advances
	// held is the time from the latest call of the function to the end of its commit or rollback. Abandoned work may still set it.
	held atomic.Int64
	// beside is set in the action of a checkpoint, whose transactions are neither the progress nor the failures of the handler.
	beside bool
}

// attempt holds the facts that decide, together with its error, whether a failed attempt is retried.
type attempt struct {
	called         bool // the function was called, and the hold has not failed afterwards
	took           time.Duration
	lostConnection bool
}

func newCall(db *sql.DB, s *shards.Shard, options []Option) *call {
	shard := (*worker.Shard)(s)
	b := bindingOf(db, shard)
	return &call{settings: newSettings(shard, options), shard: shard, claim: b.claim, link: link{database: b.database, db: db}}
}

// binding saves each call the weak pointer of databaseOf, which takes a lock in the runtime.
type binding struct {
	claim    *claim
	database *database
}

func bindingOf(db *sql.DB, shard *worker.Shard) binding {
	type key struct{ db *sql.DB }
	b, _ := loadOrCreate(shard.Claims(), key{db}, func() binding {
		shard.Worker().NoteTransactions()
		return binding{claim: claimOf(db, shard), database: databaseOf(db)}
	})
	return b
}

// elapsedAt converts a time for a stall's report. Calls measure with the runtime's clock, because the node's takes two system calls.
func elapsedAt(shard *worker.Shard, t time.Time) time.Duration {
	return (shard.Worker().Node.Elapsed() - clock.Wall().Sub(t)).Round(time.Millisecond)
}

// between runs a transaction between the shard's barriers. One that only reads need not wait for them.
func (c *call) between(ctx context.Context, transact func(context.Context) error) (err error) {
	if c.mode.ReadOnly {
		return transact(ctx)
	}
	writer, err := c.shard.BeginWrite(ctx)
	if err != nil {
		return err
	}
	defer func() { writer.End(!errors.Is(err, ErrCommitUnknown)) }()
	return transact(writer.Context(ctx))
}

func (c *call) run(ctx context.Context, work func() error) error {
	var mode execution = inline{}
	if owner := c.claim.owner.Load(); owner == nil || owner.Dialect != sqlfence.PostgreSQL {
		mode = newDetached(&c.claim.runners)
	}
	c.supervisor = newSupervisor(ctx, c.shard, mode)
	defer c.shard.ClearStall(c.supervisor) // only after the outage has taken over, so that the stall has no gap
	c.beside = worker.InCheckpointAction(ctx)
	began, futile := c.supervisor.since, ctx.Err() != nil
	progress := c.shard.ReportedProgress()
	var called, declined atomic.Bool // work may outlast this function
	err := c.supervisor.run(func() error {
		defer func() { called.Store(c.last.called) }()
		err := work()
		declined.Store(err != nil && c.declined(err))
		return err
	})
	p, panicked := err.(*panicError) //nolint:errorlint // only the supervisor returns one, unwrapped
	if isRollback := called.Load() && err != nil && !c.beside; isRollback && (panicked || !inRequest(ctx)) {
		c.claim.rollbacks.addRollback(elapsedAt(c.shard, began), progress, err)
	}
	if panicked {
		panic(p.value)
	}
	switch {
	case c.beside:
	case declined.Load():
		c.claim.outage.end()
	case err != nil && !futile:
		c.claim.outage.addOutage(elapsedAt(c.shard, began), err)
	}
	if err == nil || errors.Is(err, ErrCommitUnknown) {
		return err
	}
	if lost := c.shard.Check(); lost != nil { // the likely cause of any other error
		return lost
	}
	return err
}

// declined reports whether an error is the function's own decision, in a transaction that the database has served well.
func (c *call) declined(err error) bool {
	return c.last.called && c.supervisor.working.Err() == nil && !c.last.lostConnection && !errors.Is(err, ErrCommitUnknown) &&
		!c.last.retriable(c.link.dialect(), err) && !c.link.dialect().NeedsRepair(err)
}

func (c *call) prepare() error {
	if refusal, ok := c.supervisor.waiting.Value(worker.RefusalKey{}).(error); ok {
		return refusal
	}
	if c.claim.owner.Load() == nil { // otherwise the lease is checked before the function, and each check takes two system calls
		if err := c.shard.Check(); err != nil {
			return err
		}
		if err := c.claim.complete(c.supervisor.waiting, &c.link); err != nil {
			return loseIfRejected(c.shard, err)
		}
	}
	return c.claim.clearFor(c.supervisor.waiting, &c.link)
}

// onConnection claims the shard first, so that fn reads the last commits of all earlier owners.
func (c *call) onConnection(ctx context.Context, fn func(context.Context, *sqlfence.Owner, *sql.Conn) error) error {
	return c.run(ctx, func() error {
		return c.retry(func() (err error) {
			defer func() { c.link.releaseAfter(err) }()
			if err := c.prepare(); err != nil {
				return err
			}
			if err := c.link.connect(c.supervisor.waiting); err != nil {
				return err
			}
			return fn(c.supervisor.waiting, c.claim.owner.Load(), c.link.conn)
		})
	})
}

func (c *call) attempt(onConn bool, begin beginFunc) (err error) {
	defer func() { c.link.releaseAfter(err) }()
	if err := c.prepare(); err != nil {
		return err
	}
	acquire := c.link.connect
	if !onConn {
		c.link.release() // begin may need the connection that the claim has used
		acquire = c.link.awaitTurn
	}
	if err := c.link.takeShare(c.supervisor.waiting, c.supervisor.caller); err != nil {
		return err
	}
	if err := acquire(c.supervisor.waiting); err != nil {
		return err
	}
	defer c.supervisor.endTransaction()
	t, err := c.supervisor.begin(c.claim.owner.Load(), begin, c.link.conn)
	if err != nil {
		return err
	}
	return c.fenced(t)
}

// fenced runs and ends a transaction. If the fence rejects it, the reason is read afterwards, which keeps the usual case short.
func (c *call) fenced(t transaction) error {
	owner := c.claim.owner.Load()
	guard := owner.Guard(t.Tx, c.mode)
	err := c.guarded(guard, t)
	// Once the call has run out of time, the supervisor rolls back, which a connection would blame on the function.
	if connGuard, ok := guard.(*sqlfence.ConnGuard); ok && err != nil && c.supervisor.working.Err() == nil {
		var holdFailed bool
		holdFailed, err = connGuard.Explain(err)
		if holdFailed {
			c.last = attempt{}
		}
	}
	if c.last.called {
		return err
	}
	if !owner.MayHaveLostClaim(err) {
		return loseIfRejected(c.shard, err)
	}
	ctx := c.supervisor.waiting
	c.link.release() // the server may have closed a stale owner's session
	if err := c.link.connect(ctx); err != nil {
		return err
	}
	return loseIfRejected(c.shard, owner.WithClaimer(ctx, c.link.conn, func(claimer sqlfence.Claimer) error { return claimer.Explain(ctx, err) }))
}

func (c *call) guarded(guard sqlfence.Guard, t transaction) error {
	committing, committed := false, false
	var began time.Time
	defer func() { // also if the function panics
		c.advances.End(committed)
		if !committing {
			err := guard.Rollback(&c.supervisor.uncancelable)
			c.last.lostConnection = err != nil && !errors.Is(err, sql.ErrTxDone)
		}
		if c.last.called {
			c.held.Store(int64(max(clock.Wall().Sub(began), 1)))
		}
	}()
	if err := guard.Hold(c.supervisor.waiting, c.idleTimeout); err != nil {
		return fmt.Errorf("lock the shard's fence row: %w", err)
	}
	began = clock.Wall()
	c.last.called = true
	if !c.mode.ReadOnly && !c.beside {
		c.advances.Collect(c.shard)
	}
	err := c.supervisor.callFunction(t)
	c.advances.StopCollecting()
	c.last.took = clock.Wall().Sub(began)
	if err != nil {
		return err
	}
	if err := guard.Verify(&c.supervisor.uncancelable); err != nil {
		return err
	}
	if err := c.supervisor.beginCommit(); err != nil {
		return err
	}
	committing = true
	if err := guard.Commit(&c.supervisor.uncancelable); err != nil {
		return err
	}
	committed = true
	if c.beside {
		return nil
	}
	c.claim.outage.end()
	c.claim.rollbacks.end()
	if worker.ActionOf(c.supervisor.caller) == nil { // a stuck handler still reads its value and runs the action at each barrier
		c.shard.NoteProgress()
	}
	return nil
}
