package raftnode

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/weir-project/weir/fence/clock"
	"github.com/weir-project/weir/internal/base/diskspace"
)

// ErrClosed is returned by Run when the node has been closed or has already run.
var ErrClosed = errors.New("the node is closed or has run already")

// Run serves proposals and reads until the context ends, and then shuts down gracefully: it ends the leader term, attempts
// one leadership transfer, stops Raft and closes the stores. It returns nil after a clean shutdown and a [*FaultError] after
// a fatal error. By then all of the node's goroutines have exited, except those blocked on a hung disk.
func (n *Node) Run(parent context.Context) error {
	if !n.take() {
		return ErrClosed
	}
	defer close(n.finished)
	n.transport.node.Store(n)
	ctx, cancel := context.WithCancel(parent)
	defer cancel()
	var tasks group
	proposing, stopProposing := context.WithCancel(context.WithoutCancel(ctx))
	defer stopProposing()
	for _, task := range []func(context.Context){
		n.lead.run, n.gate.run, n.watchdog.run, n.announce, n.persistClusterID, n.raiseLevel, n.reconcile, n.probePeers,
		n.watchDamage, n.states.run, n.writeClusterFile,
	} {
		tasks.Go(func() { task(ctx) })
	}
	var batcher sync.WaitGroup
	batcher.Go(func() { n.proposer.run(proposing) })

	graceful := false
	select {
	case <-ctx.Done():
		graceful = true
	case <-n.stopping:
	case <-n.latch.done:
	}
	cancel()
	// Config.Lead may take a while to return, for example to close the session of a frozen node. No leases are renewed during
	// that time, so wait only briefly before transferring leadership.
	n.waitIdle(&tasks, n.cfg.Timing.Commit())
	stopProposing()
	batcher.Wait()
	n.drainInFlight()
	if graceful && n.raft.State() == raft.Leader && !n.singleServer() {
		if err := n.transferAndWait(context.WithoutCancel(ctx)); err != nil {
			n.log.Warn("stopping without a new leader", "error", err)
		}
	}
	<-tasks.idle()
	err := n.shutdown()
	if f := n.latch.get(); f != nil {
		n.log.Error("exiting after a fatal error", "error", f.Error(), "exit", f.ExitCode())
		if f.Cause == FaultDiverged {
			n.linger(parent)
		}
		return f
	}
	return err
}

// transferAndWait transfers leadership and waits for the new leader. The library reports success as soon as the election
// starts, when the candidate may still need this server's vote.
func (n *Node) transferAndWait(ctx context.Context) error {
	if err := n.transfer(ctx, 2*n.timing().Election()); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, n.lead.stepDownTimeout())
	defer cancel()
	for n.LeaderHint().ID == "" {
		if err := clock.Sleep(ctx, n.cfg.Timers, retryDelay); err != nil {
			return fmt.Errorf("wait for the new leader: %w", err)
		}
	}
	return nil
}

// Close stops the node without a leadership transfer and waits for it to stop. It may be called at any time, and repeatedly.
func (n *Node) Close() error {
	n.stopOnce.Do(func() { close(n.stopping) })
	if n.take() {
		n.drainInFlight()
		n.closeErr = n.shutdown()
		close(n.finished)
	}
	<-n.finished
	return n.closeErr
}

// take reports whether the caller is the first of Run and Close, and therefore responsible for shutdown.
func (n *Node) take() bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.taken {
		return false
	}
	n.taken = true
	return true
}

// drainInFlight waits for the results of the entries in flight. It must run before Raft is shut down, because the library then
// never resolves the futures of entries that are queued for the state machine. The wait is short: an entry either commits, or
// fails when the leader loses its quorum and steps down.
func (n *Node) drainInFlight() {
	limit := 2*n.cfg.Timing.Election() + n.cfg.Timing.Lease()
	if !n.waitIdle(&n.proposer.routines, limit) {
		n.log.Warn("entries in flight have no outcome yet")
	}
}

// every yields once per period until the context ends. Unlike sleeps between rounds, tickers do not drift apart, so that one
// wake-up of the process can serve several loops.
func (n *Node) every(ctx context.Context, period time.Duration) func(yield func() bool) {
	return func(yield func() bool) {
		ticker := n.cfg.Timers.NewTicker(period)
		defer ticker.Stop()
		for {
			select {
			case <-ticker.C():
			case <-ctx.Done():
			}
			if ctx.Err() != nil || !yield() {
				return
			}
		}
	}
}

