package shardsql

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"runtime"
	"runtime/debug"
	"sync"
	"time"

	"github.com/weir-project/weir/fence/clock"
	"github.com/weir-project/weir/shards/internal/sqlfence"
	"github.com/weir-project/weir/shards/internal/worker"
)

const (
	// failingAfter is how long a shard's transactions may fail before the group's health says so.
	failingAfter = 2 * time.Second
	// stallAfter is the same for a call that waits for the database.
	stallAfter = 3 * time.Second
	// slowFunction is the same for the application's function, which may be waiting for a database that has stopped responding.
	slowFunction = 30 * time.Second
)

var (
	errDatabaseWait = errors.New("SHARD_DATABASE_WAIT")
	errNoTimeLeft   = errors.New("SHARD_STOPPING: the shard has no time left for a transaction; leave the work to its next owner")
)

// supervisor watches a call's work from the caller's goroutine. It reports long waits, and returns in time even if the driver blocks,
// as drivers can in a commit or rollback, which take no context. Abandoning the work is safe: it can no longer call the function or
// begin a commit, and the next claim shuts out a commit that is under way.
//
//nolint:containedctx // it lives for one call, and these contexts are what it manages
type supervisor struct {
	shard *worker.Shard
	limit context.Context // the shard's, for a call that has begun when this one has
	// The contexts end in this order. waiting ends with the caller's, and covers everything before the function. lasting is the
	// function's, and no commit begins after it. cleanup covers a transaction from its begin to its end, and ends when the call returns.
	// None derives from another, and run ends them, because each link between contexts would cost every call several allocations.
	waiting, lasting, cleanup          context.Context
	endWaiting, endLasting, endCleanup context.CancelFunc

	done     chan func() error // see perform
	function sync.WaitGroup    // the application's, while it runs

	mu         sync.Mutex
	since      time.Time // when the current wait began
	retried    error     // the error of the previous attempt
	beginning  bool
	running    sqlfence.Tx // the transaction whose function is running
	committing bool
}

func newSupervisor(ctx context.Context, shard *worker.Shard) *supervisor {
	s := &supervisor{shard: shard, limit: shard.Lasting(), since: clock.Wall(), done: make(chan func() error, 1)}
	values := context.WithoutCancel(ctx)
	s.waiting, s.endWaiting = context.WithCancel(ctx)
	s.lasting, s.endLasting = withDeadlineOf(values, ctx)
	s.cleanup, s.endCleanup = context.WithCancel(values)
	return s
}

func withDeadlineOf(parent, other context.Context) (context.Context, context.CancelFunc) {
	if deadline, ok := other.Deadline(); ok {
		return context.WithDeadline(parent, deadline)
	}
	return context.WithCancel(parent)
}

func (s *supervisor) run(on *runners, work func() error) error {
	defer s.endCleanup()
	defer s.endLasting()
	defer s.endWaiting()
	// Under overload, many calls queue behind a lock of the application. Winding down each in turn would outlast the stop grace.
	if err := s.limit.Err(); err != nil {
		return fmt.Errorf("%w: %w", errNoTimeLeft, err)
	}
	ticker := s.shard.Worker().Timers.NewTicker(time.Second)
	defer ticker.Stop()
	on.start(func() { s.perform(work) })
	if result := s.await(s.waiting, ticker, nil); result != nil {
		return result()
	}
	s.stopWaiting()
	grace := s.shard.Worker().Timers.NewTimer(s.shard.Worker().StopGrace / 2)
	defer grace.Stop()
	if result := s.await(s.lasting, ticker, grace.C()); result != nil {
		return result()
	}
	s.endLasting()
	return s.windDown()
}

// await returns the work's result, or nil if ctx, the shard or the timeout ends first.
func (s *supervisor) await(ctx context.Context, reports clock.Ticker, timeout <-chan time.Time) func() error {
	for {
		select {
		case result := <-s.done:
			return result
		case <-reports.C():
			s.report()
		case <-ctx.Done():
			return nil
		case <-s.limit.Done(): // the caller's context need not derive from the handler's
			return nil
		case <-timeout:
			return nil
		}
	}
}

// panicError carries a panic to the caller's goroutine. It counts as a failure before it continues there, since the handler may recover.
type panicError struct{ value any }

func (p *panicError) Error() string { return fmt.Sprint("panic: ", p.value) }

