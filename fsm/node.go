package fsm

import (
	"slices"

	"github.com/weir-project/weir/fsm/internal/tree"
)

// A node may write only while it holds a lease, and its work may be reassigned only after that lease has lapsed. Package fence
// measures the time on both sides. The state machine has no clock, and contributes the order of events:
//
//  1. RegisterNode starts an incarnation, and records its lease duration.
//  2. Each Tick lists the incarnations whose heartbeats the leader has received, and stores its log index as their LastTick. The
//     leader acknowledges a heartbeat, which extends the node's lease, only after a tick has accepted the incarnation.
//  3. When an incarnation has had no tick for longer than its lease, the leader proposes ExpireNode with the LastTick that it
//     saw.
//
// If a tick and an expiry race, the log decides. A tick that comes first changes LastTick, so the expiry is rejected. An expiry
// that comes first ends the incarnation, so the tick rejects it and the node gets no acknowledgement. An incarnation never comes
// back: a node that returns registers a new one, which owns nothing.
//
// One tick per term is enough. The leader of that term may then renew the lease without further entries, and
// takes those renewals into account itself. Its successor does not know them; see carryLeases.

// Limits on a registration. The wait before a node's work is reassigned depends only on its lease and clock class, so these
// limits bound it by [LongestWaitMS].
const (
	MinLeaseMS = 200
	MaxLeaseMS = 30_000

	// The clock classes, as in package fence/clock. A node of class ClockBootRaw reads CLOCK_BOOTTIME and CLOCK_MONOTONIC_RAW.
	// One of class ClockMonotonic has only a monotonic clock, whose rate a time daemon may change.
	ClockBootRaw   = 1
	ClockMonotonic = 2

	maxName   = 128
	maxDetail = 1024
)

// MaxTickMS bounds what one tick adds to state-machine time, so that a leader with a broken clock cannot jump it.
const MaxTickMS = 1000

// Reason codes for placements and operators that end without a dispatcher failure.
const (
	EndedByExpiry   = "NODE_EXPIRED"
	EndedByGoodbye  = "NODE_GOODBYE"
	EndedByOperator = "OPERATOR"
	DestinationLost = "DESTINATION_LOST"
	// EndedByGeneration follows a restore or recovery; see [BeginGeneration].
	EndedByGeneration = "NEW_GENERATION"
)

func (m *Tick) apply(s *State, x entryContext) Verdict {
	if s.meta.TickedTerm == x.term {
		s.meta.TimeMS += uint64(min(m.ElapsedMS, MaxTickMS))
	}
	s.meta.TickedTerm = x.term
	v := accepted(Facts{})
	for i := range len(m.Bits) * 8 {
		if m.Bits[i/8]>>(i%8)&1 == 0 {
			continue
		}
		inc := m.Base + Incarnation(i)
		if !s.renewLease(inc, x.index) {
			v.RefusedNames = append(v.RefusedNames, inc)
		}
	}
	s.evictRequests()
	s.markStuck(x)
	return v
}

// renewLease records a tick for the incarnation. It returns false if the incarnation is unknown, fenced or ended.
func (s *State) renewLease(inc Incarnation, index uint64) bool {
	n, ok := s.NodeOf(inc)
	if !ok || n.Status != NodeStatusLive {
		return false
	}
	n.LastTick = index
	s.nodes.put(&s.hash, n) // no index depends on LastTick
	return true
}

// carryLeases makes the first entry of a term the LastTick of every incarnation that the previous leader may have renewed outside
// the log. That leader needed a quorum for each renewal, so all of them began before this entry was appended.
//
// An incarnation without a tick in the previous term was not renewed in it, and keeps its LastTick. A dead node's lease is thus
// extended only once, however often the leader changes.
func (s *State) carryLeases(index uint64) {
	if !s.carriesLeases() {
		return
	}
	for _, n := range slices.Collect(s.Nodes()) {
		if !n.ended() && n.LastTick > s.meta.BeganAt {
			n.LastTick = index
			s.nodes.put(&s.hash, n)
		}
	}
}

