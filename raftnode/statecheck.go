package raftnode

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/weir-project/weir/fence/clock"
	"github.com/weir-project/weir/fsm"
)

const (
	comparePeriod = time.Second
	// confirmTimeout bounds the wait for a confirmation. A client tries another server if a backup does not begin within a second.
	confirmTimeout = 500 * time.Millisecond
	// confirmPeriod is the pause between comparisons while a caller waits for the followers to apply an entry.
	confirmPeriod = 25 * time.Millisecond
	// divergedLinger is how long a diverged server still reports its hashes after it has stopped Raft. Every other server compares
	// several times meanwhile, and so can tell an operator why this one is gone.
	divergedLinger = 3 * comparePeriod
)

// ErrStateDisputed means that another server has a different state, and no majority has confirmed either.
var ErrStateDisputed = errors.New("the servers' states differ, and no majority shows which is correct")

// StateComparison is what a server has learned from comparing state hashes.
type StateComparison struct {
	// Confirmed is the highest index at which a majority of the voters had this server's state.
	Confirmed uint64
	// Differing holds each member whose state differed from this server's at their latest comparison, with its index.
	Differing map[fsm.ServerID]uint64
	// Disputed means that no majority has confirmed this server's state since a difference appeared.
	Disputed bool
}

// stateCheck compares this server's state hash with those of the other members. Raft guarantees equal logs, but not equal states:
// faulty memory, a nondeterministic rule or damage to an entry without a checksum changes the state of one server silently.
//
// Once a second, the server asks the others how far they have applied the log, and then for their hashes at an index that they
// share. If a majority of the voters has its hash, its state is confirmed up to that index. If a majority has another hash, it
// stops and marks its data directory for a repair. Without a majority it only reports the difference.
//
// Each server judges only itself. If the leader judged the others instead, one diverged leader could stop every correct server.
type stateCheck struct {
	n *Node

	mu        sync.Mutex
	confirmed uint64
	latest    map[fsm.ServerID]comparison
	silent    map[fsm.ServerID]bool // replaced, never modified
}

// comparison is the result for one peer at one index.
type comparison struct {
	index   uint64
	differs bool
}

func newStateCheck(n *Node) *stateCheck {
	return &stateCheck{n: n, latest: map[fsm.ServerID]comparison{}}
}

// StateComparison returns the result of the comparisons so far, without waiting for one.
func (n *Node) StateComparison() StateComparison {
	c, members := n.states, n.configuration()
	c.mu.Lock()
	defer c.mu.Unlock()
	result := StateComparison{Confirmed: c.confirmed, Differing: map[fsm.ServerID]uint64{}}
	for _, m := range members {
		if latest := c.latest[fsm.ServerID(m.ID)]; latest.differs {
			result.Differing[fsm.ServerID(m.ID)] = latest.index
			result.Disputed = result.Disputed || latest.index > c.confirmed
		}
	}
	return result
}

// ConfirmState must succeed before the state at an index leaves this server as a snapshot or a backup. It waits briefly for a
// majority to confirm the state. If too few servers respond, it fails only if one of them is known to differ: the last survivor
// must be able to make a backup, and a leader may need the receiver of a snapshot for its quorum.
//
// The error wraps [ErrStateDisputed], is a [*FaultError], or is the context's.
func (n *Node) ConfirmState(ctx context.Context, index uint64) error {
	if n.cfg.Prober != nil {
		n.states.awaitMajority(ctx, index)
	}
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	if fault := n.latch.get(); fault != nil {
		return fault
	}
	if result := n.StateComparison(); result.Disputed && result.Confirmed < index {
		return fmt.Errorf("%w: %s differs from %s", ErrStateDisputed, n.cfg.ID, slices.Sorted(maps.Keys(result.Differing)))
	}
	return nil
}

// awaitMajority compares until the state at index is confirmed, or time runs out. It leaves out the servers that were silent in the
// last periodic round, because waiting for one of them would take all of that time.
func (c *stateCheck) awaitMajority(ctx context.Context, index uint64) {
	ctx, cancel := context.WithTimeout(ctx, confirmTimeout)
	defer cancel()
	c.mu.Lock()
	silent := c.silent
	c.mu.Unlock()
	peers := slices.DeleteFunc(slices.Clone(c.n.configuration()), func(m raft.Server) bool { return silent[fsm.ServerID(m.ID)] })
	pending := func() bool { return c.n.StateComparison().Confirmed < index && c.n.latch.get() == nil }
	for pending() && len(c.compare(ctx, peers)) > 0 && pending() {
		if clock.Sleep(ctx, c.n.cfg.Timers, confirmPeriod) != nil {
			return
		}
	}
}

func (c *stateCheck) run(ctx context.Context) {
	for c.n.cfg.Prober != nil && clock.Sleep(ctx, c.n.cfg.Timers, comparePeriod) == nil {
		members := c.n.configuration()
		statuses := c.compare(ctx, members)
		silent := map[fsm.ServerID]bool{}
		for _, m := range members {
			status, responded := statuses[fsm.ServerID(m.ID)]
			c.n.watchdog.probes.Load().record(fsm.ServerID(m.ID), status, responded)
			silent[fsm.ServerID(m.ID)] = !responded
		}
		c.mu.Lock()
		c.silent = silent
		c.mu.Unlock()
	}
}

