package leader

import (
	"context"
	"slices"

	"github.com/weir-project/weir/fence/clock"
	"github.com/weir-project/weir/fsm"
)

// A changefeed's watermark is the position up to which all of its changes are at the sink. The source discards its log up to
// there, so a watermark that is too high loses data.
//
// Replicating the position of every dispatcher would fill the Raft log. Each heartbeat instead carries the minimum position of
// the changefeed's running set on that node, with a hash of the set. Once per checkpointEvery, the leader proposes the lowest
// of:
//
//   - the minimum of each node that runs a part of the changefeed;
//   - the stored positions of the dispatchers that are not running;
//   - the position before the first open barrier.
//
// A minimum is valid only for the set over which it was taken. The command therefore includes each node's set hash, and Apply
// rejects it if a set has changed. If a heartbeat describes an earlier set, setHistory converts its minimum.
//
// A group's watermark advances in the same way, from the numbers that its shards report. A shard that joins a set has not reported
// one yet, so a minimum over an earlier set counts only if shards have merely left it.
//
// The holder of a watermark is whichever of these limits it. The leader records it for status displays.

// HolderKind classifies what holds back a watermark.
type HolderKind uint8

// The kinds of holders.
const (
	// HolderDispatcher is a dispatcher that is not running, and so counts with its stored position.
	HolderDispatcher HolderKind = iota + 1
	// HolderBarrier is an open barrier.
	HolderBarrier
	// HolderNode is the node with the slowest dispatcher.
	HolderNode
	// HolderUnheard is a node that has not reported a minimum position in this term.
	HolderUnheard
	// HolderSet is a node whose running set differs from the state's, as when reports are in flight.
	HolderSet
)

// String returns the name of the kind.
func (k HolderKind) String() string {
	switch k {
	case HolderDispatcher:
		return "dispatcher"
	case HolderBarrier:
		return "barrier"
	case HolderNode:
		return "node"
	case HolderUnheard:
		return "node-not-heard"
	case HolderSet:
		return "node-set-differs"
	default:
		return "unset"
	}
}

// Holder identifies what holds back a changefeed's watermark.
type Holder struct {
	Kind HolderKind
	// Dispatcher and Phase are set for a dispatcher, Barrier for a barrier, and Node and Incarnation if a node is involved. A group's
	// worker also names its slowest shard in Dispatcher.
	Dispatcher  fsm.DispatcherID
	Phase       fsm.Phase
	Barrier     fsm.BarrierKey
	Node        fsm.NodeName
	Incarnation fsm.Incarnation
	// At is the holder's bound on the watermark, or zero if the node has not reported one.
	At fsm.Position
}

// holderRecord is a holder and the time at which it became the holder.
type holderRecord struct {
	Holder
	since clock.Reading
	// watermark is the last observed value, and advancedAt is when it was first observed.
	watermark  fsm.Position
	advancedAt clock.Reading
	// completeAt is when every shard of a group last had a number.
	completeAt clock.Reading
}

// watermarkLoop periodically advances the watermarks.
func (r *leaderTerm) watermarkLoop(ctx context.Context) error {
	return r.every(ctx, checkpointEvery, func(ctx context.Context) error {
		var retry []fsm.ChangefeedID
		for try := range checkpointTries {
			view := r.fresh()
			if !r.owns(view) || r.isClosed() {
				return nil
			}
			if try == 0 {
				r.releaseLogs(view)
			}
			commands := r.checkpointCommands(view, retry, try == 0)
			retry = r.proposeCheckpoints(ctx, commands)
			if len(retry) == 0 {
				return nil
			}
		}
		return nil
	})
}

// checkpointCommands returns the commands that advance the watermarks of all changefeeds, or only of the listed ones.
func (r *leaderTerm) checkpointCommands(view *fsm.View, only []fsm.ChangefeedID, all bool) []fsm.Command {
	var commands []fsm.Command
	now, holders := r.cfg.Clock.Now(), make(map[fsm.ChangefeedID]holderRecord)
	for feed := range view.ChangefeedsAndGroups() {
		if feed.Status == fsm.ChangefeedIsRemoving || feed.Status == fsm.ChangefeedIsCreating || (!all && !slices.Contains(only, feed.ID)) {
			continue
		}
		cmd, holder := r.bound(view, feed)
		holders[feed.ID] = holderRecord{holder, now, feed.Watermark, now, now}
		if cmd != nil {
			commands = append(commands, cmd)
		}
	}
	r.recordHolders(holders, all)
	return commands
}

// hearsNumbers reports whether a group's worker sends its running set, which it does once a shard has reported a number.
func (r *leaderTerm) hearsNumbers(view *fsm.View, group fsm.ChangefeedID) bool {
	for inc := range view.RunningIncarnations(group) {
		if c := r.peer(inc); c != nil {
			if _, heard := c.runningSet(group); heard {
				return true
			}
		}
	}
	return false
}

