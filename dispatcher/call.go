package dispatcher

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/weir-project/weir/fence"
	"github.com/weir-project/weir/fence/clock"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/node/noderuntime"
)

// Every change to a sink goes through sinkConn.call. The difficulty is that a call can be delayed for any length of time, in this
// process, in the network or in the database, and must not take effect once a later owner or a later call has written the span.
//
//  1. A claim stores a token (epoch, claim number) over the span at the sink, and returns the position up to which the sink has
//     the span's rows. From then on, a fenced sink rejects calls with a lower token.
//  2. Writes are made under that token. Before each side effect the sink calls allow, which checks the lease. For a sink that
//     checks no tokens, allow also requires enough of the lease to be left for the slowest write.
//  3. A claim is valid for one opening of the gate, which is a period in which the lease holds without a break. After a lapse
//     or a sink error the worker does not know whether its last write took effect, or still will. It therefore claims again
//     with the next claim number. That fences its own delayed write, and tells it which of its pending transactions the sink
//     has.
//
// The context of a call is cancelled when the gate closes, but only so that the call returns sooner. Safety does not depend on
// it.

// result is the action to take after a sink call.
type result uint8

const (
	resultDone   result = iota + 1
	resultPaused        // the gate is closed: wait for it, then claim again
	resultMargin        // too little of the lease remains for an unfenced sink: retry soon
	resultRetry         // transient error: back off, then claim again
	resultEnd           // the placement ends with the error
	resultHalted        // stopped or dropped
)

// errWorkerStopped is the result of allow after its call has returned, or after the worker has disabled its writes.
var errWorkerStopped = errors.New("the dispatcher has stopped")

// attempt is the state of one sink call, shared with its allow callback.
type attempt struct {
	gate  *fence.Gate
	clock clock.Clock
	sink  *sinkConn

	mu       sync.Mutex
	returned bool // the call has returned, so allow fails from now on
	call     SinkCall
	denied   error // the last error that allow returned
}

// allow is called by the sink immediately before each side effect. The lease check comes last, to keep it as close to the
// effect as possible.
func (a *attempt) allow() error {
	a.sink.activity.proceed(a.sink.node.elapsed())
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.returned || a.sink.writesDisabled.Load() {
		a.denied = errWorkerStopped
		return errWorkerStopped
	}
	at := a.clock.Now()
	if err := a.gate.AllowIn(a.call.Opening, a.sink.margin); err != nil {
		a.denied = err
		return err
	}
	a.call.Allowed = at
	return nil
}

// setResume records the position that a claim returned.
func (a *attempt) setResume(at fsm.Position) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.call.Resume = at
}

// close ends the attempt and determines its outcome.
func (a *attempt) close(err error) (call SinkCall, denied error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.returned = true
	a.call.Returned = a.clock.Now()
	a.call.Err = err
	var fenced *FencedError
	switch allowed := a.call.Allowed != (clock.Reading{}); {
	case err == nil:
		a.call.Outcome = CallAccepted
	case errors.As(err, &fenced):
		a.call.Outcome = CallFenced
	case allowed:
		a.call.Outcome = CallUnknown
	case a.denied != nil:
		a.call.Outcome = CallRefused
	default:
		a.call.Outcome = CallFailed
	}
	return a.call, a.denied
}

type callResult struct {
	result  result
	outcome CallOutcome
	err     error
}

// call makes one sink call, records it in the ledger, and classifies its result. It does not reach the sink while the gate is
// closed, or if the call is a write and the gate has reopened since the last claim.
func (k *sinkConn) call(hard context.Context, c SinkCall, do func(ctx context.Context, a *attempt) error) callResult {
	n := k.node
	ctx, opening, release, err := k.inc.Gate.Bind(hard)
	if err != nil {
		return callResult{resultPaused, CallRefused, err}
	}
	defer release()
	if c.Kind != CallClaim && opening != k.opening {
		return callResult{resultPaused, CallRefused, fence.ErrReopened}
	}
	c.Node, c.Incarnation, c.Dispatcher = n.cfg.Node, k.inc.ID, k.pair.Dispatcher
	c.Sink, c.Table, c.Span = k.work.Sink, k.table().table, k.work.Span
	c.Token, c.Opening, c.Begun = Token{k.pair.Epoch, k.claimed}, opening, n.cfg.Clock.Now()
	if n.cfg.Ledger != nil {
		n.cfg.Ledger.Attempt(c)
	}
	a := &attempt{gate: k.inc.Gate, clock: n.cfg.Clock, sink: k, call: c}
	unguard := k.guardCall(ctx)
	err = do(ctx, a)
	unguard()
	c, denied := a.close(err)
	if c.Kind == CallClaim && err == nil {
		k.opening = opening
	}
	if n.cfg.Ledger != nil {
		n.cfg.Ledger.Outcome(c)
	}
	k.countCall(c)
	return callResult{k.classify(hard, ctx, err, denied), c.Outcome, err}
}

