package raftnode

import (
	"context"
	"sync"

	"github.com/weir-project/weir/fsm"
)

// readGate serves linearizable reads. A read must see every command that was acknowledged before it began, and a leader's state
// is only known to have them if no newer leader exists. The leader therefore checks with a quorum after the read has arrived (see
// quorumCheck), and then takes a view of its state.
//
// To share the cost, reads are served in rounds: each round runs one quorum check, and all its readers get the same view. A
// reader joins the next round, never the one in progress, whose check may have begun before the reader arrived.
type readGate struct {
	n      *Node
	quorum quorumCheck
	wake   chan struct{}

	mu     sync.Mutex
	next   *round
	closed bool
}

type round struct {
	done chan struct{}
	view *fsm.View
	err  *Error
}

func newReadGate(n *Node) *readGate {
	return &readGate{n: n, quorum: quorumCheck{n: n}, wake: make(chan struct{}, 1)}
}

// read waits for a round that starts after the call.
func (g *readGate) read(ctx context.Context) (*fsm.View, error) {
	if _, ok := g.n.lead.leading(); !ok {
		return nil, classError(ClassNotLeader, "")
	}
	r, err := g.join()
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, g.n.cfg.ProposeTimeout)
	defer cancel()
	select {
	case <-r.done:
		if r.err != nil {
			return nil, r.err
		}
		return r.view, nil
	case <-ctx.Done():
		return nil, contextError(ctx, ClassOverloaded, "the read could not be confirmed in time")
	}
}

func (g *readGate) join() (*round, error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.closed {
		return nil, classError(ClassShuttingDown, "")
	}
	if g.next == nil {
		g.next = &round{done: make(chan struct{})}
		select {
		case g.wake <- struct{}{}:
		default:
		}
	}
	return g.next, nil
}

// run executes rounds sequentially until the context ends.
func (g *readGate) run(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			g.mu.Lock()
			g.closed = true
			g.mu.Unlock()
			if r := g.begin(); r != nil {
				r.err = classError(ClassShuttingDown, "")
				close(r.done)
			}
			return
		case <-g.wake:
		}
		if r := g.begin(); r != nil {
			r.view, r.err = g.confirm(ctx)
			close(r.done)
		}
	}
}

// begin closes the next round to further readers.
func (g *readGate) begin() *round {
	g.mu.Lock()
	defer g.mu.Unlock()
	r := g.next
	g.next = nil
	return r
}

// confirm returns a view that includes every entry submitted to Raft before the round began. Entries of earlier terms were
// applied before this term's BeginTerm, and the quorum check shows that there is no later term.
//
// It waits for this term's entries in flight, although linearizability requires only the acknowledged ones. A client whose
// request has timed out can thus find out with one read whether the request was applied.
func (g *readGate) confirm(ctx context.Context) (*fsm.View, *Error) {
	t := g.n.lead.current.Load()
	if t == nil {
		return nil, classError(ClassNotLeader, "leadership changed during the read")
	}
	ctx, cancel := context.WithTimeout(ctx, g.n.cfg.CommitTimeout)
	defer cancel()
	inFlight := g.n.proposer.entriesInFlight()
	if !g.quorum.run(ctx, t) || !allApplied(ctx, inFlight) || g.n.lead.current.Load() != t {
		return nil, classError(ClassNotLeader, "leadership could not be confirmed")
	}
	g.n.noteCommit() // the round proves as much as a commit
	view, fault := g.n.machine.View()
	if fault != nil {
		return nil, classError(ClassFenced, fault.Error())
	}
	return view, nil
}

func allApplied(ctx context.Context, entries []*inFlightEntry) bool {
	for _, e := range entries {
		select {
		case <-e.done:
			if !e.applied {
				return false
			}
		case <-ctx.Done():
			return false
		}
	}
	return true
}
