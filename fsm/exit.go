package fsm

// The work of a node that stops sending heartbeats is normally reassigned only after its lease has expired, because the node
// might be partitioned and still writing. A process that has exited cannot write, so proof of an exit allows a much faster
// failover. Two processes can give that proof:
//
//   - the successor, which holds the lock on the data directory. A process holds that lock until it exits, and registers
//     with the host's boot id and the lock file's device and inode. No two live processes can present the same triple.
//   - a witness on the same host: an agent's parent, which has reaped the process, or a worker that finds another's lock free.
//
// Both proofs name the incarnation that has exited, so a delayed proof never ends a later incarnation.
//
// A write that the process sent just before it exited may still take effect. That is harmless at a sink that checks fencing
// tokens. For any other sink, the leader first waits for the sink's maximum write time. The state machine has no clock, so the
// leader records in the command how long it has waited, and Apply checks that this is enough.

// Exit is evidence that an incarnation's process has exited.
type Exit struct {
	// Incarnation is zero if there is no evidence.
	Incarnation Incarnation
	// WaitedMS is how long the leader has waited since it learned of the exit. The proposer sets it, and request
	// deduplication ignores it.
	//
	// A group has no sink to wait for; its witness does the waiting. For a worker, the field therefore dates the crash: it is the
	// time since the leader lost sight of the worker.
	WaitedMS uint32
}

// ReportExit ends an incarnation whose exit was observed by a witness.
type ReportExit struct {
	Node   NodeName
	BootID string // with which the node has registered
	Exit   Exit
	// Shard names the shard whose code has ended the process, and Cause says how, as far as the process has left that for its witness.
	Shard, Cause string
}

// The reason code and details recorded for the placements of a node that exited without a graceful shutdown.
const (
	EndedByExit = "NODE_EXITED"

	seenBySuccessor = "its process has ended: the next one holds its lock"
	seenByParent    = "its process has ended: its parent has waited for it"
	seenByWitness   = "its process has exited, as another one on its machine has reported"
)

// EffectMS returns how long an incarnation's in-flight writes may take effect after its process exits: the largest
// SinkMaxWriteMS among its unfenced sinks.
func (d *data) EffectMS(inc Incarnation) uint32 {
	longest := uint32(0)
	for row := range d.DispatchersOn(inc) {
		if feed, ok := d.ChangefeedByID(ChangefeedID(d.feedOf(row))); ok && !feed.SinkFenced {
			longest = max(longest, feed.SinkMaxWriteMS)
		}
	}
	return longest
}

// checkExitWait rejects an exit while the process's in-flight writes may still take effect.
func (s *State) checkExitWait(n Node, e Exit) Verdict {
	if want := s.EffectMS(n.Incarnation); e.WaitedMS < want {
		return rejected(ExitTooRecent, exitWaitFacts(n, e.WaitedMS, want))
	}
	return accepted(nodeFacts(n))
}

// supersede ends the incarnation that holds the name, if the new process proves that it has exited by holding the same lock.
func (m *RegisterNode) supersede(s *State, old Node, x entryContext) Verdict {
	locked := m.BootID != "" && m.LockInode != 0 &&
		m.BootID == old.BootID && m.LockDevice == old.LockDevice && m.LockInode == old.LockInode
	if m.Gone.Incarnation != old.Incarnation || !locked {
		return rejected(NodeLive, nodeFacts(old))
	}
	v := s.checkExitWait(old, m.Gone)
	if v.OK() {
		s.endIncarnation(old, NodeStatusExited, endCause{reason: EndedByExit, detail: seenBySuccessor}, x)
	}
	return v
}

func (m *ReportExit) hasEvidence() bool { return m.Shard != "" || m.Cause != "" }

func (m *ReportExit) apply(s *State, x entryContext) Verdict {
	if v := s.RequireLevel(Level6); m.hasEvidence() && !v.OK() {
		return v
	}
	r, isStraggler := s.stragglers.get(m.Exit.Incarnation)
	sameProcess := r.Node == m.Node && m.BootID != "" && m.BootID == r.BootID
	if isStraggler && sameProcess {
		return s.forgetStraggler(r)
	}
	n, v := s.currentNode(m.Node, m.Exit.Incarnation)
	if !v.OK() {
		return v
	}
	if m.BootID == "" || m.BootID != n.BootID {
		return rejected(NodeLive, nodeFacts(n))
	}
	v = s.checkExitWait(n, m.Exit)
	if v.OK() {
		why := endCause{reason: EndedByExit, detail: seenByParent}
		if s.recordsShardRuns(&n) {
			why.detail, why.agoMS = seenByWitness, min(m.Exit.WaitedMS, n.LeaseMS)
			why.culprit, why.exitCause = m.Shard, truncateUTF8(m.Cause)
		}
		s.endIncarnation(n, NodeStatusExited, why, x)
	}
	return v
}
