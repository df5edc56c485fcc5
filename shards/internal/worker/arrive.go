package worker

import (
	"context"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"runtime/debug"
	"slices"
	"sync/atomic"
	"time"

	"github.com/weir-project/weir/fence/clock"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/base/advice"
)

// The action of a barrier relies on every shard having stopped at the point that its value describes. An arrival cannot be taken back,
// because the action may begin as soon as it has been sent. The invariant is therefore that a shard which has arrived writes nothing
// until it has learned that the barrier has ended:
//
//   - Arriving closes the shard's write gate, after its open transactions have ended. That also stops the handler's other goroutines.
//   - A shard that stops waiting, as in a move, gives up its ownership at once, and so cannot flush anything.
//   - A shard that starts after the action has begun is held before its handler is called.
//
// A checkpoint has no such invariant; see checkpoint.go.

const (
	reasonActionFailed   = "BARRIER_ACTION_FAILED"
	reasonBarrierBlocked = "BARRIER_BLOCKED"
	// reasonLeftBarrier is never reported. The shard was being stopped anyway.
	reasonLeftBarrier = "SHARD_STOPPING"

	// blockedAfter is how long a shard may be unable to open a barrier before that is a stall.
	blockedAfter = 10 * time.Second
	// maxActionDelay limits the time between the attempts of an action.
	maxActionDelay = 5 * time.Second
)

// ErrBarrierCanceled is the result of a barrier that has ended without completing.
var ErrBarrierCanceled = errors.New("BARRIER_CANCELED: the barrier was canceled")

var errMixedArrivals = advice.Errorf("the handler reads Shard.Barriers, and also calls Poll or Consume, which arrive at barriers by themselves").
	Next("pass the option shardsql.NoArrival to those, so that only the handler decides when the shard arrives")

var errWriteInAction = advice.Errorf("BARRIER_ACTION_UNRECORDED: the action of a barrier can run more than once, and so could this transaction").
	Next("write with shardsql.Once; to read, use the option ReadOnly, or no fenced transaction")

var errArrivalInWrite = advice.Errorf("a shard cannot arrive inside one of its transactions, because it waits for them to end").
	Next("end the batch before the barrier, and call Arrive after the commit")

// Action is one attempt of a barrier's action.
type Action struct {
	Name     string
	Arrivals []fsm.Arrival
	// Checkpoint means that the shards work meanwhile.
	Checkpoint bool
	// Token, Sequence and Watermark are those of shards.Barrier.
	Token, Sequence, Watermark uint64
	// Owners tells which tokens the action must shut out of its databases.
	Owners fsm.Owners
	// Shard runs the action.
	Shard *Shard
	// Attempt tells this attempt from all others, also those of other workers.
	Attempt int64
	// Instance tells the barrier from others of its name.
	Instance int64
	// HasNamesake is set if the action was skipped, because one of those others has committed it.
	HasNamesake atomic.Bool
	// StoreRestarted is set with ErrStoreRestarted. The barrier is then canceled, whatever the action returns.
	StoreRestarted atomic.Bool
}

// instanceOf needs more than the barrier's number, which begins again in a new or restored group. Tokens never do.
func instanceOf(order *fsm.BarrierOrder) int64 {
	if token, ofInterval := fsm.IntervalToken(order.Name); ofInterval && order.Checkpoint {
		return int64(token)
	}
	var newest fsm.Epoch
	for i := range order.Arrivals {
		newest = max(newest, order.Arrivals[i].Epoch)
	}
	return int64((uint64(newest) + order.Key.At.TS*1_000_003) & math.MaxInt64)
}

type actionKey struct{}

// WithAction returns a context that belongs to an action.
func WithAction(ctx context.Context, action *Action) context.Context {
	return context.WithValue(ctx, actionKey{}, action)
}

// ActionOf returns the action that ctx belongs to, or nil.
func ActionOf(ctx context.Context) *Action {
	action, _ := ctx.Value(actionKey{}).(*Action)
	return action
}

// The parties that can decide when a shard arrives at a requested barrier.
const (
	arrivedByHandler = iota + 1
	arrivedByPolls
)

