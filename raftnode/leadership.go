package raftnode

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/weir-project/weir/fence/clock"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/fsm/logcodec"
)

// leaderTerm is a term in which this server is the leader and has applied its BeginTerm.
type leaderTerm struct {
	term    uint64
	since   clock.Reading
	cancel  context.CancelFunc
	revoked <-chan struct{} // closed by cancel
	ended   chan struct{}   // closed when Lead has returned
}

// leadership turns Raft's elections into leader terms that the rest of the server can rely on.
//
// Winning an election is not enough to serve: the new leader's state may lack committed entries of earlier terms. It first
// commits and applies a BeginTerm, which proves that it has applied all of them (establish). Only then does it accept proposals
// and reads, and start Config.Lead.
//
// A term ends when Raft reports the loss of leadership, or when this server resigns because its entries do not commit. One
// goroutine handles all of these events, and it waits for Config.Lead to return before it establishes the next term, so the work
// of two terms never overlaps.
type leadership struct {
	n        *Node
	log      hclog.Logger
	current  atomic.Pointer[leaderTerm]
	stepDown chan string // the reason for a pending StepDown; capacity 1
	// transferred is when the library last finished or abandoned a transfer.
	transferred atomic.Pointer[clock.Reading]
}

func newLeadership(n *Node) *leadership {
	return &leadership{n: n, log: n.log.Named("leadership"), stepDown: make(chan string, 1)}
}

// leading returns the term in which this server may propose and serve reads.
func (l *leadership) leading() (term uint64, ok bool) {
	t := l.current.Load()
	if t == nil || l.n.latch.get() != nil {
		return 0, false
	}
	return t.term, true
}

// run handles leadership changes until the context ends. The leader channel keeps only the latest change, so two consecutive
// true values mean that leadership was lost and regained.
func (l *leadership) run(ctx context.Context) {
	defer l.revoke()
	watch := l.n.cfg.Timers.NewTicker(l.n.cfg.CommitTimeout / 4)
	defer watch.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case leads := <-l.n.raft.LeaderCh():
			l.revoke()
			if leads {
				l.establish(ctx)
			}
		case reason := <-l.stepDown:
			if l.current.Load() != nil { // the request may have outlived its term
				l.resign(ctx, reason)
			}
		case <-watch.C():
			l.checkCommitProgress(ctx)
		}
	}
}

// checkCommitProgress steps down if an entry is not applied in time. The library's leader lease detects a lost quorum, but
// not a stalled state machine or followers that respond to heartbeats without storing entries.
func (l *leadership) checkCommitProgress(ctx context.Context) {
	limit := l.commitLimit()
	if age := l.n.proposer.oldestInFlight(l.n.cfg.Clock.Now()); age > limit && l.current.Load() != nil && !l.isDelayExcused() {
		l.resign(ctx, fmt.Sprintf("an entry has not been committed and applied for %v", age))
	}
}

// isDelayExcused reports whether entries are late for a cause that a successor could not avoid.
func (l *leadership) isDelayExcused() bool {
	return l.waitsForSpace() || l.n.SinceBulk() <= l.commitLimit()
}

// waitsForSpace reports whether a full disk explains why a single server does not commit. It then keeps its term.
func (l *leadership) waitsForSpace() bool {
	return l.n.singleServer() && l.n.guard.wasFull(l.commitLimit())
}

// commitLimit is how long an entry may take before the leader steps down. A single server has no successor, and could step down
// only by exiting. Its limit is therefore long enough for every entry in flight to take the longest write that the disk guard
// allows.
func (l *leadership) commitLimit() time.Duration {
	if l.n.singleServer() {
		return l.n.cfg.CommitTimeout + entriesInFlight*l.n.cfg.StoreDeadline
	}
	if patience := l.n.cfg.CommitPatience; patience != nil {
		return max(l.n.cfg.CommitTimeout, patience())
	}
	return l.n.cfg.CommitTimeout
}

// stepDownTimeout bounds each phase of stepping down.
func (l *leadership) stepDownTimeout() time.Duration { return 3 * l.n.timing().Election() }

// establish starts a leader term: it applies BeginTerm, begins a generation if one is needed, and calls Config.Lead.
func (l *leadership) establish(ctx context.Context) {
	term, err := l.beginTerm(ctx)
	for err != nil && ctx.Err() == nil && l.n.raft.State() == raft.Leader && l.isDelayExcused() {
		term, err = l.beginTerm(ctx)
	}
	if err != nil {
		l.abandon(ctx, err)
		return
	}
	if err := l.beginRestoredGeneration(ctx, term); err != nil {
		if ctx.Err() == nil {
			_ = l.n.latch.report(&FaultError{Cause: FaultCluster, What: "the restored cluster cannot begin its generation", Err: err})
		}
		return
	}
	tctx, cancel := context.WithCancel(ctx)
	t := &leaderTerm{term: term, since: l.n.cfg.Clock.Now(), cancel: cancel, revoked: tctx.Done(), ended: make(chan struct{})}
	l.current.Store(t)
	l.log.Info("became leader", "term", term)
	if err := l.beginGeneration(tctx); err != nil {
		l.log.Warn("cannot begin the first generation", "term", term, "error", err)
		close(t.ended)
		l.resign(ctx, "the cluster's first generation could not be begun")
		return
	}
	go func() {
		defer close(t.ended)
		if l.n.cfg.Lead != nil {
			l.n.cfg.Lead(tctx, term)
		}
	}()
}

