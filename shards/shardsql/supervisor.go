package shardsql

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/weir-project/weir/fence/clock"
	"github.com/weir-project/weir/shards/internal/sqlfence"
	"github.com/weir-project/weir/shards/internal/worker"
)

// A call has to return within the stop grace even if the database does not respond, or its handler would count as hung. Contexts do not
// ensure that: a commit takes none, and the application may send a statement without one.
//
// A supervisor therefore ends an overdue call from outside, in callbacks that cost nothing while the call is on time. How it does that depends on
// the driver; see execution.go.
//
// That is safe. Once the time is up, the work can no longer call the function or begin a commit, and the next claim shuts out a commit
// that is under way. A function that hangs in the application's own code is never abandoned.

var (
	errDatabaseWait = errors.New("SHARD_DATABASE_WAIT")
	errNoTimeLeft   = errors.New("SHARD_STOPPING: the shard has no time left for a transaction; leave the work to its next owner")
)

// supervisor limits the time of one call. waits.go has its reports.
//
//nolint:containedctx // it lives for one call, and these contexts are what it manages
type supervisor struct {
	shard  *worker.Shard
	caller context.Context
	mode   execution
	// waiting ends with the caller's context, and covers everything before the function. working is the function's. It ends later, and no
	// commit begins after it. uncancelable has only the values, because drivers watch a context that can end anew for each statement.
	waiting, working       context.Context
	endWaiting, endWorking context.CancelFunc
	uncancelable, limited  callContext

	aborter  sqlfence.Aborter
	function sync.WaitGroup // the application's, while it runs

	mu        sync.Mutex
	since     time.Time // when the current wait began
	retried   error     // the error of the previous attempt
	beginning bool
	// endAttempt ends the context with which the current transaction has begun, if that context can end.
	endAttempt context.CancelFunc
	running    sqlfence.Tx // the transaction whose function is running
	committing bool
	// called is when the current attempt has called the function, or zero. long means that the shard counts the attempt as a long write.
	called time.Time
	long   bool
	// overdue is the error of a call whose time ran out while it waited for the database.
	overdue error
	// finish calls those of these that are set.
	stopReport, stopGrace func() bool
	stopWait              context.CancelFunc
	ended                 bool
}

// callContext has the values of the caller's context, the call's aborter, and the end of another context.
//
//nolint:containedctx // it is a context itself
type callContext struct {
	context.Context

	values  context.Context
	aborter *sqlfence.Aborter
}

func (c *callContext) Value(key any) any {
	if key == (sqlfence.AborterKey{}) {
		return c.aborter
	}
	if value := c.values.Value(key); value != nil {
		return value
	}
	return c.Context.Value(key) // package context finds a parent this way, and would otherwise watch it with a goroutine
}

func newSupervisor(ctx context.Context, shard *worker.Shard, mode execution) *supervisor {
	s := &supervisor{shard: shard, caller: ctx, mode: mode, since: clock.Wall()}
	s.uncancelable = callContext{Context: context.Background(), values: context.WithoutCancel(ctx), aborter: &s.aborter}
	s.limited = s.uncancelable
	s.limited.Context = shard.CallLimit() // the caller's context need not derive from the handler's
	if deadline, ok := ctx.Deadline(); ok {
		s.working, s.endWorking = context.WithDeadline(&s.limited, deadline)
	} else {
		s.working, s.endWorking = context.WithCancel(&s.limited)
	}
	s.waiting, s.endWaiting = s.working, s.endWorking
	if ctx.Done() != nil {
		s.waiting, s.endWaiting = context.WithCancel(s.working)
	}
	return s
}

func (s *supervisor) run(work func() error) error {
	defer s.finish()
	// Under overload, many calls queue behind a lock of the application. Winding down each in turn would outlast the stop grace.
	if err := s.limited.Err(); err != nil {
		return fmt.Errorf("%w: %w", errNoTimeLeft, err)
	}
	s.reportLater()
	defer context.AfterFunc(s.working, s.windDown)()
	if s.caller.Err() != nil {
		s.beginGrace()
	} else if s.caller.Done() != nil {
		defer context.AfterFunc(s.caller, s.beginGrace)()
	}
	return s.mode.run(s, work)
}

func (s *supervisor) finish() {
	s.endWorking()
	s.mu.Lock()
	defer s.mu.Unlock()
	s.ended = true
	s.endLongWrite()
	for _, stop := range []func() bool{s.stopReport, s.stopGrace} {
		if stop != nil {
			stop()
		}
	}
	for _, cancel := range []context.CancelFunc{s.endAttempt, s.stopWait} {
		if cancel != nil {
			cancel()
		}
	}
}