func (m *RegisterNode) apply(s *State, x entryContext) Verdict {
	if v := m.check(); !v.OK() {
		return v
	}
	if v := m.checkJoin(s); !v.OK() {
		return v
	}
	if v := m.checkWarmUp(s); !v.OK() {
		return v
	}
	if v := m.checkResizing(s); !v.OK() {
		return v
	}
	if v := s.RequireLevel(Level6); m.Receipts && !v.OK() {
		return v
	}
	if v := m.checkFailsafe(s); !v.OK() {
		return v
	}
	if v := m.checkBarrierSupport(s); !v.OK() {
		return v
	}
	old, known := s.Node(m.Node)
	settings, valid := s.configured(old, m.Declared, nil)
	if !valid.OK() {
		return valid
	}
	if known && !old.ended() {
		if v := m.supersede(s, old, x); !v.OK() {
			return v
		}
	}
	addsLiveNode := !known || old.ended()
	if limit := s.MaxWorkers(); addsLiveNode && s.limitsWorkers() && s.hasLiveWorkers(m.Group, limit) {
		return rejected(LimitReached, limitFacts(limitWorkers, uint64(limit), uint64(limit)))
	}
	if !known && !s.roomForNode(m.Group != "") {
		return rejected(LimitReached, limitFacts(limitNodes, uint64(s.nodes.len()), uint64(s.meta.Policy.MaxNodes)))
	}
	s.recordSurvival(&old, m.BootID)
	s.meta.LastIncarnation++
	n := Node{
		Name: m.Node, Incarnation: s.meta.LastIncarnation, Status: NodeStatusLive, LastTick: x.index,
		RegisteredAt: x.index, RegisteredMS: s.meta.TimeMS, Address: m.Address, LeaseMS: m.LeaseMS,
		ClockClass: m.ClockClass, Protocol: m.Protocol, BootID: m.BootID, LockDevice: m.LockDevice, LockInode: m.LockInode,
		Draining: old.Draining, DrainSince: old.DrainSince, DrainBy: old.DrainBy, DrainFrom: old.DrainFrom,
		NodeSettings: settings, Group: m.Group, WarmUpMS: m.WarmUpMS, Resizable: m.Resizable, Receipts: m.Receipts, FailsafeMS: m.FailsafeMS,
		Barriers: m.Barriers, Checkpoints: m.Checkpoints, CheckpointEveryMS: m.CheckpointEveryMS,
	}
	s.setNode(n)
	s.noteBarrierSupport(&n, x)
	return accepted(nodeFacts(n))
}

func (m *RegisterNode) check() Verdict {
	switch {
	case m.Node == "" || len(m.Node) > maxName || len(m.Address) > maxName || len(m.BootID) > maxName:
		return malformed("node name is empty, or a name is longer than 128 bytes")
	case m.LeaseMS < MinLeaseMS || m.LeaseMS > MaxLeaseMS:
		return malformed("lease is not within 200 ms and 30 s")
	case m.ClockClass != ClockBootRaw && m.ClockClass != ClockMonotonic:
		return malformed("clock class is not known")
	case m.Protocol == 0:
		return malformed("protocol version is missing")
	default:
		return accepted(Facts{})
	}
}

// The names of MaxWorkers and Policy.MaxNodes in a verdict.
const (
	limitWorkers = "live workers of one group (half of max_nodes)"
	limitNodes   = "nodes"
)

// MaxWorkers limits the live workers of one group, so that it cannot shut out the nodes of all others.
func (d *data) MaxWorkers() int { return (int(d.meta.Policy.MaxNodes) + 1) / 2 }

// hasLiveWorkers reports whether a group has at least that many workers that have not ended.
func (s *State) hasLiveWorkers(group string, count int) bool {
	if group == "" || s.ActiveNodeCount() < count {
		return false
	}
	for n := range s.Workers(group) {
		if !n.ended() {
			count--
		}
	}
	return count <= 0
}

// roomForNode reports whether a new name can register. At the limit it evicts the ended node with the lowest incarnation. Ended
// workers go first, and a worker evicts no agent, which may only be down and would lose its labels and pins.
//
// A drain protects an agent's name, since a node that returns should still be drained. A worker's drain only makes it the last
// worker to go: autoscaled workers never return, and their names would fill the cluster.
func (s *State) roomForNode(worker bool) bool {
	undrained := func(n Node) bool { return !n.Draining }
	switch {
	case s.nodes.len() < int(s.meta.Policy.MaxNodes):
		return true
	case !s.evictsWorkersFirst():
		return s.evictOldest(undrained)
	case s.evictOldest(func(n Node) bool { return n.Group != "" && !n.Draining }):
		return true
	case s.evictsDrainedWorkers() && s.evictOldest(func(n Node) bool { return n.Group != "" }):
		return true
	default:
		return !worker && s.evictOldest(undrained)
	}
}

