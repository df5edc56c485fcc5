package worker

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/node/failsafe"
	"github.com/weir-project/weir/internal/node/noderuntime"
)

// Shard is the ownership of one shard under one token. Its methods are safe for concurrent use.
type Shard struct {
	worker    *Worker
	inc       *noderuntime.Incarnation
	placement *noderuntime.Placement

	// These are set before the handler is called.
	owned    context.Context //nolint:containedctx // it marks a point in the shard's life, and belongs to no call
	endOwned context.CancelFunc
	handler  context.Context //nolint:containedctx // the handler's own, for calls that must not end with their caller's
	opening  uint64
	cancel   context.CancelCauseFunc
	warmed   any
	notes    notes
	permit   *failsafe.Permit // nil if the ownership ends with the lease

	ready       atomic.Bool
	lost        atomic.Pointer[LostError]
	load        atomic.Uint64
	loadChanged atomic.Bool // the runtime has been told of load that it has not read yet
	longWrites  atomic.Int32
	progress    progress
	claims      sync.Map
	claimed     atomic.Bool // see NoteClaim
	serverRuns  serverRuns
	grace       grace
	stalls      stalls
	lag         shardLag
	cursors     newCursors
	arrival     arrival
	reached     atomic.Int64 // see Advance
	advancing   advancing
}

// Work names the shard and its group.
func (s *Shard) Work() *fsm.Work { return &s.placement.Work }

// Epoch returns the fencing token.
func (s *Shard) Epoch() fsm.Epoch { return s.placement.Pair.Epoch }

// Worker returns the shard's owner.
func (s *Shard) Worker() *Worker { return s.worker }

// Incarnation returns the incarnation whose lease covers the shard.
func (s *Shard) Incarnation() *noderuntime.Incarnation { return s.inc }

// Log returns the placement's logger.
func (s *Shard) Log() hclog.Logger { return s.placement.Log }

// Owned ends when the ownership is lost, or the handler has returned.
func (s *Shard) Owned() context.Context { return s.owned }

// Stopping ends with the handler's context.
func (s *Shard) Stopping() context.Context { return s.handler }

// Warmed returns the result of the warm-up, or nil.
func (s *Shard) Warmed() any { return s.warmed }

// Ready reports the shard as running, and restarts the progress deadline. Only the first call has an effect. It does not end a stall
// that an earlier handler has left, because a handler that never works can still become ready.
func (s *Shard) Ready() {
	if s.lost.Load() == nil && !s.ready.Swap(true) {
		s.progress.last.Store(int64(s.worker.Node.Elapsed()))
		s.placement.Running()
	}
}

// ReportReady is Ready for the handler's own report, which shows the scheduler that the worker works.
func (s *Shard) ReportReady() {
	s.Ready()
	s.placement.Works()
}

// Claims holds package shardsql's state for each database, so that the state lasts exactly as long as the shard.
func (s *Shard) Claims() *sync.Map { return &s.claims }

// NoteClaim records that a store has the shard's token, so that no earlier owner can change what is read there from now on.
func (s *Shard) NoteClaim() { s.claimed.Store(true) }

// HasClaimed reports whether NoteClaim has been called.
func (s *Shard) HasClaimed() bool { return s.claimed.Load() }

// RefusalKey is a key of a context. Its value is the error with which package shardsql refuses to write with that context.
type RefusalKey struct{}

// Check returns a *LostError unless a fenced write may start now. A gate can admit writes again after it has refused one, so the first
// refusal is remembered.
func (s *Shard) Check() error {
	if lost := s.lost.Load(); lost != nil {
		return lost
	}
	if s.permit != nil {
		return s.checkPermit()
	}
	if s.inc.Gate.AllowIn(s.opening, s.worker.MaxWrite) != nil {
		return s.loseLease()
	}
	return nil
}

// Remaining returns for how long CheckExclusive succeeds if the lease is not renewed.
func (s *Shard) Remaining() time.Duration {
	remaining := s.inc.Gate.State().Remaining - s.worker.MaxWrite
	if s.Check() != nil { // after the reading, which might otherwise belong to a later opening of the gate
		return 0
	}
	return max(remaining, 0)
}

// Lose ends the ownership and cancels the handler. It returns the *LostError of the first call.
func (s *Shard) Lose(reason, detail string) error {
	return s.LoseBy(&LostError{Reason: reason, Detail: detail})
}

// LoseBy is Lose with all fields of the cause.
func (s *Shard) LoseBy(cause *LostError) error {
	if s.lost.CompareAndSwap(nil, cause) && s.permit != nil && cause.Reason != reasonReturned {
		s.noteRefuted()
	}
	lost := s.lost.Load()
	s.cancel(lost)
	s.endOwned()
	return lost
}

func (s *Shard) loseLease() error {
	return s.Lose(fsm.EndedByLapse, "the worker's lease was not renewed in time, so it no longer owns the shard")
}

// AddLoad counts work, which is also progress. It takes the incarnation's lock at most once per heartbeat.
func (s *Shard) AddLoad(n uint64) {
	s.NoteProgress()
	s.load.Add(n)
	if !s.loadChanged.Swap(true) {
		s.placement.MarkProgress()
	}
}

// CountLongWrites adds to the number of transactions that have been open for session.LongWriteAfter.
func (s *Shard) CountLongWrites(change int32) {
	s.longWrites.Add(change)
	s.placement.MarkProgress()
}