// beginTerm proposes BeginTerm until it is applied in the term that it was stamped with, leadership is lost, or time runs
// out.
func (l *leadership) beginTerm(ctx context.Context) (uint64, error) {
	tctx, cancel := context.WithTimeout(ctx, l.stepDownTimeout()+l.commitLimit())
	defer cancel()
	var previous error // the last attempt may report only the timeout
	for l.n.raft.State() == raft.Leader {
		term := l.n.raft.CurrentTerm()
		err := l.proposeDirectly(tctx, term, &fsm.BeginTerm{Server: l.n.cfg.ID})
		if err == nil {
			l.n.noteCommit()
			return term, nil
		}
		l.log.Debug("cannot begin the term", "term", term, "error", err)
		if clock.Sleep(tctx, l.n.cfg.Timers, retryDelay) != nil {
			return 0, errors.Join(previous, err)
		}
		previous = err
	}
	return 0, ErrNotLeader
}

// abandon ends a term whose BeginTerm failed.
func (l *leadership) abandon(ctx context.Context, err error) {
	switch {
	case ctx.Err() != nil || l.n.raft.State() != raft.Leader:
	case l.transferIsStuck(err):
		_ = l.n.latch.report(&FaultError{
			Cause: FaultLeadership, What: "Raft rejects every entry because an earlier leadership transfer never ended",
			Advice: "restart the server",
		})
	default:
		l.resign(ctx, "its first entry of the term could not be committed")
	}
}

// proposeDirectly bypasses the proposer, which accepts nothing until the term is established.
func (l *leadership) proposeDirectly(ctx context.Context, term uint64, command fsm.Command) error {
	data, err := logcodec.AppendEntry(nil, []fsm.Proposal{{
		Term: term, WallMS: l.n.cfg.Wall(), By: "leader", Command: command,
	}})
	if err != nil {
		return fmt.Errorf("encode %s: %w", command.Kind(), err)
	}
	future := l.n.raft.Apply(data, l.n.cfg.CommitTimeout/2)
	return l.n.proposer.routines.await(ctx, func() error {
		verdicts, err := unwrap(future, 1)
		if err != nil {
			return err
		}
		return Outcome(verdicts, nil)
	})
}

// beginGeneration begins the first generation of a new cluster. It generates a cluster id if none is configured.
func (l *leadership) beginGeneration(ctx context.Context) error {
	view, fault := l.n.machine.View()
	if fault != nil {
		return fault
	}
	if view.Meta().Generation != 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, 2*l.commitLimit())
	defer cancel()
	cluster := l.n.identity.self().Cluster
	if cluster == "" {
		cluster = randomID()
	}
	err := Outcome(l.n.proposer.propose(ctx, true, []fsm.Proposal{{By: fmt.Sprintf(bootstrapBy, HighestLevel), Command: &fsm.BeginGeneration{
		Generation: l.n.cfg.Generation(), Cluster: cluster, Why: fsm.GenerationBootstrap,
	}}}))
	var rejected *RejectedError
	if errors.As(err, &rejected) && rejected.Verdict.Reason == fsm.AlreadyBootstrapped {
		return nil
	}
	return err
}

// revoke ends the leader term. Proposals and reads are rejected immediately; revoke then waits for Config.Lead to return.
func (l *leadership) revoke() {
	t := l.current.Swap(nil)
	if t == nil {
		return
	}
	t.cancel()
	l.n.proposer.notify() // fail the queued commands
	slow := l.n.cfg.Timers.NewTicker(l.stepDownTimeout())
	defer slow.Stop()
	for {
		select {
		case <-t.ended:
			l.log.Info("lost leadership", "term", t.term)
			return
		case <-slow.C():
			l.log.Warn("still waiting for the leader loop of a lost term to stop", "term", t.term)
		}
	}
}

// resign transfers leadership. If that fails, it stops sending this term's AppendEntries, so that the others elect a leader
// even if the local disk hangs, and waits for Raft to step down. If Raft remains leader, the server exits: an interrupted
// transfer can leave the library rejecting every entry permanently.
func (l *leadership) resign(ctx context.Context, reason string) {
	term := l.n.raft.CurrentTerm()
	l.log.Warn("stepping down", "term", term, "reason", reason)
	l.revoke()
	// While Raft's main loop is blocked on the disk, it can neither transfer leadership nor step down.
	if !l.n.guard.isHanging() && l.n.transfer(ctx, l.stepDownTimeout()) == nil {
		return
	}
	l.n.transport.silence(term)
	for {
		if l.awaitStepDown(ctx, term) {
			return
		}
		// Raft cannot step down while its main loop waits for the disk, so keep waiting until it has had time to.
		if !l.n.guard.isHanging() && !l.n.guard.wasFull(l.stepDownTimeout()) {
			break
		}
	}
	_ = l.n.latch.report(&FaultError{
		Cause: FaultLeadership, What: "this server can neither commit nor step down: " + reason,
		Advice: "restart the server; if it happens again, check its disk and its network",
	})
}

// awaitStepDown waits until this server is no longer the leader of term. It returns false on timeout.
func (l *leadership) awaitStepDown(ctx context.Context, term uint64) bool {
	tctx, cancel := context.WithTimeout(ctx, l.stepDownTimeout())
	defer cancel()
	for l.n.raft.State() == raft.Leader && l.n.raft.CurrentTerm() == term {
		if clock.Sleep(tctx, l.n.cfg.Timers, retryDelay) != nil {
			return ctx.Err() != nil // the server stops anyway
		}
	}
	return true
}
