package shardsql

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/weir-project/weir/fence/clock"
	"github.com/weir-project/weir/shards"
	"github.com/weir-project/weir/shards/internal/sqlfence"
	"github.com/weir-project/weir/shards/internal/streak"
	"github.com/weir-project/weir/shards/internal/worker"
)

// A webhook that is called inside a transaction keeps a connection for as long as it hangs, and a few of them stop every shard of the
// pool. A delivery therefore has three steps, and only the first and the last use the database. The send has a goroutine of its own, so
// that the loop can arrive at barriers meanwhile, and can stop without it.
//
// The invariant is that an event is marked only after its send has reported success, and that a call has one batch under way at a time.
// Whatever is interrupted is thus taken again, and no event is first sent before those in front of it were accepted.
//
// A crash or a failover can lose events that were taken, and give their ids to new ones, which a mark would then remove unsent. So a
// batch is marked only in the run of the database server in which it was taken.

// Deliver empties an outbox without holding a connection while it sends. It delivers each event at least once, and in order:
//
//   - take returns the shard's oldest events that are not marked, in a transaction as for [Do]. Whatever it writes is rolled back.
//   - send delivers them outside any transaction, and returns nil only if all were accepted; see [PartlySent] and [SendTimeout].
//   - mark removes them from the outbox, in a second transaction. They then count as the shard's load.
//
// After a failed send, Deliver takes a batch again after a pause that grows to 30 s. The shard is reported as stalled while its sends fail
// or hang, which does not count against the progress deadline. Deliver returns an error of send only if that is [shards.Fatal]. Otherwise
// it returns, waits for work, and arrives at barriers as [Poll] does. It also arrives during a send, and then marks after the barrier.
//
// If ctx is canceled, a send has half of the stop grace to succeed and be marked. Its context then ends, as it does at once if the shard is
// lost, and Deliver returns even if send does not. The next owner sends that batch again, so the receiver must ignore repeated events.
func Deliver[E any](
	ctx context.Context, db *sql.DB, s *shards.Shard, take func(context.Context, *sql.Tx) ([]E, error), send func(context.Context, []E) error,
	mark func(context.Context, *sql.Tx, []E) error, options ...Option,
) error {
	return standardPool(db).Deliver(ctx, s, take, send, mark, options...)
}

// Deliver is the function [Deliver] for the pool's transactions.
func (p *Pool[T]) Deliver[E any](
	ctx context.Context, s *shards.Shard, take func(context.Context, T) ([]E, error), send func(context.Context, []E) error,
	mark func(context.Context, T, []E) error, options ...Option,
) error {
	shard := (*worker.Shard)(s)
	options = append(slices.Clip(options), func(s *settings) { s.mode.ReadOnly = false }) // only a fenced take shuts out a stale owner
	config, grace := newSettings(shard, options), shard.Worker().StopGrace
	if config.sendTimeout <= 0 {
		return fmt.Errorf("%w: SendTimeout is %v; set a positive time", sqlfence.ErrUnavailable, config.sendTimeout)
	}
	d := &delivery[T, E]{
		pool: p, shard: shard, options: options, take: take, send: send, mark: mark, timeout: config.sendTimeout,
		idle: idleBackoff(shard, options), retry: &backoff{shard: shard, limit: maxLoopPause},
	}
	if config.waker != nil { // each new event has a signal, so a quick second look would find nothing
		d.idle.least = d.idle.limit
	}
	var endSends, endMarks context.CancelFunc
	d.sends, endSends = outlast(ctx, shard, grace/2)
	defer endSends()
	d.marks, endMarks = outlast(ctx, shard, shard.Worker().CallGrace())
	defer endMarks()
	defer d.abandon()
	if err := p.repeat(ctx, s, options, d.step, d); err != nil {
		return err
	}
	return d.finish()
}

// PartlySent returns the error of a send that has failed after the receiver had accepted some events. [Deliver] marks those. After
// any other error, it marks none. That includes one that joins several, as of two receivers, since the others say nothing of those events.
func PartlySent[E any](accepted []E, err error) error {
	return &partlySentError[E]{slices.Clone(accepted), err}
}

// partlySentError has the events and not their number, because a send may have sorted or regrouped its batch.
type partlySentError[E any] struct {
	accepted []E
	cause    error
}

func (e *partlySentError[E]) Error() string {
	return fmt.Sprintf("after %d events: %v", len(e.accepted), e.cause)
}

func (e *partlySentError[E]) Unwrap() error { return e.cause }