// arrival is a shard's part in barriers.
type arrival struct {
	barriers *barriers
	heldAt   *knownBarrier
	turn     chan struct{} // has a capacity of one, and is full during a call of Arrive
	asked    chan string   // see Shard.Barriers
	gate     writeGate
	by       atomic.Int32
	// handedOver is the latest checkpoint at which the shard has arrived.
	handedOver atomic.Pointer[knownBarrier]
	beside     besideActions

	// offered is the barrier whose name was last put into asked. received has the checkpoints whose names the handler has taken from
	// there, and at which it has yet to arrive. Only that tells a checkpoint from a marker of the same name. The incarnation's lock
	// guards both.
	offered  *knownBarrier
	received []string
}

// Barriers returns the channel that has the name of a requested barrier while that waits for the shard.
func (s *Shard) Barriers() <-chan string {
	a := &s.arrival
	if a.by.Load() == arrivedByHandler {
		return a.asked
	}
	s.inc.Lock()
	isFirst := a.by.CompareAndSwap(0, arrivedByHandler)
	if isFirst {
		s.offer(a.barriers.newest.Load())
	}
	s.inc.Unlock()
	if a.by.Load() != arrivedByHandler {
		_ = s.Lose(reasonFailed, errMixedArrivals.Error())
	}
	return a.asked
}

// offer brings the channel of Barriers up to date. The incarnation's lock must be held.
func (s *Shard) offer(m *knownBarrier) {
	if s.arrival.by.Load() != arrivedByHandler {
		return
	}
	a := &s.arrival
	select {
	case <-a.asked:
		a.offered = nil
	default:
		a.noteReceipt()
	}
	if s.isAskedBy(m) && m.waiters[s.placement.Pair] == nil {
		a.offered = m
		a.asked <- m.Name
	}
}

// noteReceipt needs the incarnation's lock.
func (a *arrival) noteReceipt() {
	if a.offered == nil || len(a.asked) > 0 {
		return
	}
	if a.offered.Checkpoint {
		a.received = append(a.received[max(len(a.received)-fsm.KeptGroupBarriers, 0):], a.offered.Name)
	}
	a.offered = nil
}

// owesCheckpoint reports whether the handler has received the name as that of a checkpoint. It takes the incarnation's lock.
func (s *Shard) owesCheckpoint(name string) bool {
	s.inc.Lock()
	defer s.inc.Unlock()
	s.arrival.noteReceipt()
	return slices.Contains(s.arrival.received, name)
}

// arriveAtCheckpoint does nothing if the checkpoint has ended, since nobody needs the value then.
func (s *Shard) arriveAtCheckpoint(ctx context.Context, name string, value ValueFunc) error {
	if m := s.arrival.barriers.newest.Load(); m.Checkpoint && m.Name == name {
		if err := s.handOver(ctx, m, value); err != nil {
			return err
		}
	}
	s.inc.Lock()
	defer s.inc.Unlock()
	s.arrival.received = slices.DeleteFunc(s.arrival.received, func(other string) bool { return other == name })
	return nil
}

// isAskedBy reports whether the shard should arrive at its next clean point.
func (s *Shard) isAskedBy(m *knownBarrier) bool {
	return m.asks(s.placement.Pair.Dispatcher) && s.arrival.handedOver.Load() != m
}

// ArriveByPolls declares that the shard's polls arrive at requested barriers.
func (s *Shard) ArriveByPolls() error {
	if s.arrival.by.CompareAndSwap(0, arrivedByPolls); s.arrival.by.Load() != arrivedByPolls {
		return errMixedArrivals
	}
	return nil
}

// Asked reports whether a requested barrier is open. If not, changed is closed when that may have changed.
func (s *Shard) Asked() (asked bool, changed <-chan struct{}) {
	m := s.arrival.barriers.newest.Load()
	changed = m.nextChange()
	return s.isAskedBy(m), changed
}

// HoldsUpOthers reports whether a requested barrier waits for the shard, while those that have arrived do no work.
func (s *Shard) HoldsUpOthers() bool {
	m := s.arrival.barriers.newest.Load()
	return s.isAskedBy(m) && !m.Checkpoint
}