// guardCall aborts the process if a call is still running Limits.CloseBound after the lease lapsed.
func (k *sinkConn) guardCall(ctx context.Context) (unguard func()) {
	n := k.node
	returned, watched := make(chan struct{}), make(chan struct{})
	cancel := context.AfterFunc(ctx, func() {
		defer close(watched)
		if !errors.Is(context.Cause(ctx), fence.ErrLapsed) {
			return // fencing and ordered stops have their own deadlines
		}
		timer := n.cfg.Timers.NewTimer(n.cfg.Limits.CloseBound)
		defer timer.Stop()
		select {
		case <-returned:
		case <-timer.C():
			n.runtime.Abort(k.overdueMessage("the closing of the gate"))
			<-returned
		}
	})
	return func() {
		close(returned)
		if !cancel() {
			<-watched
		}
	}
}

// countCall updates the counters, and records whether the call may still take effect after it has returned.
func (k *sinkConn) countCall(c SinkCall) {
	k.node.count(func(s *Counters) { s.add(c) })
	k.recordSlack(&c)
	if fenced, ok := errors.AsType[*FencedError](c.Err); ok {
		k.node.runtime.ObserveGeneration(fenced.Found.Epoch.Generation())
	}
	if c.Outcome == CallUnknown && k.margin > 0 {
		k.inDoubtSince = &c.Returned
	}
}

// classify maps the errors of a call to the next action. bound is the context that the call had, and denied the last error of
// its allow function. Both are consulted because a sink may wrap or replace the error that made it give up.
func (k *sinkConn) classify(hard, bound context.Context, err, denied error) result {
	var (
		stop    *StopError
		fenced  *FencedError
		claimed *ClaimedByOtherError
	)
	switch {
	case err == nil:
		return resultDone
	case errors.As(err, &fenced), errors.As(err, &claimed), errors.As(err, &stop):
		return resultEnd
	case hard.Err() != nil, k.writesDisabled.Load():
		return resultHalted
	case errors.Is(denied, fence.ErrMargin):
		return resultMargin
	case denied != nil, bound.Err() != nil:
		return resultPaused
	default:
		return resultRetry
	}
}

func (c *Counters) add(call SinkCall) {
	switch call.Kind {
	case CallClaim:
		c.Claims++
	case CallWrite:
		c.Writes++
	case CallBarrier:
		c.Events++
	}
	switch call.Outcome {
	case CallAccepted:
		c.Rows += uint64(call.Rows)
	case CallRefused:
		c.Refused++
	case CallFenced:
		c.Fenced++
	case CallUnknown:
		c.Unknown++
	case CallFailed:
		c.Failed++
	}
}

// handleFailure reacts to a failed call: it waits for the gate, a renewal or a backoff, and notes whether a new claim is
// needed. It returns nil if the caller should retry.
func (k *sinkConn) handleFailure(soft context.Context, kind CallKind, c callResult) *exitStatus {
	switch c.result {
	case resultPaused:
		k.opening = 0
		if _, err := k.inc.Gate.WaitOpen(soft); err != nil {
			return stopped()
		}
		return nil
	case resultMargin:
		return k.awaitRenewal(soft)
	case resultRetry:
		k.opening = 0
		return k.backOff(soft, kind, c.err)
	case resultEnd:
		return exitStatusOf(c.err, ReasonSink)
	case resultDone:
		return nil
	case resultHalted:
		return stopped()
	default:
		return stopped()
	}
}

// hasClaim reports whether the latest claim has succeeded, and the gate has been open ever since.
func (k *sinkConn) hasClaim() bool { return k.opening != 0 && k.opening == k.inc.Gate.State().Opening }

// nextToken gives up the latest claim, and returns the token for a new one.
func (k *sinkConn) nextToken() Token {
	k.claimed++
	k.opening = 0
	k.updateStatus(func(s *WorkerStatus) { s.Claim = k.claimed })
	return Token{k.pair.Epoch, k.claimed}
}

// backOff sleeps before a retry, or fails the placement if Limits.Retries is exceeded.
func (k *sinkConn) backOff(soft context.Context, kind CallKind, err error) *exitStatus {
	limits := &k.node.cfg.Limits
	reason, parts := explain(err, ReasonSink)
	k.activity.fail(k.node.elapsed(), reason, parts.Fit())
	k.updateStatus(func(s *WorkerStatus) { s.LastError = noderuntime.TruncateDetail(err.Error()) })
	switch {
	case k.failures < limits.Retries:
		k.failures++
		k.log.Warn("sink call failed; retrying", "call", kind.String(), "failures", k.failures, "error", err)
	case !errors.Is(err, ErrSinkLocked):
		return failed(reason, parts)
	}
	key := k.pair.Epoch.String()
	if clock.Sleep(soft, k.node.cfg.Timers, noderuntime.Backoff(key, k.failures, limits.BackoffMin, limits.BackoffMax)) != nil {
		return stopped()
	}
	return nil
}

// awaitRenewal sleeps briefly when too little of the lease remains for a write to an unfenced sink.
func (k *sinkConn) awaitRenewal(soft context.Context) *exitStatus {
	if clock.Sleep(soft, k.node.cfg.Timers, max(k.inc.Timing.Heartbeat/4, time.Millisecond)) != nil {
		return stopped()
	}
	return nil
}
