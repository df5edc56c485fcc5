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

// Leadership is who leads, as far as this server knows.
type Leadership struct {
	// Term is the term that this server leads in if Leading, else the term it is in.
	Term uint64
	// Leading says that this server's own BeginTerm has been applied in Term. Nothing less makes a leader.
	Leading bool
	// LeaderID and LeaderRaftAddress are a hint, empty while nobody is known.
	LeaderID          fsm.ServerID
	LeaderRaftAddress string
	// Since is when Leading became true.
	Since clock.Reading
}

// tenure is one term of this server, from its applied BeginTerm on.
type tenure struct {
	term   uint64
	since  clock.Reading
	cancel context.CancelFunc
	ended  chan struct{} // closed when Lead has returned
}

// leadership follows Raft's leader channel: one tenure at a time, each ended completely before the next begins.
type leadership struct {
	n        *Node
	log      hclog.Logger
	now      atomic.Pointer[tenure]
	stepDown chan string // one slot: why leadership is to be given up
	// transferred is when the library last finished or abandoned a transfer.
	transferred atomic.Pointer[clock.Reading]
}

func newLeadership(n *Node) *leadership {
	return &leadership{n: n, log: n.log.Named("leadership"), stepDown: make(chan string, 1)}
}

// leading is the term in which this server may propose and read.
func (l *leadership) leading() (term uint64, ok bool) {
	t := l.now.Load()
	if t == nil || l.n.latch.get() != nil {
		return 0, false
	}
	return t.term, true
}

// run follows leadership until the context ends. The leader channel always holds the newest change, so that two "true" in
// a row mean lost and won again.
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
			if l.now.Load() != nil { // the request may have outlived its term
				l.giveUp(ctx, reason)
			}
		case <-watch.C():
			l.watch(ctx)
		}
	}
}

// watch gives leadership up when an entry does not commit: the library's own lease notices a lost quorum, but not
// followers that answer heartbeats and store nothing, nor a state machine that stands still.
func (l *leadership) watch(ctx context.Context) {
	limit := l.commitLimit()
	if age := l.n.proposer.oldest(l.n.cfg.Clock.Now()); age > limit && l.now.Load() != nil && !l.waitsForSpace() {
		l.giveUp(ctx, fmt.Sprintf("an entry has not been committed and applied for %v", age))
	}
}

// waitsForSpace reports whether a full disk explains why a single server does not commit. It then keeps its term.
func (l *leadership) waitsForSpace() bool {
	return l.n.singleServer() && l.n.guard.wasFull(l.commitLimit())
}

// commitLimit is how long an entry may take before the leader gives up. A single server can only give up by exiting, so
// it waits out every write that the disk guard tolerates, for all entries in flight.
func (l *leadership) commitLimit() time.Duration {
	if l.n.singleServer() {
		return l.n.cfg.CommitTimeout + entriesInFlight*l.n.cfg.StoreDeadline
	}
	return l.n.cfg.CommitTimeout
}

// patience is how long a leader that cannot work may stay one.
func (l *leadership) patience() time.Duration { return 3 * l.n.cfg.Timing.Election() }

// establish opens the term: BeginTerm applied, the cluster's first generation begun if it has none, then the gate.
func (l *leadership) establish(ctx context.Context) {
	term, err := l.beginTerm(ctx)
	for err != nil && ctx.Err() == nil && l.n.raft.State() == raft.Leader && l.waitsForSpace() {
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
	t := &tenure{term: term, since: l.n.cfg.Clock.Now(), cancel: cancel, ended: make(chan struct{})}
	l.now.Store(t)
	l.log.Info("this server leads", "term", term)
	if err := l.beginGeneration(tctx); err != nil {
		l.log.Warn("begin the first generation", "term", term, "error", err)
		close(t.ended)
		l.giveUp(ctx, "the cluster's first generation could not be begun")
		return
	}
	go func() {
		defer close(t.ended)
		if l.n.cfg.Lead != nil {
			l.n.cfg.Lead(tctx, term)
		}
	}()
}

// beginTerm proposes BeginTerm until it is applied in the term that it was stamped with, or this server leads no more.
func (l *leadership) beginTerm(ctx context.Context) (uint64, error) {
	tctx, cancel := context.WithTimeout(ctx, l.patience()+l.commitLimit())
	defer cancel()
	var previous error // the last attempt may report only the timeout
	for l.n.raft.State() == raft.Leader {
		term := l.n.raft.CurrentTerm()
		err := l.proposeDirectly(tctx, term, &fsm.BeginTerm{Server: l.n.cfg.ID})
		if err == nil {
			l.n.noteCommit()
			return term, nil
		}
		l.log.Debug("begin the term", "term", term, "error", err)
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
			Cause: FaultLeadership, What: "Raft rejects every entry because an earlier leadership transfer never ended", Advice: "restart the server",
		})
	default:
		l.giveUp(ctx, "its first entry of the term could not be committed")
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
	got := make(chan error, 1)
	l.n.proposer.routines.Go(func() {
		verdicts, err := unwrap(future, 1)
		if err != nil {
			got <- err
			return
		}
		got <- Outcome(verdicts, nil)
	})
	select {
	case err := <-got:
		return err
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// beginGeneration starts the cluster's life if nobody has. The cluster id is the configured one, else drawn here.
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
	cluster := l.n.known.self().Cluster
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

// revoke ends the tenure: proposals and reads are refused at once, and Lead has returned when revoke does.
func (l *leadership) revoke() {
	t := l.now.Swap(nil)
	if t == nil {
		return
	}
	t.cancel()
	l.n.proposer.poke() // to answer what is queued
	slow := l.n.cfg.Timers.NewTicker(l.patience())
	defer slow.Stop()
	for {
		select {
		case <-t.ended:
			l.log.Info("this server leads no more", "term", t.term)
			return
		case <-slow.C():
			l.log.Warn("the work of a lost term has not ended yet", "term", t.term)
		}
	}
}

// giveUp hands leadership over. If that fails, the server stops speaking as the leader of the term, so that the others
// elect one whatever this server's disk does, and waits until Raft has noticed. If Raft goes on leading, the server ends:
// an interrupted hand-over can leave the library refusing every entry for good.
func (l *leadership) giveUp(ctx context.Context, reason string) {
	term := l.n.raft.CurrentTerm()
	l.log.Warn("giving up leadership", "term", term, "reason", reason)
	l.revoke()
	// While Raft's main loop waits for the disk it can neither hand over nor step down, and would never answer.
	if !l.n.guard.isHanging() && l.n.transfer(ctx, l.patience()) == nil {
		return
	}
	l.n.transport.silence(term)
	for {
		if l.lost(ctx, term) {
			return
		}
		if !l.n.guard.isHanging() && !l.n.guard.wasFull(l.patience()) { // otherwise Raft has had no time to notice
			break
		}
	}
	_ = l.n.latch.report(&FaultError{
		Cause: FaultLeadership, What: "this server can neither work as leader nor hand leadership over: " + reason,
		Advice: "start it again; if it happens again, check its disk and its network",
	})
}

// lost waits for the end of this server's leadership in the term; it reports false when that has not come in time.
func (l *leadership) lost(ctx context.Context, term uint64) bool {
	tctx, cancel := context.WithTimeout(ctx, l.patience())
	defer cancel()
	for l.n.raft.State() == raft.Leader && l.n.raft.CurrentTerm() == term {
		if clock.Sleep(tctx, l.n.cfg.Timers, retryDelay) != nil {
			return ctx.Err() != nil // the server stops anyway
		}
	}
	return true
}
