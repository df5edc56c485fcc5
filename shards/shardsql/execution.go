package shardsql

import (
	"cmp"
	"fmt"
	"runtime"
	"runtime/debug"

	"github.com/weir-project/weir/shards/internal/worker"
)

// execution decides on which goroutine the work of a call runs, and so how its supervisor can end it.
type execution interface {
	// run returns the work's error, or that of an overdue call.
	run(s *supervisor, work func() error) error
	// cancelsBegin reports whether only a context can stop a begin that is blocked.
	cancelsBegin() bool
	// awaitFunction follows the rollback of an overdue transaction. It reports whether the call will return without further help.
	awaitFunction(s *supervisor) bool
	// abandon lets run return, although the work has not.
	abandon(overdue error)
}

// inline runs the work on the caller's goroutine. It needs a connection that the supervisor can close, as on PostgreSQL.
type inline struct{}

func (inline) run(s *supervisor, work func() error) error {
	err := recovering(s.shard, work)
	if _, panicked := err.(*panicError); err == nil || panicked { //nolint:errorlint // recovering returns it unwrapped
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	return cmp.Or(s.overdue, err)
}

func (inline) cancelsBegin() bool { return false }

// Native pgx cannot be interrupted, so the function may be waiting for the database after all.
func (inline) awaitFunction(s *supervisor) bool {
	s.aborter.Abort()
	return true
}

func (inline) abandon(error) {} // closing the connection has ended the work

// detached gives the work a goroutine of its own, for the drivers that offer no way to close a busy connection.
type detached struct {
	runners *runners
	results chan func() error // has room for that of the work and that of abandon
}

func newDetached(on *runners) *detached { return &detached{on, make(chan func() error, 2)} }

// run returns the first result. It calls runtime.Goexit if the work has.
func (d *detached) run(s *supervisor, work func() error) error {
	d.runners.start(func() {
		result := func() error {
			runtime.Goexit()
			return nil
		}
		defer func() { d.results <- result }()
		err := recovering(s.shard, work)
		result = func() error { return err }
	})
	return (<-d.results)()
}

func (*detached) cancelsBegin() bool { return true }

func (*detached) awaitFunction(s *supervisor) bool {
	s.function.Wait()
	return s.endsSoon()
}

func (d *detached) abandon(overdue error) { d.results <- func() error { return overdue } }

// panicError carries a panic to the caller. It counts as a failure before it continues there, since the handler may recover.
type panicError struct{ value any }

func (p *panicError) Error() string { return fmt.Sprint("panic: ", p.value) }

func recovering(shard *worker.Shard, work func() error) (err error) {
	defer func() {
		if value := recover(); value != nil {
			shard.Log().Error("a function of the handler panicked", "shard", shard.Work().Shard, "panic", value, "stack", string(debug.Stack()))
			err = &panicError{value}
		}
	}()
	return work()
}
