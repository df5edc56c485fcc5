package plane

import (
	"context"
	"errors"
	"iter"

	"github.com/weir-project/weir/api/server"
	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/base/advice"
	"github.com/weir-project/weir/raftnode"
)

// replica is the Raft node as the control loop and the API use it. The node's configuration refers to the control loop, so
// the loop is created first, and Node is set afterwards.
type replica struct {
	*raftnode.Node
	admissions admissionLogger
}

// Propose logs the accepted commands. The API and the scheduler share it, so neither can bypass that log.
func (r *replica) Propose(ctx context.Context, proposals ...fsm.Proposal) ([]fsm.Verdict, error) {
	verdicts, err := r.Node.Propose(ctx, proposals...)
	r.admissions.record(proposals, verdicts)
	return verdicts, err
}

// View implements control.Viewer. After a fatal error it returns the empty state, which yields no orders or expiries, so
// that the control loop cannot act on stale state.
func (r *replica) View() *fsm.View {
	if view, ok := r.AppliedView(); ok {
		return view
	}
	return fsm.New().View()
}

// StateAt implements server.Backend.
func (r *replica) StateAt(ctx context.Context, index uint64) (*fsm.View, error) {
	view, err := r.Node.StateAt(ctx, index)
	return view, indexError(err)
}

// Entries implements server.Backend.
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
		return explained(server.Error{Kind: server.IndexNotYet, Have: e.Newest, Want: e.Index}, e)
	default:
		return explained(server.Error{Kind: server.IndexTooOld, Have: e.Oldest, Want: e.Index}, e)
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

// Disk implements server.Backend.
func (r *replica) Disk() *weirv1.DiskStatus {
	d := r.Node.Disk()
	out := &weirv1.DiskStatus{State: weirv1.DiskState_DISK_STATE_OK, FreeBytes: d.FreeBytes, RequiredBytes: d.RequiredBytes, Repairs: d.Repairs}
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

// Lag implements server.Backend.
func (r *replica) Lag(id fsm.ServerID) (entries uint64, lagging bool) {
	for _, f := range r.FollowerLags() {
		if f.ID == id {
			return f.Entries, f.Lagging
		}
	}
	return 0, false
}

// explained gives an API error the message of its cause.
func explained(e server.Error, cause error) error {
	m := advice.Of(cause)
	e.Text, e.Cause, e.NextStep, e.Err = m.Summary, m.Cause, m.NextStep, cause
	return &e
}