// perform runs work, and sends a function that returns its result, or calls runtime.Goexit if work has.
func (s *supervisor) perform(work func() error) {
	result := func() error {
		runtime.Goexit()
		return nil
	}
	defer func() {
		if value := recover(); value != nil {
			s.shard.Log().Error("a transaction's function panicked", "shard", s.shard.Work().Shard, "panic", value, "stack", string(debug.Stack()))
			result = func() error { return &panicError{value} }
		}
		s.done <- result
	}()
	err := work()
	result = func() error { return err }
}

// stopWaiting also cancels a begin that is under way. No attempt follows that one, so cleanup is not needed any longer.
func (s *supervisor) stopWaiting() {
	s.endWaiting()
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.beginning {
		s.endCleanup()
	}
}

// begin takes a context that ends with cleanup. waiting would not do, because database/sql keeps the context of a begin, and rolls back
// as soon as that ends.
func (s *supervisor) begin(ctx context.Context, begin beginFunc, conn *sql.Conn) (transaction, error) {
	s.setBeginning(true)
	defer s.setBeginning(false)
	if err := s.waiting.Err(); err != nil { // stopWaiting may have run already
		return transaction{}, err
	}
	t, err := begin(ctx, conn)
	if err != nil {
		return t, cmp.Or(s.waiting.Err(), fmt.Errorf("begin: %w", err))
	}
	return t, nil
}

func (s *supervisor) setBeginning(beginning bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.beginning = beginning
}

// windDown gives the work a last moment to end. It does not abandon a function that hangs in the application's own code, whose side
// effects would then overlap with the successor's. A rollback that returns shows that the function is not blocked in the driver.
func (s *supervisor) windDown() error {
	s.mu.Lock()
	running, committing := s.running, s.committing
	s.mu.Unlock()
	interrupted := make(chan struct{})
	if running != nil {
		go func() {
			running.Interrupt()
			close(interrupted)
		}()
	}
	if result := s.awaitBriefly(); result != nil {
		return result()
	}
	select {
	case <-interrupted:
		s.function.Wait()
		if result := s.awaitBriefly(); result != nil {
			return result()
		}
	default:
	}
	err := fmt.Errorf("%w: the database has not responded in time; check it and the network: %w", errDatabaseWait, s.lasting.Err())
	if committing {
		return sqlfence.CommitUnknown(err)
	}
	return err
}

func (s *supervisor) awaitBriefly() func() error {
	timer := s.shard.Worker().Timers.NewTimer(min(s.shard.Worker().StopGrace/12, time.Second)) // twice this fits after Shard.Lasting
	defer timer.Stop()
	select {
	case result := <-s.done:
		return result
	case <-timer.C():
		return nil
	}
}

// enter records the next step, unless it is too late for that. The lock ensures that windDown sees every step that has begun.
func (s *supervisor) enter(ctx context.Context, record func()) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if err := cmp.Or(s.shard.Check(), ctx.Err(), s.lasting.Err()); err != nil {
		return err
	}
	record()
	return nil
}

func (s *supervisor) callFunction(t transaction) error {
	s.function.Add(1)
	defer s.function.Done()
	if err := s.enter(s.waiting, func() { s.running = t.Tx }); err != nil {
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
	err := t.fn(s.lasting)
	if ended := s.lasting.Err(); ended != nil && !errors.Is(err, ended) {
		return errors.Join(ended, err)
	}
	return err
}

func (s *supervisor) commit(commit func(context.Context) error) error {
	if err := s.enter(s.lasting, func() { s.committing = true }); err != nil {
		return err
	}
	return commit(s.cleanup)
}

func (s *supervisor) retrying(err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.retried, s.committing = err, false
}

// report lets a function run until its deadline if it has one, because the application has then said how long it may take.
func (s *supervisor) report() {
	s.mu.Lock()
	since, retried, running, committing := s.since, s.retried, s.running != nil, s.committing
	s.mu.Unlock()
	detail := "it waits for a connection or for the shard's fence row; check the database, the size of the pool, and whether idle " +
		"transactions of a paused worker fill a pooler"
	waited := clock.Wall().Sub(since)
	_, bounded := s.lasting.Deadline()
	switch {
	case retried != nil && waited >= failingAfter:
		detail = "its transaction is being retried after this error: " + retried.Error()
	case waited < stallAfter, running && (bounded || waited < slowFunction):
		s.shard.ClearStall(s)
		return
	case running:
		detail = fmt.Sprintf("its transaction has run for over %v; check the database for locks, or give the call a deadline if that is normal", slowFunction)
	case committing:
		detail = "the database has not responded to its commit; check the database and its synchronous standbys"
	}
	s.shard.SetStall(s, errDatabaseWait.Error(), detail, elapsedAt(s.shard, since))
}
