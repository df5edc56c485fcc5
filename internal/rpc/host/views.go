package host

import (
	"context"
	"errors"
	"time"

	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/rpc/apierror"
)

// LocalView returns this server's applied state, which may be out of date.
func (h *Host) LocalView() (*fsm.View, error) {
	view, ok := h.AppliedView()
	if !ok {
		return nil, &apierror.Error{Kind: apierror.NotReady}
	}
	return view, nil
}

// LeaderView is [Host.LocalView] for work that only the leader does. It fails once this server stops leading or shuts down,
// and while the state is below [fsm.MinLevel].
func (h *Host) LeaderView() (*fsm.View, error) {
	if h.Stopping() {
		return nil, &apierror.Error{Kind: apierror.ShuttingDown}
	}
	if lead := h.Leadership(); !lead.Leading {
		return nil, h.NotLeader(lead)
	}
	view, err := h.LocalView()
	if err == nil && view.Meta().Level < fsm.MinLevel {
		return nil, &apierror.Error{Kind: apierror.LevelTooLow}
	}
	return view, err
}

// StaleView waits until this server has applied minIndex. It returns the local state, and the time since that was last known to
// be current.
func (h *Host) StaleView(ctx context.Context, minIndex uint64) (*fsm.View, time.Duration, error) {
	for {
		view, age, ok := h.Local()
		if !ok {
			return nil, 0, &apierror.Error{Kind: apierror.NotReady}
		}
		if view.Meta().Index >= minIndex {
			return view, age, nil
		}
		if err := h.Sleep(ctx, PollPeriod); err != nil {
			return nil, 0, notReached(err, view, minIndex)
		}
	}
}

// LinearizableView performs a linearizable read of a state that has reached minIndex.
func (h *Host) LinearizableView(ctx context.Context, minIndex uint64) (*fsm.View, error) {
	for {
		view, err := h.Read(ctx)
		if err != nil || view.Meta().Index >= minIndex {
			return view, err
		}
		if _, _, err := h.StaleView(ctx, minIndex); err != nil { // unlike a read, this wait costs no round trip
			return nil, err
		}
	}
}

// notReached returns IndexNotReached for an interrupted wait, unless the server is shutting down.
func notReached(err error, view *fsm.View, minIndex uint64) error {
	if apiErr, ok := errors.AsType[*apierror.Error](err); ok {
		return apiErr
	}
	return &apierror.Error{Kind: apierror.IndexNotReached, Have: view.Meta().Index, Want: minIndex, Err: err}
}

// Fork returns a private, mutable copy of a view.
func (h *Host) Fork(view *fsm.View) *fsm.State {
	h.forking.Lock()
	defer h.forking.Unlock()
	return view.Fork()
}

// DryRun returns the verdict that a proposal would get as the entry after the view.
func (h *Host) DryRun(view *fsm.View, p fsm.Proposal) fsm.Verdict {
	v, _ := h.Preview(view, p)
	return v
}

// Preview is [Host.DryRun], and also returns what the proposal would change.
func (h *Host) Preview(view *fsm.View, p fsm.Proposal) (fsm.Verdict, fsm.Diff) {
	stamp(&p, view.RequestTimeMS())
	h.forking.Lock()
	defer h.forking.Unlock()
	return view.Preview(p)
}