// bound returns the command that advances a changefeed's watermark as far as possible, and the holder that limits it. The
// command is nil if the watermark cannot advance.
func (r *leaderTerm) bound(view *fsm.View, feed fsm.Changefeed) (*fsm.AdvanceCheckpoint, Holder) {
	to, holder := storedBound(view, feed)
	cmd := &fsm.AdvanceCheckpoint{Changefeed: feed.ID, Run: feed.Run}
	for inc := range view.RunningIncarnations(feed.ID) {
		least, node := r.nodeMinimum(view, &feed, inc)
		if node.Kind != HolderNode {
			return nil, node
		}
		_, hash := view.RunningSet(feed.ID, inc)
		cmd.Nodes = append(cmd.Nodes, fsm.NodeMinimum{Incarnation: inc, SetHash: hash, Minimum: least})
		if holder.Kind == 0 || least.Less(to) {
			to, holder = least, node
		}
	}
	if holder.Kind == 0 || !feed.Watermark.Less(to) {
		return nil, holder
	}
	cmd.To = to
	return cmd, holder
}

// storedBound returns the bound that the replicated state puts on a watermark. The holder's kind is zero if there is none.
func storedBound(view *fsm.View, feed fsm.Changefeed) (fsm.Position, Holder) {
	at, f := view.CheckpointBound(feed)
	h := Holder{Dispatcher: f.Dispatcher, Node: f.Node, Incarnation: f.Incarnation, At: at}
	if f.Dispatcher != 0 {
		row, _ := view.Dispatcher(f.Dispatcher)
		h.Kind, h.Phase = HolderDispatcher, row.Phase
		return at, h
	}
	for b := range view.Barriers(feed.ID) {
		if !b.OfGroup() {
			h.Kind, h.Barrier = HolderBarrier, b.Key
		}
		break
	}
	return at, h
}

// nodeMinimum returns the minimum position of a changefeed's running set on a node, as of its latest heartbeat.
func (r *leaderTerm) nodeMinimum(view *fsm.View, feed *fsm.Changefeed, inc fsm.Incarnation) (fsm.Position, Holder) {
	n, _ := view.NodeOf(inc)
	h := Holder{Kind: HolderUnheard, Node: n.Name, Incarnation: inc}
	c := r.peer(inc)
	if c == nil {
		return fsm.Position{}, h
	}
	set, heard := c.runningSet(feed.ID)
	_, hash := view.RunningSet(feed.ID, inc)
	least, known := set.Minimum, heard && set.SetHash == hash
	c.history.record(view, feed.ID, inc)
	if heard && !known {
		least, known = c.history.currentMinimum(set)
		hasNewShard := feed.IsGroup() && least != set.Minimum
		known = known && !hasNewShard
	}
	h.Dispatcher = set.Slowest
	switch {
	case known:
		h.Kind, h.At = HolderNode, least
	case heard:
		h.Kind = HolderSet
	}
	return least, h
}

// proposeCheckpoints returns the changefeeds to retry: those whose command was rejected because the state had changed.
func (r *leaderTerm) proposeCheckpoints(ctx context.Context, commands []fsm.Command) (retry []fsm.ChangefeedID) {
	for batch := range slices.Chunk(commands, perProposal) {
		verdicts, err := r.propose(ctx, byLeader, batch...)
		if err != nil || len(verdicts) != len(batch) {
			r.log.Debug("watermarks not applied; will retry", "error", err)
			return nil
		}
		for i, v := range verdicts {
			if v.OK() {
				r.counters.checkpoints.Add(1)
				continue
			}
			r.counters.checkpointsRefused.Add(1)
			if cmd, ok := batch[i].(*fsm.AdvanceCheckpoint); ok {
				retry = append(retry, cmd.Changefeed)
			}
		}
	}
	return retry
}

// recordHolders stores the holders, keeping the timestamps of unchanged holders and watermarks.
func (r *leaderTerm) recordHolders(latest map[fsm.ChangefeedID]holderRecord, all bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for feed, h := range latest {
		old, ok := r.holders[feed]
		if ok && old.same(h) {
			h.since = old.since
		}
		if ok && old.watermark == h.watermark {
			h.advancedAt = old.advancedAt
			if !h.hasAllNumbers() {
				h.completeAt = old.completeAt
			}
		}
		latest[feed] = h
		if !all {
			r.holders[feed] = h
		}
	}
	if all {
		r.holders = latest
	}
}

// same reports whether both records have the same holder, ignoring its position.
func (h holderRecord) same(o holderRecord) bool {
	return h.Kind == o.Kind && h.Dispatcher == o.Dispatcher && h.Barrier == o.Barrier && h.Incarnation == o.Incarnation
}

func (h holderRecord) hasAllNumbers() bool { return h.Kind == HolderNode && h.At.TS > 0 }

// watermarkIsStuck reports whether a group's watermark is held by a shard whose number does not rise, or by one that has no owner.
func (r *leaderTerm) watermarkIsStuck(group fsm.ChangefeedID) bool {
	h, _ := r.heldBy(group)
	if h.hasAllNumbers() {
		return !h.watermark.Less(h.At)
	}
	return h.Kind == HolderDispatcher && h.Phase == fsm.Absent
}

// heldBy returns the holder of a watermark, if known.
func (r *leaderTerm) heldBy(feed fsm.ChangefeedID) (holderRecord, bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	h, ok := r.holders[feed]
	return h, ok && h.Kind != 0
}