// beginGrace follows the end of the caller's context. A function that is running gets half of the stop grace to commit.
func (s *supervisor) beginGrace() {
	if _, bounded := s.caller.Deadline(); bounded && errors.Is(s.caller.Err(), context.DeadlineExceeded) {
		return // working has the same deadline, and should end with that error
	}
	s.endWaiting()
	s.mu.Lock()
	defer s.mu.Unlock()
	s.cancelBegin()
	if !s.ended {
		s.stopGrace = clock.AfterFunc(s.shard.Worker().StopGrace/2, s.endWorking)
	}
}

// cancelBegin requires the lock. No attempt follows a begin that it cancels.
func (s *supervisor) cancelBegin() {
	if s.beginning && s.endAttempt != nil {
		s.endAttempt()
	}
}

// windDown follows the end of working, and gives the work a last moment to end. A rollback that returns shows that the function is not
// blocked in the driver. Such a function is awaited, because its side effects would otherwise overlap with the successor's.
func (s *supervisor) windDown() {
	s.mu.Lock()
	s.cancelBegin()
	running, committing := s.running, s.committing
	s.mu.Unlock()
	interrupted := make(chan struct{})
	if running != nil {
		go func() {
			running.Interrupt()
			close(interrupted)
		}()
	}
	if s.endsSoon() {
		return
	}
	select {
	case <-interrupted:
		if s.mode.awaitFunction(s) {
			return
		}
	default:
	}
	err := fmt.Errorf("%w: the database has not responded in time; check it and the network: %w", errDatabaseWait, s.working.Err())
	if committing {
		err = sqlfence.CommitUnknown(err)
	}
	s.mu.Lock()
	s.overdue = err
	s.mu.Unlock()
	s.aborter.Abort()
	s.mode.abandon(err)
}

// endsSoon waits for a moment, of which two fit after Shard.CallLimit, and reports whether the call has returned.
func (s *supervisor) endsSoon() bool {
	waiting, stop := context.WithCancel(context.Background())
	defer stop()
	s.mu.Lock()
	ended := s.ended
	s.stopWait = stop
	s.mu.Unlock()
	return ended || clock.Sleep(waiting, s.shard.Worker().Timers, min(s.shard.Worker().StopGrace/12, time.Second)) != nil
}

// begin begins a transaction. Its context must outlast waiting, because database/sql rolls back as soon as that context ends. It can end
// only if a blocked driver could not be stopped otherwise, or if the application's own function may wait for its pool.
func (s *supervisor) begin(owner *sqlfence.Owner, begin beginFunc, conn *sql.Conn) (transaction, error) {
	var ctx context.Context = &s.uncancelable
	s.mu.Lock()
	s.beginning = true
	if s.mode.cancelsBegin() || conn == nil {
		ctx, s.endAttempt = context.WithCancel(ctx)
	}
	s.mu.Unlock()
	defer func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.beginning = false
	}()
	if err := s.waiting.Err(); err != nil { // cancelBegin may have run already
		return transaction{}, err
	}
	t, err := begin(owner.Beginning(ctx), conn)
	if err != nil {
		return t, cmp.Or(s.waiting.Err(), fmt.Errorf("begin: %w", err))
	}
	return t, nil
}

// endTransaction ends the context of begin. The application's begin may have failed with a transaction open, whose connection the next
// attempt needs.
func (s *supervisor) endTransaction() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.endAttempt != nil {
		s.endAttempt()
	}
}

// enter records the next step, unless it is too late for that. The lock ensures that windDown sees every step that has begun.
func (s *supervisor) enter(ctx context.Context, record func()) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if err := cmp.Or(s.shard.Check(), s.working.Err(), ctx.Err()); err != nil {
		return err
	}
	record()
	return nil
}

func (s *supervisor) callFunction(t transaction) error {
	s.function.Add(1)
	defer s.function.Done()
	if err := s.enter(s.caller, func() { s.running, s.called = t.Tx, clock.Wall() }); err != nil {
		return err
	}
	defer func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.running = nil
		if s.retried == nil {
			s.since = clock.Wall()
		}
	}()
	err := t.fn(s.working)
	if ended := s.working.Err(); ended != nil && !errors.Is(err, ended) {
		return errors.Join(ended, err)
	}
	return err
}

// beginCommit returns an error if it is too late for a commit.
func (s *supervisor) beginCommit() error {
	return s.enter(s.working, func() { s.committing = true })
}

func (s *supervisor) retrying(err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.retried, s.committing = err, false
	s.endLongWrite()
}