// evictOldest evicts the first eligible node that has ended, and reports whether there was one.
func (s *State) evictOldest(eligible func(Node) bool) bool {
	var oldest Node
	for _, name := range tree.All(&s.endedNodes) {
		if n, _ := s.Node(name); eligible(n) {
			oldest = n
			break
		}
	}
	if oldest.Name == "" {
		return false
	}
	s.evictNode(oldest)
	return true
}

// ended reports whether the node's newest incarnation has expired, shut down or exited.
func (n *Node) ended() bool { return n.Status != NodeStatusLive && n.Status != NodeStatusFenced }

// currentNode returns the node if inc is its newest incarnation and has not ended.
func (s *State) currentNode(name NodeName, inc Incarnation) (Node, Verdict) {
	n, ok := s.Node(name)
	switch {
	case !ok:
		return n, rejected(UnknownNode, Facts{Node: name})
	case n.Incarnation != inc:
		return n, rejected(StaleIncarnation, nodeFacts(n))
	case n.ended():
		return n, rejected(NodeExpired, nodeFacts(n))
	default:
		return n, accepted(nodeFacts(n))
	}
}

func (m *FenceNode) apply(s *State, _ entryContext) Verdict {
	if len(m.Why) > maxDetail {
		return malformed("the reason for a fence is longer than 1024 bytes")
	}
	inc := m.Incarnation
	if known, ok := s.Node(m.Node); ok && inc == 0 {
		inc = known.Incarnation
	}
	n, v := s.currentNode(m.Node, inc)
	if !v.OK() {
		return v
	}
	if n.Status == NodeStatusFenced {
		return rejected(NodeFenced, nodeFacts(n))
	}
	n.Status, n.FenceWhy = NodeStatusFenced, m.Why
	s.setNode(n)
	return accepted(nodeFacts(n))
}

func (m *ExpireNode) apply(s *State, x entryContext) Verdict {
	n, v := s.currentNode(m.Node, m.Incarnation)
	if !v.OK() {
		return v
	}
	if n.LastTick != m.ExpectTick {
		return rejected(StaleExpire, nodeFacts(n))
	}
	s.endIncarnation(n, NodeStatusExpired, endCause{reason: EndedByExpiry, detail: "its lease is over"}, x)
	return accepted(nodeFacts(n))
}

func (m *Goodbye) apply(s *State, x entryContext) Verdict {
	if r, ok := s.stragglers.get(m.Incarnation); ok && r.Node == m.Node {
		return s.forgetStraggler(r)
	}
	n, v := s.currentNode(m.Node, m.Incarnation)
	if !v.OK() {
		return v
	}
	for i := range m.Stopped {
		p := &m.Stopped[i]
		if row, ok := s.Dispatcher(p.Dispatcher); ok && matches(row, m.Incarnation, p.Epoch) && p.HasPosition && p.Position.Valid() {
			row.Position = s.stoppedAt(row, p.Position)
			s.setDispatcher(row)
		}
	}
	s.endIncarnation(n, NodeStatusGone, endCause{reason: EndedByGoodbye, detail: "planned stop"}, x)
	return accepted(nodeFacts(n))
}

// endIncarnation permanently ends an incarnation and its placements, in dispatcher order. Operators that were waiting for it
// to stop proceed; Moves, and splits and merges of shards, that have it as a destination are aborted.
func (s *State) endIncarnation(n Node, status NodeStatus, why endCause, x entryContext) {
	lost := s.lossOf(n, why)
	switch {
	case !s.recordsShardRuns(&n) || !crashed(&n, why):
	case s.recordsLosses():
		s.recordLoss(&n, why)
	default:
		s.replayCrash(n, why)
	}
	s.endWarmUpsOn(&n, why, x)
	if status == NodeStatusExpired {
		s.recordStraggler(&n, why)
	}
	n.Status, n.EndedAt = status, x.index
	s.setNode(n)
	// The loops change both indexes, so they iterate over copies.
	placed, incoming := s.placed.clone(), s.operatorsByDest.clone()
	for id := range placed.of(uint64(n.Incarnation)) {
		if row, ok := s.Dispatcher(DispatcherID(id)); ok && row.Incarnation == n.Incarnation {
			s.endWithNode(row, lost, why, x)
		}
	}
	for id := range incoming.of(uint64(n.Incarnation)) {
		if op, ok := s.operators.get(OpID(id)); ok && !op.Aborting {
			s.abort(op, OpFailed, endCause{reason: DestinationLost, detail: "the destination " + string(n.Name) + " was lost"}, x)
		}
	}
}
