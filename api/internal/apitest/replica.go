package apitest

import (
	"context"
	"sync"
	"time"

	"github.com/weir-project/weir/api/server"
	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/dispatcher/session"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/base/role"
	"github.com/weir-project/weir/internal/testing/memlog/backend"
	"github.com/weir-project/weir/leader"
)

// Hooks inject faults into a server. Nil hooks are skipped.
type Hooks struct {
	// Before runs before proposals are appended. If it fails, Propose returns the error and appends nothing.
	Before func(ctx context.Context, proposals []fsm.Proposal) error
	// After runs after proposals are applied. If it fails, Propose returns the error.
	After func(ctx context.Context, proposals []fsm.Proposal) error
	// Verdict replaces verdicts.
	Verdict func(fsm.Verdict) fsm.Verdict
	// Read runs before a linearizable read, and can fail it.
	Read func(ctx context.Context) error
	// Serve handles sessions. The default discards messages until the stream ends.
	Serve func(ctx context.Context, stream session.LeaderStream, hello session.Hello) error
	// Progress and Lease implement server.Leader.
	Progress func(fsm.DispatcherID) (session.Progress, bool)
	Lease    func(fsm.Incarnation) (leader.LeaseInfo, bool)
}

// Replica fakes the dependencies of one API server.
type Replica struct {
	backend.Leader

	members []fsm.ServerID

	mu       sync.Mutex // guards the fields below
	leader   fsm.ServerID
	contact  bool
	hooks    Hooks
	frozen   *fsm.View
	unready  bool
	proposed int
}

// Believe sets the leader as seen by this server. The server's own id makes it act as the leader.
func (r *Replica) Believe(leader fsm.ServerID) { r.set(func() { r.leader = leader }) }

// SetContact sets whether the server is in contact with the leader.
func (r *Replica) SetContact(ok bool) { r.set(func() { r.contact = ok }) }

// SetHooks replaces the hooks.
func (r *Replica) SetHooks(h Hooks) { r.set(func() { r.hooks = h }) }

// Freeze pins the server's local state at the current index.
func (r *Replica) Freeze() {
	v := r.Log.View()
	r.set(func() { r.frozen = v })
}

// SetReady sets whether Local returns a state.
func (r *Replica) SetReady(ok bool) { r.set(func() { r.unready = !ok }) }

// Proposed returns the number of proposals appended through this server.
func (r *Replica) Proposed() int {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.proposed
}

func (r *Replica) set(f func()) {
	r.mu.Lock()
	defer r.mu.Unlock()
	f()
}

func (r *Replica) hooksAndLeader() (Hooks, fsm.ServerID) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.hooks, r.leader
}

// Propose implements server.Backend.
func (r *Replica) Propose(ctx context.Context, proposals ...fsm.Proposal) ([]fsm.Verdict, error) {
	hooks, leader := r.hooksAndLeader()
	if leader != r.Self.ID {
		return nil, &server.Error{Kind: server.NotLeader, Leader: leader}
	}
	if hooks.Before != nil {
		if err := hooks.Before(ctx, proposals); err != nil {
			return nil, err
		}
	}
	r.set(func() { r.proposed += len(proposals) })
	verdicts := r.Log.Commit(proposals...)
	if hooks.After != nil {
		if err := hooks.After(ctx, proposals); err != nil {
			return nil, err
		}
	}
	if hooks.Verdict != nil {
		for i := range verdicts {
			verdicts[i] = hooks.Verdict(verdicts[i])
		}
	}
	return verdicts, nil
}

// Read implements server.Backend.
func (r *Replica) Read(ctx context.Context) (*fsm.View, error) {
	hooks, leader := r.hooksAndLeader()
	if leader != r.Self.ID {
		return nil, &server.Error{Kind: server.NotLeader, Leader: leader}
	}
	if hooks.Read != nil {
		if err := hooks.Read(ctx); err != nil {
			return nil, err
		}
	}
	return r.Log.View(), nil
}

// Local implements server.Backend.
func (r *Replica) Local() (*fsm.View, time.Duration, bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.unready {
		return nil, 0, false
	}
	if r.frozen != nil {
		return r.frozen, time.Minute, true
	}
	return r.Log.View(), 0, true
}

// AppliedView implements server.Backend.
func (r *Replica) AppliedView() (*fsm.View, bool) {
	view, _, ok := r.Local()
	return view, ok
}

// Leadership implements server.Backend.
func (r *Replica) Leadership() role.Leadership {
	_, leader := r.hooksAndLeader()
	return role.Leadership{Term: r.Log.Term(), Leading: leader == r.Self.ID, Leader: leader}
}

// Contact implements server.Backend.
func (r *Replica) Contact() (bool, time.Duration) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.contact, 0
}

// AppliedIndex implements server.Backend.
func (r *Replica) AppliedIndex() uint64 {
	view, _, ok := r.Local()
	if !ok {
		return 0
	}
	return view.Meta().Index
}

// Members implements server.Backend.
func (r *Replica) Members() []server.RaftMember {
	var out []server.RaftMember
	for _, id := range r.members {
		out = append(out, server.RaftMember{ID: id, Address: string(id) + ":7001", Voter: true})
	}
	return out
}

// MemberStates implements server.Backend.
func (r *Replica) MemberStates() []*weirv1.MemberState { return backend.States(r.Members()) }

// idleLeader is a leader whose loops never run, so it knows only what the hooks tell it.
type idleLeader struct {
	leader.Leader

	replica *Replica
}

func (l *idleLeader) AcceptsSessions() bool {
	inContact, _ := l.replica.Contact()
	return inContact
}

func (*idleLeader) AwaitEffects(context.Context, fsm.Incarnation) (time.Duration, error) {
	return 0, nil
}

func (l *idleLeader) Serve(ctx context.Context, stream session.LeaderStream, hello session.Hello) error {
	if hooks, _ := l.replica.hooksAndLeader(); hooks.Serve != nil {
		return hooks.Serve(ctx, stream, hello)
	}
	for {
		if _, err := stream.Recv(); err != nil {
			return err
		}
	}
}

func (l *idleLeader) Progress(id fsm.DispatcherID) (session.Progress, bool) {
	if hooks, _ := l.replica.hooksAndLeader(); hooks.Progress != nil {
		return hooks.Progress(id)
	}
	return session.Progress{}, false
}

func (l *idleLeader) Lease(inc fsm.Incarnation) (leader.LeaseInfo, bool) {
	if hooks, _ := l.replica.hooksAndLeader(); hooks.Lease != nil {
		return hooks.Lease(inc)
	}
	return leader.LeaseInfo{}, false
}
