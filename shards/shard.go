package shards

import (
	"context"
	"fmt"
	"time"

	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/shards/internal/worker"
)

// Handler works on one shard until ctx is canceled by a move, a drain, a pause, the worker's shutdown or a lapsed lease. It must then
// stop everything that it has started, and return within Config.StopGrace. An error after the cancellation is not a failure.
//
// If it returns earlier, even with nil, panics, or misses Config.ProgressDeadline, the shard has failed. The shard is started again,
// unless the error is [Fatal]. Other shards are not affected.
type Handler func(ctx context.Context, s *Shard) error

// Shard is the ownership of one shard, for one call of a [Handler]. Its methods are safe for concurrent use.
type Shard worker.Shard

// Assignment names a shard and its keys, without the token that a write needs; see Config.WarmUp and [Lag].
type Assignment struct {
	// Name and Count are as for a [Shard].
	Name  string
	Count int

	predecessors fsm.Predecessors
}

func assignmentOf(work *fsm.Work) Assignment {
	return Assignment{Name: work.Shard, Count: int(work.ShardCount), predecessors: work.Predecessors}
}

// Keys is as for a [Shard].
func (a Assignment) Keys() Keys { return keysOf(a.Name, a.Count) }

// Predecessors is as for a [Shard].
func (a Assignment) Predecessors() []Keys { return predecessorsOf(a.Keys(), a.predecessors) }

// ErrNotOwner matches, with [errors.Is], every error of [Shard.Check]. It also matches the [context.Cause] of a handler that was
// canceled because it had already lost its shard.
var ErrNotOwner = worker.ErrNotOwner

// ErrNoProgress is the [context.Cause] of a handler that was canceled because it has missed Config.ProgressDeadline.
var ErrNoProgress = worker.ErrNoProgress

// These are the [context.Cause] of a handler that the cluster has told to stop. It owns the shard until it returns. A handler sees only
// its first cause, and a shard that is removed while it has no owner calls no handler, so do not rely on seeing a removal.
var (
	// ErrMoved means that the work continues with another owner, after a move, a split or a merge.
	ErrMoved = worker.ErrMoved
	// ErrPaused means that the group is paused.
	ErrPaused = worker.ErrPaused
	// ErrParked means that the shard is parked.
	ErrParked = worker.ErrParked
	// ErrShardRemoved means that the named shard has been dropped.
	ErrShardRemoved = worker.ErrShardRemoved
	// ErrGroupRemoved means that the whole group is being removed.
	ErrGroupRemoved = worker.ErrGroupRemoved
)

func (s *Shard) state() *worker.Shard { return (*worker.Shard)(s) }

// Group returns the name of the shard's group.
func (s *Shard) Group() string { return s.state().Work().Group }

// Name returns the shard's name. In a group with a count, that is its number in decimal, from "0".
func (s *Shard) Name() string { return s.state().Work().Shard }

// Count returns the shard's count, or 0 for a named shard. It is the group's number of shards, except that a resizable group can have
// shards of several counts at once.
func (s *Shard) Count() int { return int(s.state().Work().ShardCount) }

// Keys returns the keys that the shard owns. They never change: a split or a merge ends the shard, and starts others.
func (s *Shard) Keys() Keys { return keysOf(s.Name(), s.Count()) }

// Predecessors returns the shards that had these keys before the split or merge that created this one, and otherwise nothing. They have
// all stopped, but need not ever have run.
func (s *Shard) Predecessors() []Keys { return predecessorsOf(s.Keys(), s.state().Work().Predecessors) }

// Token returns the fencing token, which is higher than that of every earlier owner of its keys. It fits a signed 64-bit integer,
// but not a float64, so use [FormatToken] for Lua and JSON.
func (s *Shard) Token() uint64 { return uint64(s.state().Epoch()) }

// FormatToken returns the token of a [Shard] or a [Barrier] as 20 decimal digits, so that comparing the text compares the tokens. Use it
// wherever numbers are doubles, as in Lua and JavaScript: those round neighbouring tokens to the same number.
func FormatToken(token uint64) string { return fmt.Sprintf("%020d", token) }

// Check returns nil if the worker owns the shard now. Call it immediately before each side effect. It reads the local clock, and
// sends no message.
//
// During a planned stop, Check succeeds until the handler returns, so that the handler can finish its work. Once Check has failed,
// the handler's context is canceled, and Check never succeeds again. With Config.Failsafe, [ErrNoLease] is the exception.
func (s *Shard) Check() error { return s.state().CheckExclusive() }

// Warmed returns the result of Config.WarmUp, or nil if there is no such function.
func (s *Shard) Warmed() any { return s.state().Warmed() }

// Ready says that the handler can serve requests now; see Config.ReportsReady. Further calls have no effect.
func (s *Shard) Ready() { s.state().ReportReady() }

// Remaining returns for how long [Shard.Check] will succeed if the lease is not renewed, or 0 if the ownership has ended.
func (s *Shard) Remaining() time.Duration { return s.state().Remaining() }

// AddLoad counts work that was done for the shard, so that the cluster can spread busy shards over the workers. Use one fine unit
// throughout a group, such as rows or milliseconds. Amounts below 1 are ignored.
func (s *Shard) AddLoad(n int) {
	if n > 0 {
		s.state().AddLoad(uint64(n))
	}
}

// Progress tells the worker that the handler is not stuck; see Config.ProgressDeadline. Call it after each step that has succeeded,
// including one that has found no work. [Shard.AddLoad] and each commit of package shardsql count as progress too.
func (s *Shard) Progress() { s.state().ReportProgress() }

// Fatal marks an error that neither a retry nor another worker can fix. If a handler returns it, the shard is parked until
// `weir group resume GROUP SHARD`. Fatal(nil) is nil.
func Fatal(err error) error {
	if err == nil {
		return nil
	}
	return &worker.FatalError{Err: err}
}