// compare runs one round with some of the members, and returns the status of those that responded.
//
// Servers have applied the log to different indexes, and hashes are comparable only at the same one. The round starts at the
// highest index that this server shares with any peer. It then moves down to indexes that more peers have reached, until a
// majority has one hash and every peer has been compared.
func (c *stateCheck) compare(ctx context.Context, peers []raft.Server) map[fsm.ServerID]PeerStatus {
	n := c.n
	view, fault := n.machine.View()
	if fault != nil {
		return nil
	}
	statuses := queryAll(ctx, n, peers, n.cfg.Prober.Status)
	// Another cluster may use the same ids and addresses.
	maps.DeleteFunc(statuses, func(_ fsm.ServerID, s PeerStatus) bool { return s.Cluster != "" && s.Cluster != view.Meta().Cluster })
	applied := n.machine.Applied()
	indexes := []uint64{}
	for _, s := range statuses {
		indexes = append(indexes, min(applied, s.Applied))
	}
	if n.singleServer() {
		indexes = append(indexes, applied) // the only voter may need nobody's confirmation
	}
	slices.Sort(indexes)
	compared := map[fsm.ServerID]bool{}
	for _, index := range slices.Backward(slices.Compact(indexes)) {
		own, ok := n.machine.HashAt(index)
		if !ok || index == 0 {
			break
		}
		ahead := slices.DeleteFunc(slices.Clone(peers), func(m raft.Server) bool { return statuses[fsm.ServerID(m.ID)].Applied < index })
		hashes := queryAll(ctx, n, ahead, func(ctx context.Context, id fsm.ServerID) (fsm.Digest, error) {
			return n.cfg.Prober.HashAt(ctx, id, index)
		})
		for id, hash := range hashes {
			c.record(id, comparison{index: index, differs: hash != own})
			compared[id] = true
		}
		hashes[n.cfg.ID] = own
		if c.applyMajority(index, hashes) && len(compared) == len(statuses) {
			break
		}
	}
	return statuses
}

// queryAll calls the other servers among members concurrently, and returns the responses that arrive in time.
func queryAll[T any](
	ctx context.Context, n *Node, members []raft.Server, query func(context.Context, fsm.ServerID) (T, error),
) map[fsm.ServerID]T {
	ctx, cancel := context.WithTimeout(ctx, 2*n.cfg.Timing.Heartbeat())
	defer cancel()
	var (
		calls     sync.WaitGroup
		mu        sync.Mutex
		responses = map[fsm.ServerID]T{}
	)
	for _, m := range members {
		id := fsm.ServerID(m.ID)
		if id == n.cfg.ID {
			continue
		}
		calls.Go(func() {
			if response, err := query(ctx, id); err == nil {
				mu.Lock()
				defer mu.Unlock()
				responses[id] = response
			}
		})
	}
	calls.Wait()
	return responses
}

// record keeps the comparison with the highest index, since states that were equal earlier may have diverged since.
func (c *stateCheck) record(id fsm.ServerID, result comparison) {
	c.mu.Lock()
	before := c.latest[id]
	if result.index >= before.index {
		c.latest[id] = result
	}
	c.mu.Unlock()
	if result.differs && !before.differs && result.index >= before.index {
		c.n.peerLog.Error("the state of another server differs from this one's: run weir cluster concerns", "peer", id, "index", result.index)
	}
}

// applyMajority acts on the hash that a majority of the voters has at an index, and reports whether there is one.
func (c *stateCheck) applyMajority(index uint64, hashes map[fsm.ServerID]fsm.Digest) bool {
	n := c.n
	holders, voters := map[fsm.Digest][]fsm.ServerID{}, 0
	for _, m := range n.configuration() {
		if m.Suffrage != raft.Voter {
			continue
		}
		voters++
		if hash, ok := hashes[fsm.ServerID(m.ID)]; ok {
			holders[hash] = append(holders[hash], fsm.ServerID(m.ID))
		}
	}
	for hash, ids := range holders {
		if 2*len(ids) <= voters {
			continue
		}
		if hash == hashes[n.cfg.ID] {
			c.mu.Lock()
			c.confirmed = max(c.confirmed, index)
			c.mu.Unlock()
		} else if inContact, _ := n.Contact(); inContact || n.raft.State() == raft.Leader {
			// Stop only if this server is part of the same Raft cluster as that majority, which contact with a leader shows.
			// Otherwise the majority may be a restored cluster, which has the same id but a different log.
			n.stopDiverged(index, ids)
		}
		return true
	}
	return false
}

// stopDiverged also marks the data directory, because its snapshots may hold the wrong state.
func (n *Node) stopDiverged(index uint64, majority []fsm.ServerID) {
	_ = n.latch.report(&FaultError{
		Cause: FaultDiverged, What: fmt.Sprintf("this server's state at entry %d differs from that of the majority %s", index, majority),
		Advice: "copy the data directory for a bug report and test the machine's memory; " +
			"then start the server again, which replaces its state with the leader's",
	})
	if err := n.identity.setDiverged(index); err != nil {
		n.log.Error("cannot mark the data directory as diverged: do not start this server again, but replace it", "error", err)
	}
}

// divergedDirectory is the error for a data directory whose state was found to be wrong.
func divergedDirectory(dir string, id identity) error {
	e := damaged(damagedState, fmt.Sprintf("the state in %s differed from that of the majority at entry %d", dir, id.Diverged), nil)
	e.fault.Cause, e.fault.Advice = FaultDiverged, "use the data directory of another server"
	return e
}

// linger waits for divergedLinger, unless the server is told to stop.
func (n *Node) linger(ctx context.Context) {
	timer := n.cfg.Timers.NewTimer(divergedLinger)
	defer timer.Stop()
	select {
	case <-timer.C():
	case <-ctx.Done():
	case <-n.stopping:
	}
}
