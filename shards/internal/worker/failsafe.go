package worker

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/weir-project/weir/fence"
	"github.com/weir-project/weir/fence/clock"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/node/noderuntime"
)

// Store has the functions of shards.Failsafe.
type Store struct {
	Claim, Confirm func(context.Context, *Shard) error
}

// ErrNoLease is the error of an exclusive check in failsafe mode. Unlike a [LostError], it is not final.
var ErrNoLease error = noLeaseError{}

type noLeaseError struct{}

func (noLeaseError) Error() string {
	return "NO_LEASE: the worker is in failsafe mode, so only fenced writes are safe; postpone other side effects until Check succeeds"
}

func (noLeaseError) Unwrap() error { return ErrNotOwner }

// lapse identifies one time for which a worker has no lease.
type lapse struct {
	inc     *noderuntime.Incarnation
	opening uint64
}

// InFailsafe reports whether the worker has no lease, and can still take that for an outage of the cluster. After the store has stopped
// confirming one of its shards, it is more likely that the worker is cut off, and that the owners which it knows are outdated.
func (w *Worker) InFailsafe() bool {
	inc := w.Node.Current()
	if inc == nil || !inc.InFailsafe() || w.census.outOfWork() { // only the cluster could start a shard again
		return false
	}
	refuted := w.refuted.Load()
	return refuted == nil || *refuted != lapse{inc, inc.Gate.State().Opening}
}

func (s *Shard) noteRefuted() {
	if lease := s.inc.Gate.State(); lease.State != fence.Open && s.worker.Node.Current() == s.inc {
		s.worker.refuted.Store(&lapse{s.inc, lease.Opening})
	}
}

// CheckExclusive returns an error unless the lease shows that no other worker owns the shard. In failsafe mode, a renewal after a lapse
// counts too: the incarnation has then never expired, so there has been no successor.
func (s *Shard) CheckExclusive() error {
	if s.permit == nil {
		return s.Check()
	}
	if s.lost.Load() == nil && s.inc.Gate.Allow(s.worker.MaxWrite) == nil {
		return nil
	}
	if err := s.Check(); err != nil {
		return err
	}
	return ErrNoLease
}

// CheckConfirmed accepts a recent confirmation in place of the lease.
func (s *Shard) CheckConfirmed() error {
	err := s.CheckExclusive()
	if errors.Is(err, ErrNoLease) && (s.inc.Gate.Allow(0) == nil || s.permit.Recent(s.worker.Node.Now())) {
		return nil
	}
	return err
}

// checkPermit is Check for a shard that may outlast the lease.
func (s *Shard) checkPermit() error {
	switch err := s.inc.Gate.Allow(0); {
	case err == nil:
		return nil
	case errors.Is(err, fence.ErrFenced):
		return s.loseLease()
	case s.permitLeft() > 0:
		return nil
	case !s.inc.InFailsafe():
		return s.Lose(fsm.EndedByLapse, fmt.Sprintf("the worker has had no lease for its failsafe limit of %v", s.permit.Limit))
	default:
		return s.Lose(fsm.EndedByLapse, "neither the cluster nor the store has confirmed the ownership for a whole lease")
	}
}

func (s *Shard) permitLeft() time.Duration {
	now := s.worker.Node.Now()
	return s.permit.Left(now, s.inc.Gate.Left(now))
}

// watchPermit cancels an idle handler when its permit runs out. Timers may stand still during a suspend, so it never sleeps for long.
func (s *Shard) watchPermit() {
	for s.Check() == nil {
		if clock.Sleep(s.owned, s.worker.Timers, min(s.permitLeft(), s.permit.Lease/4)) != nil {
			return
		}
	}
}

// claim shuts out a predecessor that may be in failsafe mode, before the handler can read anything. It does so even if this incarnation
// was granted no limit.
func (s *Shard) claim(ctx context.Context) error {
	if s.worker.Store == nil {
		return nil
	}
	askedAt := s.worker.Node.Now()
	if err := s.worker.Store.Claim(ctx, s); err != nil {
		s.loseIfRejected(err)
		return err
	}
	s.NoteClaim()
	if err := s.Check(); err != nil || s.permit == nil {
		return err
	}
	s.permit.Claimed(askedAt, s.worker.Node.Now())
	go s.keepConfirming() //nolint:contextcheck // a canceled handler still needs confirmations to finish its work
	return nil
}

func (s *Shard) loseIfRejected(err error) {
	if errors.Is(err, ErrNotOwner) && !errors.Is(err, ErrNoLease) {
		_ = s.Lose("FENCED", fmt.Sprintf("the store does not have token %d: %v", uint64(s.Epoch()), err))
	}
}

// keepConfirming asks the store whenever the permit needs it. All shards of a worker ask at the same instants, so that a store can
// respond to them together.
func (s *Shard) keepConfirming() {
	node, period := s.worker.Node, s.permit.Period()
	due := func() time.Duration { return s.permit.Due(s.inc.Gate.Left(node.Now())) }
	failing := false
	for wait := period; clock.Sleep(s.owned, s.worker.Timers, wait-(node.Elapsed()+wait)%period) == nil; {
		wait = due() + period
		if wait > period {
			continue
		}
		began := node.Elapsed()
		err := s.confirm()
		if err != nil && !failing && s.owned.Err() == nil {
			s.Log().Warn("the store has not confirmed the token; without a lease, the shard stops unless it does", "shard", s.Work().Shard, "error", err)
		}
		failing, wait = err != nil, period
		if node.Elapsed()-began > period { // a slow store is asked again at once
			wait = 0
		}
	}
}

// confirm allows a slow store half a lease, which leaves time for a second attempt if a connection hangs.
func (s *Shard) confirm() (err error) {
	ctx, cancel := context.WithTimeout(s.owned, s.permit.Lease/2)
	defer cancel()
	defer func() {
		if value := recover(); value != nil {
			err = fmt.Errorf("panic: %v", value)
		}
	}()
	askedAt := s.worker.Node.Now()
	if err := s.worker.Store.Confirm(ctx, s); err != nil {
		s.loseIfRejected(err)
		return err
	}
	now := s.worker.Node.Now()
	s.permit.Confirmed(askedAt, now, s.inc.Gate.Left(now))
	return nil
}
