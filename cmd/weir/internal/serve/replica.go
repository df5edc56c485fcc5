package serve

import (
	"context"
	"errors"
	"iter"

	"github.com/weir-project/weir/api/server"
	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/dispatcher/control"
	"github.com/weir-project/weir/dispatcher/scheduler"
	"github.com/weir-project/weir/dispatcher/session"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/inspection"
	"github.com/weir-project/weir/raftnode"
)

// replica is the Raft node as the control loop and the API use it. The node is set later, to break a construction cycle.
type replica struct {
	*raftnode.Node
	admissions admissionLogger
}

var (
	_ server.Watchdog   = (*replica)(nil)
	_ server.Membership = (*replica)(nil)
	_ server.Log        = (*replica)(nil)
)

// Propose logs the accepted commands. The API and the scheduler share it, so neither can bypass that log.
func (r *replica) Propose(ctx context.Context, proposals ...fsm.Proposal) ([]fsm.Verdict, error) {
	verdicts, err := r.Node.Propose(ctx, proposals...)
	r.admissions.record(proposals, verdicts)
	return verdicts, err
}

// View implements control.Viewer. After a fatal error it returns the empty state, which yields no orders or expiries, so
// that the control loop cannot act on stale state.
func (r *replica) View() *fsm.View {
	if view, _, ok := r.Local(); ok {
		return view
	}
	return fsm.New().View()
}

// Leadership implements server.Backend.
func (r *replica) Leadership() server.Leadership {
	l := r.Node.Leadership()
	return server.Leadership{Term: l.Term, Leading: l.Leading, Leader: l.LeaderID}
}

// StateAt implements server.Backend.
func (r *replica) StateAt(ctx context.Context, index uint64) (*fsm.View, error) {
	view, err := r.Node.StateAt(ctx, index)
	return view, indexError(err)
}

// Entries implements server.Log.
func (r *replica) Entries(ctx context.Context, after, through uint64) iter.Seq2[fsm.Entry, error] {
	return func(yield func(fsm.Entry, error) bool) {
		r.Node.Entries(ctx, after, through)(func(e fsm.Entry, err error) bool { return yield(e, indexError(err)) })
	}
}

// indexError converts a *raftnode.IndexError for the API, and returns other errors as they are.
func indexError(err error) error {
	e, ok := errors.AsType[*raftnode.IndexError](err)
	switch {
	case !ok:
		return err
	case e.Code == raftnode.IndexNotYet:
		return &server.Error{Kind: server.IndexNotYet, Have: e.Newest, Want: e.Index, Text: e.Error(), Err: err}
	default:
		return &server.Error{Kind: server.IndexTooOld, Have: e.Oldest, Want: e.Index, Text: e.Error(), Err: err}
	}
}

// Members implements server.Backend.
func (r *replica) Members() []server.RaftMember {
	var members []server.RaftMember
	for _, p := range r.Membership() {
		members = append(members, server.RaftMember{ID: p.ID, Address: p.RaftAddress, Voter: p.Voter})
	}
	return members
}

// Disk implements server.Watchdog.
func (r *replica) Disk() *weirv1.DiskStatus {
	d := r.Node.Disk()
	out := &weirv1.DiskStatus{State: weirv1.DiskState_DISK_STATE_OK, FreeBytes: d.FreeBytes, RequiredBytes: d.RequiredBytes}
	switch {
	case d.Full:
		out.State = weirv1.DiskState_DISK_STATE_FULL
	case d.Low:
		out.State = weirv1.DiskState_DISK_STATE_LOW
	case d.Slow:
		out.State = weirv1.DiskState_DISK_STATE_SLOW
	}
	return out
}

// Lag implements server.Watchdog.
func (r *replica) Lag(id fsm.ServerID) (entries uint64, lagging bool) {
	for _, f := range r.FollowerLags() {
		if f.ID == id {
			return f.Entries, f.Lagging
		}
	}
	return 0, false
}

// softState exposes the leader's unreplicated state to the API.
type softState struct{ leader *control.Leader }

// Progress implements server.SoftState.
func (s softState) Progress(id fsm.DispatcherID) (session.Progress, bool) {
	return s.leader.Progress(id)
}

// ObserveSource makes the API server inspect sources.
func (s softState) ObserveSource(feed fsm.Changefeed, report *inspection.Report, failure string) {
	s.leader.ObserveSource(feed, report, failure)
}

// ExplainPlacement lets the API server explain the scheduler's decisions.
func (s softState) ExplainPlacement(id fsm.DispatcherID) (scheduler.Explanation, bool) {
	return s.leader.ExplainPlacement(id)
}

// DryRun lets the API server show the scheduler's next round.
func (s softState) DryRun() (scheduler.Plan, bool) { return s.leader.DryRun() }

// Lease implements server.SoftState.
func (s softState) Lease(inc fsm.Incarnation) (server.LeaseState, bool) {
	for _, l := range s.leader.Leases() {
		if l.Incarnation == inc && l.Heard {
			return server.LeaseState{
				HeardAge: l.HeardAge, Named: l.Named, GateOpen: l.GateOpen, GateReason: l.GateReason, SetHashEqual: l.SetHashEqual,
				ExpiresIn: l.ExpiresIn, Silenced: l.Silenced,
			}, true
		}
	}
	return server.LeaseState{}, false
}