// ArriveIfAsked arrives at the open requested barrier, if there is one, and returns when the shard may continue. It waits with the
// handler's context, so that a poll with a shorter one does not cost the ownership.
func (s *Shard) ArriveIfAsked() error {
	return s.inTurn(s.handler, func() error {
		m := s.arrival.barriers.newest.Load()
		if !s.isAskedBy(m) {
			return nil
		}
		var value ValueFunc
		if s.worker.ArrivalValue != nil {
			value = func(ctx context.Context) (string, error) { return s.worker.ArrivalValue(ctx, s) }
		}
		return ignoreCancellation(s.meet(s.handler, m, value))
	})
}

// Arrive implements shards.Shard.Arrive.
func (s *Shard) Arrive(ctx context.Context, name string, value ValueFunc) error {
	switch err := fsm.CheckBarrierName(name); {
	case err != nil:
		return err
	case ActionOf(ctx) != nil:
		return errors.New("the action of a barrier cannot arrive at a barrier")
	case s.inWrite(ctx):
		return errArrivalInWrite
	case !s.inc.Barriers:
		return advice.Errorf("BARRIER_UNSUPPORTED: this worker takes no part in barriers").
			Next("services have none; otherwise upgrade the servers, run weir cluster upgrade, and restart the worker")
	}
	return s.inTurn(ctx, func() error { return s.arriveAt(ctx, name, value) })
}

func (s *Shard) checkValue(value string) error {
	limit := fsm.MaxArrivalValueAtLevel8
	if s.inc.Checkpoints {
		limit = fsm.MaxArrivalValue
	}
	if fsm.IsArrivalValue(value, limit) {
		return nil
	}
	return advice.Errorf("a shard cannot arrive with this value of %d bytes", len(value)).
		Next("use at most %d bytes of UTF-8, such as an offset or the name of a file that has the rest", limit)
}

func ignoreCancellation(err error) error {
	if errors.Is(err, ErrBarrierCanceled) {
		return nil
	}
	return err
}

func (s *Shard) inTurn(ctx context.Context, arrive func() error) error {
	select {
	case s.arrival.turn <- struct{}{}:
		defer func() { <-s.arrival.turn }()
		return arrive()
	case <-ctx.Done():
		return ctx.Err()
	}
}

// ValueFunc returns the value with which a shard arrives, once its transactions have ended. A nil function stands for the empty value.
type ValueFunc = func(context.Context) (string, error)

// arriveAt opens the barrier unless it is open. A requested barrier of another name may be in the way, and would wait for this shard for
// ever. The shard is at a clean point, so it arrives there first.
func (s *Shard) arriveAt(ctx context.Context, name string, value ValueFunc) error {
	if s.owesCheckpoint(name) {
		return s.arriveAtCheckpoint(ctx, name, value)
	}
	isInStream := !s.arrival.barriers.wasRequested(name)
	if isInStream && s.worker.OnBarrier != nil && s.worker.BarrierCommitted == nil {
		return advice.Errorf("BARRIER_UNSUPPORTED: the shard has found barrier %q in its stream, and only the store can say whether its "+
			"action has committed", name).Next("set Config.BarrierCommitted, as to shardsql.Committed(db) with the database of Once")
	}
	asksStore := isInStream && s.worker.BarrierCommitted != nil
	for {
		m := s.arrival.barriers.newest.Load()
		switch changed := m.nextChange(); {
		case m.isOpen() && m.Name == name && !m.Checkpoint:
			return s.meet(ctx, m, value)
		case s.isAskedBy(m):
			if isInStream {
				s.arrival.barriers.noteDelayed(m, name)
			}
			if err := ignoreCancellation(s.meet(ctx, m, value)); err != nil {
				return err
			}
		default:
			if ended, err := s.seek(ctx, name, changed, asksStore); ended || err != nil {
				return err
			}
		}
	}
}