// outlast returns a context that ends a while after ctx, or when the shard has no time left.
func outlast(ctx context.Context, shard *worker.Shard, by time.Duration) (context.Context, context.CancelFunc) {
	later, cancel := context.WithCancel(context.WithoutCancel(ctx))
	stopLimit := context.AfterFunc(shard.CallLimit(), cancel)
	stopGrace := context.AfterFunc(ctx, func() {
		_ = clock.Sleep(later, shard.Worker().Timers, by)
		cancel()
	})
	return later, func() {
		stopLimit()
		stopGrace()
		cancel()
	}
}

// delivery is the state of one call of Deliver.
//
//nolint:containedctx // it lives for that call
type delivery[T, E any] struct {
	pool    *Pool[T]
	shard   *worker.Shard
	options []Option
	take    func(context.Context, T) ([]E, error)
	send    func(context.Context, []E) error
	mark    func(context.Context, T, []E) error
	timeout time.Duration
	// sends and marks outlast the call's context.
	sends, marks context.Context

	idle, retry *backoff
	failures    streak.Streak
	batch       *batch[E] // from its take until its mark
	// owner is nil until serverRun has been read, and again once that run has ended.
	owner     *sqlfence.Owner
	serverRun sqlfence.ServerRun
}

// batch is one call of send.
type batch[E any] struct {
	events     []E
	began      time.Duration
	done       chan struct{} // closed when err is set
	err        error
	stopReport func()
}

func (b *batch[E]) isDone() bool {
	select {
	case <-b.done:
		return true
	default:
		return false
	}
}

// accepted returns the events that may be marked.
func (b *batch[E]) accepted() []E {
	if b.err == nil {
		return b.events
	}
	for err := b.err; err != nil; err = errors.Unwrap(err) {
		if part, ok := err.(*partlySentError[E]); ok { //nolint:errorlint // errors.AsType would also search joined errors
			return part.accepted
		}
	}
	return nil
}

func (d *delivery[T, E]) step(ctx context.Context) (busy bool, err error) {
	switch {
	case d.batch == nil:
		return d.begin(ctx)
	case d.batch.isDone():
		return d.settle()
	}
	return false, nil
}

// begin takes a batch, and starts its send. It is busy only if it must be repeated at once.
func (d *delivery[T, E]) begin(ctx context.Context) (busy bool, err error) {
	isRunKnown := d.owner != nil
	if !isRunKnown {
		if err := d.readServerRun(ctx); err != nil {
			return false, err
		}
	}
	var events []E
	var items int
	var isSameRun bool
	err = d.pool.do(ctx, (*shards.Shard)(d.shard), label{kind: "take", items: &items}, d.options, func(ctx context.Context, tx T) (err error) {
		events, err = d.takeWithoutWrites(ctx, tx)
		if items = len(events); err == nil && items > 0 {
			isSameRun, err = d.owner.IsInRun(ctx, d.pool.adapt(tx, nil), d.serverRun)
		}
		return err
	})
	switch {
	case err != nil:
		return false, err
	case items == 0:
		d.forgetFailures()
	case !isSameRun && !isRunKnown:
		return false, fmt.Errorf("%w: the database has restarted again, or the pool leads to several servers; connect to the primary", errDatabaseWait)
	case !isSameRun:
		d.owner = nil
		return true, nil
	case ctx.Err() == nil:
		b := &batch[E]{events: events, began: d.shard.Worker().Node.Elapsed(), done: make(chan struct{})}
		d.batch, b.stopReport = b, d.reportIfHanging(b)
		go d.run(b)
	}
	return false, nil
}

func (d *delivery[T, E]) readServerRun(ctx context.Context) error {
	c := newCall(d.pool.db, (*shards.Shard)(d.shard), d.options)
	return c.onConnection(ctx, func(ctx context.Context, owner *sqlfence.Owner, conn *sql.Conn) error {
		return owner.WithClaimer(ctx, conn, func(claimer sqlfence.Claimer) (err error) {
			d.owner = owner
			d.serverRun, err = claimer.ServerRun(ctx)
			return err
		})
	})
}

// markInSameRun does nothing after a restart of the database. The events that it still has are then taken and sent again.
func (d *delivery[T, E]) markInSameRun(events []E) error {
	var items int
	s := (*shards.Shard)(d.shard)
	err := d.pool.do(d.marks, s, label{kind: "mark", items: &items}, d.options, func(ctx context.Context, tx T) error {
		items = 0
		if isSameRun, err := d.owner.IsInRun(ctx, d.pool.adapt(tx, nil), d.serverRun); !isSameRun {
			return err
		}
		items = len(events)
		return d.mark(ctx, tx, events)
	})
	if err == nil {
		s.AddLoad(items)
	}
	return err
}

