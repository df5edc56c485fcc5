package raftnode

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"sync/atomic"

	"github.com/hashicorp/go-hclog"
)

// A disk can return other data than was written. Raft assumes that it does not, so every read is verified (checkedlog.go,
// snapshotfiles.go), and the response depends on what is damaged:
//
//   - Applied entries or a snapshot of a running server: the state in memory is still correct, so a new snapshot replaces them
//     (repairFromMemory).
//   - An entry that a running server has yet to apply: the server stops (stopIfNeeded).
//   - Needed entries or the newest snapshot, found at startup: the server replaces them with the leader's state (repair.go).
//   - The term, the vote or the identity: no other server has a copy, so the server must be replaced.

// damageExtent decides whether a server can repair its data directory.
type damageExtent uint8

const (
	// damagedState affects only the log and the snapshots, which the leader can replace.
	damagedState damageExtent = iota + 1
	// damagedVotes may affect the term, the vote or the identity. No other server knows what this one has promised in an
	// election, so it must not take part under its id again.
	damagedVotes
)

// damageError reports a data directory that a server cannot start from.
type damageError struct {
	fault  *FaultError
	extent damageExtent
}

func damaged(extent damageExtent, what string, err error) *damageError {
	advice := repairRejoin + "; if it is the only server, restore a backup"
	return &damageError{extent: extent, fault: &FaultError{Cause: FaultDamaged, What: what, Err: err, Advice: advice}}
}

// Error describes the damage and the remedy.
func (e *damageError) Error() string { return e.fault.Error() }

// Unwrap returns the fault, which has the exit code.
func (e *damageError) Unwrap() error { return e.fault }

// cause describes the damage without the remedy.
func (e *damageError) cause() error {
	if e.fault.Err == nil {
		return errors.New(e.fault.What)
	}
	return fmt.Errorf("%s: %w", e.fault.What, e.fault.Err)
}

// damagedEntryError reports a log entry that cannot be read as it was stored.
type damagedEntryError struct {
	index uint64
	err   error
}

// Error names the entry.
func (e *damagedEntryError) Error() string {
	return fmt.Sprintf("log entry %d is damaged on this server's disk: %v", e.index, e.err)
}

// damageReport collects the damage that the reads of a running server find, until it is repaired.
type damageReport struct {
	entry    atomic.Pointer[damagedEntryError] // the one with the highest index
	snapshot atomic.Pointer[damageError]
	repairs  atomic.Uint64
}

func (r *damageReport) noteEntry(e *damagedEntryError) {
	for {
		known := r.entry.Load()
		if known != nil && known.index >= e.index || r.entry.CompareAndSwap(known, e) {
			return
		}
	}
}

func (r *damageReport) noteSnapshot(e *damageError) {
	if r != nil {
		r.snapshot.CompareAndSwap(nil, e)
	}
}

func (r *damageReport) repaired(log hclog.Logger, damage error) {
	r.repairs.Add(1)
	log.Error("repaired damaged data on this server: check its disk and memory", "damage", damage.Error())
}

// stopIfNeeded stops the server if it has yet to apply a damaged entry. The library panics when it cannot read a committed entry,
// so the calling goroutine exits instead of returning the error, as in [stableStore.write]. The next start repairs the log.
func (n *Node) stopIfNeeded(e *damagedEntryError) {
	if e.index <= n.machine.Applied() || !n.stable.running.Load() {
		return
	}
	_ = n.latch.report(&FaultError{
		Cause: FaultStore, What: "an entry that this server has yet to apply is damaged", Err: e,
		Advice: "restart the server, which then replaces its log with the leader's state; check its disk and memory",
	})
	runtime.Goexit()
}

// repairFromMemory replaces a damaged snapshot, or damaged entries that are applied, with a new snapshot of the state in memory.
// A follower that needs those entries then gets the snapshot.
func (n *Node) repairFromMemory(ctx context.Context) error {
	found := n.disk.found
	entry, snapshot := found.entry.Load(), found.snapshot.Load()
	if entry != nil && entry.index > n.machine.Applied() {
		entry = nil // Raft stops the server if it needs the entry
	}
	if entry == nil && snapshot == nil {
		return nil
	}
	if err := n.Snapshot(ctx); err != nil {
		return err
	}
	covered, err := checkNewestSnapshot(n.disk.snaps)
	if err != nil {
		return err
	}
	if snapshot != nil {
		if _, err := n.disk.snaps.removeDamaged(); err != nil {
			return err
		}
		found.snapshot.Store(nil)
		found.repaired(n.log, snapshot.cause())
	}
	if entry != nil && entry.index <= covered {
		if err := n.snaps.logs.DeleteRange(1, entry.index); err != nil {
			return err
		}
		found.entry.CompareAndSwap(entry, nil)
		found.repaired(n.log, entry)
	}
	return nil
}

// watchDamage repairs the damage that reads have found, until the context ends.
func (n *Node) watchDamage(ctx context.Context) {
	if n.disk == nil {
		return
	}
	for range n.every(ctx, watchPeriod) {
		if err := n.repairFromMemory(ctx); err != nil && ctx.Err() == nil {
			n.peerLog.Error("this server's disk holds damaged data, which cannot be replaced yet", "error", err)
		}
	}
}