// seek asks the leader to open a barrier. It returns when changed is closed, or the named one turns out to have ended.
//
// The cluster forgets old names, and does not notice that a store has lost a commit. So the store is asked first. Its response stays
// true during the wait, because the action cannot run without this shard.
func (s *Shard) seek(ctx context.Context, name string, changed <-chan struct{}, asksStore bool) (ended bool, err error) {
	if asksStore {
		committed, err := s.worker.BarrierCommitted(ctx, s, name)
		if err != nil {
			return false, fmt.Errorf("find out whether the action of barrier %q has committed: %w", name, err)
		}
		if committed {
			return true, nil
		}
	}
	found, stop := s.arrival.barriers.seek(name, s.placement.Pair, asksStore)
	defer stop()
	defer s.beginWait()()
	defer s.ClearStall(found)
	since, blocked := s.worker.Node.Elapsed(), s.worker.Timers.NewTimer(blockedAfter)
	defer blocked.Stop()
	for {
		select {
		case <-changed:
			return false, nil
		case <-found.answered:
			return true, s.resultOfSearch(name, found.answer)
		case <-blocked.C():
			s.SetStall(found, reasonBarrierBlocked, fmt.Sprintf("the shard has found barrier %q and cannot open it: another barrier is open, "+
				"a shard is parked, or a worker does not support barriers", name), since)
		case <-ctx.Done():
			return false, ctx.Err()
		case <-s.owned.Done():
			return false, s.Check()
		}
	}
}

// resultOfSearch gives up a shard that cannot pass here, since a handler that tries again would get the same answer.
func (s *Shard) resultOfSearch(name string, answer fsm.Reason) error {
	if answer == fsm.BarrierUnwritten {
		return s.Lose(reasonFailed, fmt.Sprintf("the shard has found barrier %q again, and this worker lacks the group's action, so it cannot "+
			"ask the store whether that has committed; the shard needs a worker that has the action", name))
	}
	return resultOf(name, answer == fsm.BarrierCanceled)
}

func resultOf(name string, canceled bool) error {
	if canceled {
		return fmt.Errorf("%w; its name is %q, and weir group barriers says why, or that it will ask the shard again", ErrBarrierCanceled, name)
	}
	return nil
}

// handOver arrives at a checkpoint. A cancellation is no error, because the shard continues either way.
func (s *Shard) handOver(ctx context.Context, m *knownBarrier, valueOf ValueFunc) error {
	if !s.isAskedBy(m) {
		return nil
	}
	defer s.arrival.gate.open()
	value, err := s.comeToRest(ctx, m, valueOf)
	if err == nil {
		s.arrival.handedOver.Store(m)
		s.arrival.barriers.addWaiter(m, s, value)
	}
	return ignoreCancellation(err)
}

// meet arrives at a barrier, and waits for its end unless it is a checkpoint.
func (s *Shard) meet(ctx context.Context, m *knownBarrier, valueOf ValueFunc) error {
	if m.Checkpoint {
		return s.handOver(ctx, m, valueOf)
	}
	gate := &s.arrival.gate
	value, err := s.comeToRest(ctx, m, valueOf)
	if err != nil {
		gate.open()
		return err
	}
	defer s.beginWait()()
	w := s.arrival.barriers.addWaiter(m, s, value)
	for {
		select {
		case <-m.ended:
			gate.open()
			return resultOf(m.Name, m.canceled)
		case order := <-w.orders:
			s.act(s.handler, m, order)
		case <-ctx.Done():
			s.leaveBarrier(m)
			return ctx.Err()
		case <-s.owned.Done():
			return s.Check()
		}
	}
}

// comeToRest closes the write gate, and returns the shard's value.
func (s *Shard) comeToRest(ctx context.Context, m *knownBarrier, valueOf ValueFunc) (value string, err error) {
	select {
	case <-s.arrival.gate.close():
	case <-m.ended: // a transaction may be waiting for a shard that the barrier has stopped
		return "", resultOf(m.Name, m.canceled)
	case <-ctx.Done():
		return "", ctx.Err()
	}
	if s.arrival.gate.unsettled.Load() {
		return "", s.Lose(reasonFailed, "the shard cannot arrive at a barrier, because one of its transactions may still commit")
	}
	if valueOf != nil {
		value, err = valueOf(WithAction(ctx, &Action{}))
	}
	if len(s.serverRuns.joined()) > fsm.MaxServerRuns {
		return "", advice.Errorf("BARRIER_UNSUPPORTED: the shard has used more than 256 databases").Next("give the group more shards")
	}
	return value, errors.Join(err, s.checkValue(value), ctx.Err())
}

