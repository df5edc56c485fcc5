package shardsql

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"runtime/debug"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/weir-project/weir/fence/clock"
	"github.com/weir-project/weir/shards"
	"github.com/weir-project/weir/shards/internal/streak"
	"github.com/weir-project/weir/shards/internal/worker"
)

const (
	maxLoopPause = 30 * time.Second
	// A loop has recovered once it has run for twice as long as it took to fail, within these limits. A commit would not show that, because
	// a poll can commit an empty batch before each failure.
	minRecovery, maxRecovery = 10 * time.Second, 2 * time.Minute
)

var errLoopEnded = errors.New("a loop has ended without an error before its context was canceled")

// Together runs several loops of one shard at the same time, such as a [Poll] and an [Every]. It returns nil once ctx is canceled and all
// have returned.
//
// A loop that returns an error is called again after a growing pause, while the others continue. If it keeps failing, the shard is
// reported as stalled with SHARD_TX_FAILING. Together instead stops all loops, and returns the error, if only a new start of the shard can
// help: all loops keep failing, one panics or returns nil, or the error is [ErrCommitUnknown], [shards.Fatal] or the loss of the shard.
//
// Reports call a loop by the name from [Named], or else by that of its schedule or cursor, or else by its position, from 1.
func Together(ctx context.Context, s *shards.Shard, loops ...func(context.Context) error) error {
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	var working atomic.Int64
	working.Store(int64(len(loops)))
	var running sync.WaitGroup
	errs := make([]error, len(loops))
	for i, fn := range loops {
		l := &loop{shard: (*worker.Shard)(s), number: i + 1, fn: fn, working: &working}
		errs[i] = errLoopEnded // in case of runtime.Goexit
		running.Go(func() {
			defer stop()
			defer func() {
				if value := recover(); value != nil {
					errs[i] = fmt.Errorf("loop %s has panicked: %v", l, value)
					l.shard.Log().Error("a loop panicked", "shard", s.Name(), "panic", value, "stack", string(debug.Stack()))
				}
			}()
			errs[i] = l.run(ctx)
		})
	}
	running.Wait()
	return errors.Join(errs...)
}

// Named gives a loop of [Together] the name by which health and logs call it.
func Named(name string, fn func(context.Context) error) func(context.Context) error {
	return func(ctx context.Context) error {
		if l, ok := ctx.Value(loopKey{}).(*loop); ok {
			l.given.Store(&name)
		}
		return fn(ctx)
	}
}

// suggestLoopName names the loop that ctx belongs to, if there is one, and unless the application has named it.
func suggestLoopName(ctx context.Context, name string) {
	if l, ok := ctx.Value(loopKey{}).(*loop); ok {
		l.suggested.Store(&name)
	}
}

type loopKey struct{}

// loop restarts one function of Together.
type loop struct {
	shard   *worker.Shard
	number  int
	fn      func(context.Context) error
	working *atomic.Int64 // the shard's loops that are not reported

	given, suggested atomic.Pointer[string]

	// These belong to the timer of the recovery while fn runs.
	failures streak.Streak
	reported bool
}

func (l *loop) String() string {
	if name := cmp.Or(l.given.Load(), l.suggested.Load()); name != nil {
		return strconv.Quote(*name)
	}
	return strconv.Itoa(l.number)
}

func (l *loop) run(ctx context.Context) error {
	pause, recovery := backoff{shard: l.shard, limit: maxLoopPause}, minRecovery
	defer l.forgetFailures()
	for {
		began := l.shard.Worker().Node.Elapsed()
		err := l.call(ctx, recovery)
		_, fatal := errors.AsType[*worker.FatalError](err)
		switch {
		case fatal || errors.Is(err, ErrCommitUnknown) || errors.Is(err, shards.ErrNotOwner) || errors.Is(err, shards.ErrNoLease):
			return err
		case ctx.Err() != nil:
			return nil
		case err == nil:
			return errLoopEnded
		}
		if l.failures.Count == 0 {
			pause.reset()
		}
		if othersWork := l.fail(err); !othersWork {
			return err
		}
		recovery = min(max(2*(l.failures.Last-began), minRecovery), maxRecovery)
		if pause.wait(ctx) != nil {
			return nil // the loop is being stopped
		}
	}
}

// call calls the function, and forgets the earlier failures if it runs for long enough.
func (l *loop) call(ctx context.Context, recovery time.Duration) error {
	recovered := make(chan struct{})
	stop := clock.AfterFunc(recovery, func() {
		l.forgetFailures()
		close(recovered)
	})
	defer func() {
		if !stop() {
			<-recovered
		}
	}()
	return l.fn(context.WithValue(ctx, loopKey{}, l))
}

func (l *loop) fail(err error) (othersWork bool) {
	now := l.shard.Worker().Node.Elapsed()
	l.failures.Add(1, now, now)
	l.shard.Log().Warn("a loop has failed", "shard", l.shard.Work().Shard, "loop", l.String(), "error", err)
	if !l.failures.Reaches(2, failingAfter) {
		return true
	}
	detail := fmt.Sprintf("loop %s has failed %d times in a row, most recently with this error: %v", l, l.failures.Count, err)
	l.shard.SetStall(l, "SHARD_TX_FAILING", detail, l.failures.Since)
	if !l.reported {
		l.reported = true
		return l.working.Add(-1) > 0
	}
	return true
}

func (l *loop) forgetFailures() {
	l.failures = streak.Streak{}
	if l.reported {
		l.reported = false
		l.working.Add(1)
		l.shard.ClearStall(l)
	}
}
