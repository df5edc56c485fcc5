package shardstest

import (
	"context"
	"iter"
	"sync"
	"time"

	"github.com/weir-project/weir/api/server"
	"github.com/weir-project/weir/fence"
	"github.com/weir-project/weir/fence/clock"
	"github.com/weir-project/weir/fsm"
)

// The cluster has one server, which leads for one term.
const (
	serverID      = "s1"
	serverAddress = "shardstest:7401"
	term          = 1
)

// replica takes the place of Raft for the API server and the leader's loop. It commits each proposal at once, to a log in memory.
type replica struct {
	clock   clock.Clock
	appends *fence.Appends

	mu      sync.Mutex
	state   *fsm.State
	view    *fsm.View
	log     []fsm.Entry
	changed chan struct{}
}

func (r *replica) commit(proposals ...fsm.Proposal) []fsm.Verdict {
	r.mu.Lock()
	defer r.mu.Unlock()
	entry := fsm.Entry{Index: uint64(len(r.log)) + 1, Term: term}
	for _, p := range proposals {
		p.Term = term
		entry.Proposals = append(entry.Proposals, p)
	}
	r.log = append(r.log, entry)
	r.appends.NoteAppend(entry.Index, r.clock.Now())
	verdicts := r.state.Apply(entry)
	r.view = r.state.View()
	close(r.changed)
	r.changed = make(chan struct{})
	return verdicts
}

func (r *replica) Propose(_ context.Context, proposals ...fsm.Proposal) ([]fsm.Verdict, error) {
	return r.commit(proposals...), nil
}

func (r *replica) ProposeTick(_ context.Context, proposals ...fsm.Proposal) ([]fsm.Verdict, error) {
	return r.commit(proposals...), nil
}

func (r *replica) View() *fsm.View {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.view
}

func (r *replica) Changed() <-chan struct{} {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.changed
}

func (r *replica) Entries(_ context.Context, after, through uint64) iter.Seq2[fsm.Entry, error] {
	r.mu.Lock()
	defer r.mu.Unlock()
	entries := r.log[after:through]
	return func(yield func(fsm.Entry, error) bool) {
		for _, entry := range entries {
			if !yield(entry, nil) {
				return
			}
		}
	}
}

func (r *replica) StateAt(ctx context.Context, index uint64) (*fsm.View, error) {
	if applied := r.AppliedIndex(); index > applied {
		return nil, &server.Error{Kind: server.IndexNotYet, Have: applied, Want: index}
	}
	state := fsm.New()
	for entry := range r.Entries(ctx, 0, index) {
		state.Apply(entry)
	}
	return state.View(), nil
}

func (r *replica) Read(context.Context) (*fsm.View, error) { return r.View(), nil }
func (r *replica) Local() (*fsm.View, time.Duration, bool) { return r.View(), 0, true }
func (r *replica) AppliedIndex() uint64                    { return r.View().Meta().Index }
func (*replica) OldestIndex() (uint64, error)              { return 1, nil }
func (*replica) HashAt(uint64) (fsm.Digest, bool)          { return fsm.Digest{}, false }
func (*replica) Contact() (bool, time.Duration)            { return true, 0 }

func (*replica) Leadership() server.Leadership {
	return server.Leadership{Term: term, Leading: true, Leader: serverID}
}

func (*replica) Members() []server.RaftMember {
	return []server.RaftMember{{ID: serverID, Address: serverAddress, Voter: true}}
}