func (s *Shard) leaveBarrier(m *knownBarrier) {
	if s.handler.Err() != nil {
		_ = s.Lose(reasonLeftBarrier, "the shard was stopped at a barrier, so it must write nothing more")
		return
	}
	_ = s.Lose(reasonFailed, fmt.Sprintf("the handler has stopped waiting at barrier %q, and could have written during its action", m.Name))
}

// act repeats the action until it succeeds, or the shard is stopped. Another shard would run the same code, so passing it on would
// not help, and the stall says what is wrong.
func (s *Shard) act(ctx context.Context, m *knownBarrier, order *fsm.BarrierOrder) {
	defer s.ClearStall(m)
	since := s.worker.Node.Elapsed()
	for delay := 100 * time.Millisecond; s.Check() == nil; delay = min(2*delay, maxActionDelay) {
		action := &Action{Name: m.Name, Arrivals: order.Arrivals, Shard: s, Instance: instanceOf(order), Checkpoint: order.Checkpoint}
		action.Token, action.Sequence, action.Watermark, action.Owners = uint64(order.Token), order.Key.At.TS, order.Watermark, order.Owners
		action.Attempt = rand.Int64() //nolint:gosec // it is no secret
		err := s.callAction(ctx, m, action)
		if ctx.Err() != nil { // a function must return when it is canceled, so even nil says nothing about its work
			return
		}
		if err == nil || action.StoreRestarted.Load() {
			s.arrival.barriers.reportWritten(m, order, action)
			s.awaitBriefly(m.ended)
			return
		}
		s.Log().Warn("the action of a barrier has failed, and is repeated until it succeeds", "barrier", m.Name, "shards_wait", !m.Checkpoint, "error", err)
		s.SetStall(m, reasonActionFailed, fmt.Sprintf("the action of barrier %q fails: %v", m.Name, err), since)
		if clock.Sleep(ctx, s.worker.Timers, delay) != nil {
			return
		}
	}
}

// awaitBriefly gives an action or its report a moment to precede the final report of a shard that is being stopped.
func (s *Shard) awaitBriefly(done <-chan struct{}) {
	timer := s.worker.Timers.NewTimer(min(gatherFor, s.worker.StopGrace/10))
	defer timer.Stop()
	select {
	case <-done:
	case <-timer.C():
	}
}

func (s *Shard) callAction(ctx context.Context, m *knownBarrier, action *Action) (err error) {
	defer func() {
		if value := recover(); value != nil {
			err = fmt.Errorf("panic: %v", value)
			s.Log().Error("the action of a barrier panicked", "barrier", action.Name, "panic", value, "stack", string(debug.Stack()))
		}
	}()
	ctx, cancel := context.WithCancel(WithAction(ctx, action))
	defer cancel() // a goroutine that the action has left behind must not begin to write after the barrier
	if action.Checkpoint {
		return s.worker.OnCheckpoint(ctx, s, action)
	}
	if err := s.worker.OnBarrier(ctx, s, action); err != nil || m.Action != fsm.ActionFind {
		return err
	}
	return s.requireCommitted(ctx, action.Name)
}

// requireCommitted follows the action of a barrier in the stream. If the store does not show its commit, a shard that finds the
// marker again would wait for others that never return to it.
func (s *Shard) requireCommitted(ctx context.Context, name string) error {
	if s.worker.BarrierCommitted == nil {
		return nil
	}
	if committed, err := s.worker.BarrierCommitted(ctx, s, name); committed || err != nil {
		return err
	}
	return advice.Errorf("BARRIER_ONCE_MISUSED: the action has succeeded, but Config.BarrierCommitted does not find its commit").
		Next("give shardsql.Committed the database of the action's last Once")
}

// hold keeps a shard that has started during an action from working. It counts as running meanwhile, so that it can take over that action.
func (s *Shard) hold(ctx context.Context) error {
	m := s.arrival.heldAt
	if m == nil || !m.isOpen() {
		return nil
	}
	s.Ready()
	return ignoreCancellation(s.meet(ctx, m, nil))
}