// takeWithoutWrites undoes what take writes. The usual DELETE ... RETURNING would otherwise commit, and a failed send would lose its events.
// A read-only transaction would not check the token, and some pools cannot begin one.
func (d *delivery[T, E]) takeWithoutWrites(ctx context.Context, tx T) ([]E, error) {
	own := d.pool.adapt(tx, nil)
	if _, err := own.Exec(ctx, "SAVEPOINT weir_take"); err != nil {
		return nil, err
	}
	events, err := d.take(ctx, tx)
	if err == nil {
		_, err = own.Exec(ctx, "ROLLBACK TO SAVEPOINT weir_take")
	}
	return events, err
}

func (d *delivery[T, E]) run(b *batch[E]) {
	defer close(b.done)
	ctx, cancel := context.WithTimeout(d.sends, d.timeout)
	defer cancel()
	b.err = errors.New("the send has called runtime.Goexit")
	b.err = recovering(d.shard, func() error {
		return label{kind: "send", items: new(len(b.events))}.trace(ctx, d.shard, func(ctx context.Context) error {
			if err := (*shards.Shard)(d.shard).CheckConfirmed(); err != nil { // the process may have been paused since the take
				return err
			}
			return d.send(ctx, slices.Clone(b.events)) // it may change its copy
		})
	})
}

func (d *delivery[T, E]) reportIfHanging(b *batch[E]) (stop func()) {
	after, since := d.timeout/3, b.began
	if deadline := d.shard.Worker().ProgressDeadline; deadline > 0 {
		after = min(after, deadline)
	}
	if d.failures.Count > 0 {
		since = d.failures.Since
	}
	return reportUnlessStopped(after, func() {
		if !b.isDone() {
			d.shard.SetStall(d, reasonFailing, fmt.Sprintf("a send has not returned for over %v; check its receiver", after), since)
		}
	})
}

// settle follows a send, and marks what that has delivered.
func (d *delivery[T, E]) settle() (busy bool, err error) {
	b := d.batch
	d.batch = nil
	b.stopReport()
	if p, panicked := b.err.(*panicError); panicked { //nolint:errorlint // recovering returns it unwrapped
		panic(p.value)
	}
	if events := b.accepted(); len(events) > 0 {
		d.forgetFailures()
		if err := d.markInSameRun(events); err != nil {
			return false, err
		}
	}
	if _, fatal := errors.AsType[*worker.FatalError](b.err); fatal || b.err == nil {
		return true, b.err
	}
	d.failures.Add(1, b.began, d.shard.Worker().Node.Elapsed())
	d.shard.Log().Warn("a send has failed", "shard", d.shard.Work().Shard, "error", b.err)
	if d.failures.Reaches(2, failingAfter) {
		detail := fmt.Sprintf("a send has failed %d times in a row, most recently with this error: %v", d.failures.Count, b.err)
		d.shard.SetStall(d, reasonFailing, detail, d.failures.Since)
	}
	return false, nil
}

func (d *delivery[T, E]) forgetFailures() {
	d.failures = streak.Streak{}
	d.retry.reset()
	d.shard.ClearStall(d)
}

// finish follows a cancellation. It marks a batch that succeeds in time, so that the next owner need not repeat it.
func (d *delivery[T, E]) finish() error {
	if d.batch == nil {
		return nil
	}
	select {
	case <-d.batch.done:
	case <-d.sends.Done():
		moment := d.shard.Worker().Timers.NewTimer(min(d.shard.Worker().StopGrace/12, time.Second))
		defer moment.Stop()
		select {
		case <-d.batch.done: // it may report a part
		case <-moment.C():
			return nil
		}
	}
	if _, err := d.settle(); errors.Is(err, ErrCommitUnknown) {
		return err
	}
	return nil
}

func (d *delivery[T, E]) abandon() {
	if d.batch != nil {
		d.batch.stopReport()
	}
	d.shard.ClearStall(d)
}

func (d *delivery[T, E]) waitOrWake(ctx context.Context, woken, barrier <-chan struct{}) {
	switch {
	case d.batch != nil:
		defer d.shard.BeginSleep()()
		select {
		case <-d.batch.done:
		case <-barrier:
		case <-ctx.Done():
		}
	case d.failures.Count > 0:
		d.retry.waitOrWake(ctx, nil, barrier) // new events do not make the receiver any better
	default:
		d.idle.waitOrWake(ctx, woken, barrier)
	}
}

func (d *delivery[T, E]) isInterrupted() bool {
	return d.idle.isInterrupted() || d.retry.isInterrupted()
}

func (d *delivery[T, E]) reset() { d.idle.reset() }