// waitIdle reports whether the group became idle within limit.
func (n *Node) waitIdle(g *group, limit time.Duration) bool {
	timer := n.cfg.Timers.NewTimer(limit)
	defer timer.Stop()
	select {
	case <-g.idle():
		return true
	case <-timer.C():
		return false
	}
}

// shutdown signals Raft, closes the transport, waits for Raft, and closes the stores. This order neither blocks on a peer
// nor closes a store that is in use.
func (n *Node) shutdown() error {
	var raftEnds group
	future := n.raft.Shutdown()
	close(n.inbox.done)
	err := n.transport.Close()
	var raftErr error
	raftEnds.Go(func() {
		raftErr = future.Error()
		_ = n.logs.flush() // the disk guard reports a failure
		<-n.gate.quorum.routines.idle()
		<-n.transport.routines.idle()
	})
	if !n.waitIdle(&raftEnds, n.cfg.ShutdownTimeout) {
		return errors.Join(err, fmt.Errorf("stop Raft: timed out after %v; the stores stay open until exit", n.cfg.ShutdownTimeout))
	}
	if n.guard.broken.Load() {
		return errors.Join(err, raftErr) // closing the store would block on the hung write
	}
	return errors.Join(err, raftErr, n.release())
}

// persistClusterID writes the cluster id to the identity file once the log supplies it.
func (n *Node) persistClusterID(ctx context.Context) {
	select {
	case <-ctx.Done():
	case cluster := <-n.clusterIDs:
		err := n.identity.setCluster(cluster)
		for diskspace.IsExhausted(err) {
			if clock.Sleep(ctx, n.cfg.Timers, fullRetry) != nil {
				return // the log names the cluster again at the next start
			}
			err = n.identity.setCluster(cluster)
		}
		if err != nil {
			_ = n.latch.report(&FaultError{
				Cause: FaultStore, Err: err, What: "the cluster id cannot be written to the data directory",
				Advice: "check the disk and its free space, then restart the server",
			})
		}
	}
}

func (n *Node) noteCommit() {
	now := n.cfg.Clock.Now()
	n.contact.Store(&now)
}

// Contact reports whether this server is in contact with a leader, and the age of the latest evidence. For a leader that is
// its last commit or the responses of a quorum; for a follower, the last RPC from its known leader that Raft's main loop
// processed. Neither raft.State nor raft.LastContact is sufficient, because both look fresh just after a leader is deposed.
func (n *Node) Contact() (ok bool, age time.Duration) {
	if n.latch.get() != nil {
		return false, never
	}
	age = n.contactAge()
	return age <= n.contactTimeout(), age
}

// HasQuorum reports whether this server leads, and a majority of the voters has responded lately. Unlike [Node.Contact], it stays
// true while an entry waits for a disk, because [Node.Confirm] still succeeds then.
func (n *Node) HasQuorum() bool {
	_, leads := n.lead.leading()
	return leads && min(n.since(n.contact.Load()), n.quorumAge()) <= n.contactTimeout()
}

// never is the age of an event that has not happened.
const never = time.Duration(1<<63 - 1)

func (n *Node) contactAge() time.Duration {
	if _, leads := n.lead.leading(); leads {
		return n.leaderContactAge()
	}
	// The library clears its leader on every state change, term change and vote, and sets it in an RPC that also updates
	// LastContact. If the leader is known, LastContact therefore refers to that leader.
	address, _ := n.raft.LeaderWithID()
	last := n.raft.LastContact()
	if n.raft.State() != raft.Follower || address == "" || last.IsZero() {
		return never
	}
	return max(n.since(n.inbox.heard.Load()), clock.Wall().Sub(last)) // Wall and last carry the monotonic clock
}

// leaderContactAge is the age of the leader's last commit. An idle leader commits rarely, so responses to its heartbeats count
// too, unless an entry has been waiting since before them.
func (n *Node) leaderContactAge() time.Duration {
	committed := n.since(n.contact.Load())
	if committed < n.cfg.Timing.Commit() {
		return committed // a busy leader gets here for every request, and avoids the locks below
	}
	return min(committed, max(n.quorumAge(), n.proposer.oldestInFlight(n.cfg.Clock.Now())))
}

// stateAge is the time since the local state was last known to be current. A follower in contact with the leader may
// still be far behind it.
func (n *Node) stateAge() time.Duration {
	if _, leads := n.lead.leading(); leads {
		return n.contactAge()
	}
	return max(n.contactAge(), n.since(n.inbox.current.Load()))
}

func (n *Node) since(at *clock.Reading) time.Duration {
	if at == nil {
		return never
	}
	return max(0, clock.MaxElapsed(*at, n.cfg.Clock.Now()))
}
