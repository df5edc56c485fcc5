package serve

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"github.com/weir-project/weir/api/server"
	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/dispatcher/control"
	"github.com/weir-project/weir/dispatcher/session"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/raftnode"
)

// replica adapts raftnode.Node to the control and server interfaces. The node is set later, to break a construction cycle.
type replica struct{ opened atomic.Pointer[raftnode.Node] }

func (r *replica) set(n *raftnode.Node) { r.opened.Store(n) }

func (r *replica) node() *raftnode.Node { return r.opened.Load() }

// Propose implements control.Proposer and server.Proposer.
func (r *replica) Propose(ctx context.Context, proposals ...fsm.Proposal) ([]fsm.Verdict, error) {
	verdicts, err := r.node().Propose(ctx, proposals...)
	return verdicts, apiError(err)
}

// ProposeTick implements control.Proposer.
func (r *replica) ProposeTick(ctx context.Context, proposals ...fsm.Proposal) ([]fsm.Verdict, error) {
	verdicts, err := r.node().ProposeTick(ctx, proposals...)
	return verdicts, apiError(err)
}

// View implements control.Viewer. After a fatal error it returns the empty state, which yields no orders or expiries, so
// that the control loop cannot act on stale state.
func (r *replica) View() *fsm.View {
	if view, _, ok := r.node().Local(); ok {
		return view
	}
	return fsm.New().View()
}

// Read implements server.Reader.
func (r *replica) Read(ctx context.Context) (*fsm.View, error) {
	view, err := r.node().Read(ctx)
	return view, apiError(err)
}

// Local implements server.Reader.
func (r *replica) Local() (*fsm.View, time.Duration, bool) { return r.node().Local() }

// Leadership implements server.Leader.
func (r *replica) Leadership() server.Leadership {
	l := r.node().Leadership()
	return server.Leadership{Term: l.Term, Leading: l.Leading, Leader: l.LeaderID}
}

// Contact implements server.Contact.
func (r *replica) Contact() (bool, time.Duration) { return r.node().Contact() }

// AppliedIndex implements server.Replica.
func (r *replica) AppliedIndex() uint64 { return r.node().AppliedIndex() }

// HashAt implements server.Replica.
func (r *replica) HashAt(index uint64) (fsm.Digest, bool) { return r.node().HashAt(index) }

// StateAt implements server.History.
func (r *replica) StateAt(ctx context.Context, index uint64) (*fsm.View, error) {
	view, err := r.node().StateAt(ctx, index)
	if e, ok := errors.AsType[*raftnode.IndexError](err); ok {
		if e.Code == raftnode.IndexNotYet {
			return nil, &server.Error{Kind: server.IndexNotYet, Have: e.Newest, Want: e.Index, Text: e.Error(), Err: err}
		}
		return nil, &server.Error{Kind: server.IndexTooOld, Have: e.Oldest, Want: e.Index, Text: e.Error(), Err: err}
	}
	return view, apiError(err)
}

// Members implements server.Replica.
func (r *replica) Members() []server.RaftMember {
	var members []server.RaftMember
	for _, p := range r.node().Membership() {
		members = append(members, server.RaftMember{ID: p.ID, Address: p.RaftAddress, Voter: p.Voter})
	}
	return members
}

var _ server.Watchdog = (*replica)(nil)

// Disk implements server.Watchdog.
func (r *replica) Disk() *weirv1.DiskStatus {
	d := r.node().Disk()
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
	for _, f := range r.node().FollowerLags() {
		if f.ID == id {
			return f.Entries, f.Lagging
		}
	}
	return 0, false
}

// apiError converts a replica error to an API error, preserving whether the request was proposed.
func apiError(err error) error {
	var e *raftnode.Error
	if err == nil || !errors.As(err, &e) {
		return err
	}
	out := &server.Error{Kind: kindOf(e), Leader: e.Leader.ID, Address: e.Leader.GRPCAddress, Err: err}
	if e.Class == raftnode.ClassTooLarge || e.Class == raftnode.ClassDiskSpaceLow {
		out.Text = e.Error()
	}
	return out
}

func kindOf(e *raftnode.Error) server.Kind {
	switch e.Class {
	case raftnode.ClassNotLeader:
		if e.Leader.ID == "" {
			return server.NoLeader
		}
		return server.NotLeader
	case raftnode.ClassOverloaded:
		return server.Overloaded
	case raftnode.ClassTransferring:
		return server.Transferring
	case raftnode.ClassShuttingDown:
		return server.ShuttingDown
	case raftnode.ClassFenced:
		return server.Fenced
	case raftnode.ClassTooLarge:
		return server.TooLarge
	case raftnode.ClassDiskSpaceLow:
		return server.DiskSpaceLow
	case raftnode.ClassUnknownOutcome:
		return server.UnknownOutcome
	default:
		return server.UnknownOutcome
	}
}

// softState exposes the leader's unreplicated state to the API.
type softState struct{ leader *control.Leader }

// Progress implements server.SoftState.
func (s softState) Progress(id fsm.DispatcherID) (session.Progress, bool) {
	return s.leader.Progress(id)
}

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
