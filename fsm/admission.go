package fsm

import (
	"github.com/weir-project/weir/fsm/internal/tree"
)

// Users, the scheduler and schema changes all request changes to dispatchers, concurrently and through any server. If two of
// those changes ran at once, a dispatcher could be started on two nodes, or be revived after its table was dropped.
//
// Each dispatcher therefore has one slot, and an operator occupies that slot from its admission until it finishes. A request is
// decided in three steps:
//
//  1. AdmitOperator.apply validates the request and resolves its names. The request's kind selects a column of admissionTable.
//  2. slotOf classifies the dispatcher by the content of its slot, which selects a row.
//  3. admit performs the action in that cell: it starts an operator, replaces the running one by a removal, or rejects the
//     request and names the operator that is in its way.
//
// The check and the update happen in one call of Apply, so of any number of racing requests, the first in the log wins. Checking
// on the leader before proposing would not be enough: two requests could both pass the check before either is committed, or pass
// it on two successive leaders.

// Slot is a row of the admission table: the operator in a dispatcher's slot or, if the slot is empty, the state of its
// placement.
type Slot uint8

// The rows of the admission table.
const (
	SlotFreeAbsent  Slot = iota + 1 // no operator, not placed
	SlotFreeRunning                 // no operator, running
	SlotAdd
	SlotMoveOrigin      // Move, the origin is stopping
	SlotMoveDestination // Move, the destination is starting
	SlotSplit           // the parent is stopping, or the children are warming up
	SlotMerge           // a source, stopping or stopped, or the children are warming up
	SlotStop            // stopping because the changefeed was paused or has failed
	SlotAborting        // any operator that has been cancelled
	SlotRemove
	SlotHeld        // no operator, absent, a running removal holds (part of) the range
	SlotMoveWarming // Move, the origin runs while the destination warms up
)

// String returns the row's name.
func (s Slot) String() string {
	return enumName([]string{
		SlotFreeAbsent: "free/absent", SlotFreeRunning: "free/running", SlotAdd: "add",
		SlotMoveOrigin: "move/origin-stopping", SlotMoveDestination: "move/destination-starting", SlotSplit: "split",
		SlotMerge: "merge", SlotStop: "stop", SlotAborting: "aborting", SlotRemove: "remove", SlotHeld: "held",
		SlotMoveWarming: "move/destination-warming",
	}, s)
}

// RequestKind is a column of the admission table: the kind of request made for a dispatcher.
type RequestKind uint8

// The columns of the admission table.
const (
	RequestAdd        RequestKind = iota + 1
	RequestMove                   // from a named node, or from any owner
	RequestMoveAbsent             // a move without an origin, which requires the dispatcher to be absent
	RequestSplit
	RequestMerge // as one of its sources
	RequestRemove
	RequestDrop // its table is dropped or its changefeed removed
	RequestCancel
)

// String returns the column's name.
func (a RequestKind) String() string {
	return enumName([]string{
		RequestAdd: "add", RequestMove: "move", RequestMoveAbsent: "move-from-nowhere", RequestSplit: "split", RequestMerge: "merge",
		RequestRemove: "remove", RequestDrop: "drop", RequestCancel: "cancel",
	}, a)
}

// rule is the action in a cell of the admission table.
type rule uint8

const (
	admitAdd      rule = iota + 1 // start on the destination
	admitMove                     // stop the origin, then start on the destination
	admitSplit                    // stop the parent, then replace it by its children
	mergeable                     // may be a source; the Merge is admitted if all are
	rejectIdle                    // NOT_RUNNING
	rejectExists                  // OPERATOR_EXISTS, with the operator in the slot
	rejectOwned                   // ALREADY_OWNED, with the owner
	rejectNotOwn                  // NOT_OWNER: the dispatcher has no owner
	rejectHeld                    // RANGE_REMOVING, with the removal
	deleteAtOnce                  // there is no placement to stop first
	replaceInSlot                 // a removal takes over the slot atomically
	sameRemoval                   // return the running removal; a drop sets its Drop flag
	abortInSlot                   // the dispatcher becomes absent once its stop is confirmed
	abortAgain                    // already aborting: same verdict, no change
	noCancel                      // NOT_CANCELLABLE
	nothingToStop                 // NO_SUCH_OPERATOR, or OPERATOR_FINISHED
)

// admissionTable maps a dispatcher's slot and a request to an action. This table alone enforces that a dispatcher has at most one
// operator. Request kinds are numbered from 1, so the first cell of each row is unused.
func admissionTable() [SlotMoveWarming + 1][RequestCancel + 1]rule {
	const (
		exists = rejectExists
		swap   = replaceInSlot
	)
	return [SlotMoveWarming + 1][RequestCancel + 1]rule{
		//                   add          move          move from    split       merge      remove        drop          cancel
		//                                              nowhere
		SlotFreeAbsent:      {0, admitAdd, rejectNotOwn, admitAdd, rejectIdle, mergeable, deleteAtOnce, deleteAtOnce, nothingToStop},
		SlotFreeRunning:     {0, rejectOwned, admitMove, rejectOwned, admitSplit, mergeable, swap, swap, nothingToStop},
		SlotAdd:             {0, exists, exists, exists, exists, exists, swap, swap, abortInSlot},
		SlotMoveWarming:     {0, exists, exists, exists, exists, exists, swap, swap, abortInSlot},
		SlotMoveOrigin:      {0, exists, exists, exists, exists, exists, swap, swap, abortInSlot},
		SlotMoveDestination: {0, exists, exists, exists, exists, exists, swap, swap, abortInSlot},
		SlotSplit:           {0, exists, exists, exists, exists, exists, swap, swap, abortInSlot},
		SlotMerge:           {0, exists, exists, exists, exists, exists, swap, swap, abortInSlot},
		SlotStop:            {0, exists, exists, exists, exists, exists, swap, swap, noCancel},
		SlotAborting:        {0, exists, exists, exists, exists, exists, swap, swap, abortAgain},
		SlotRemove:          {0, exists, exists, exists, exists, exists, sameRemoval, sameRemoval, noCancel},
		SlotHeld:            {0, rejectHeld, rejectHeld, rejectHeld, rejectHeld, rejectHeld, deleteAtOnce, deleteAtOnce, nothingToStop},
	}
}

// Cell names a cell of the admission table.
type Cell struct {
	Slot Slot
	// Ask is the kind of the request, which selects the column.
	Ask RequestKind
}

// String formats the cell as "row x column".
func (c Cell) String() string { return c.Slot.String() + " x " + c.Ask.String() }

// AdmissionCells lists every cell of the admission table, for tests that must reach them all.
func AdmissionCells() []Cell {
	var cells []Cell
	for slot := SlotFreeAbsent; slot <= SlotMoveWarming; slot++ {
		for request := RequestAdd; request <= RequestCancel; request++ {
			cells = append(cells, Cell{slot, request})
		}
	}
	return cells
}

// TraceAdmissions calls f for each cell that Apply looks up. It is for tests and does not affect verdicts.
func (s *State) TraceAdmissions(f func(Cell)) { s.trace = f }

// slotOf returns the dispatcher's row in the admission table.
func (s *State) slotOf(row Dispatcher) Slot {
	op, inSlot := s.operators.get(row.Slot)
	if !inSlot {
		if row.Phase == Running {
			return SlotFreeRunning
		}
		if _, held := s.HeldBy(row); held {
			return SlotHeld
		}
		return SlotFreeAbsent
	}
	switch {
	case op.Kind == OpRemove:
		return SlotRemove
	case op.Aborting:
		return SlotAborting
	case op.Kind == OpStop:
		return SlotStop
	case op.Kind == OpSplit:
		return SlotSplit
	case op.Kind == OpMerge:
		return SlotMerge
	case op.Kind == OpAdd:
		return SlotAdd
	case op.Warming:
		return SlotMoveWarming
	case row.Phase == Starting:
		return SlotMoveDestination
	default:
		return SlotMoveOrigin
	}
}

// admissionArgs holds the resolved arguments of a request.
type admissionArgs struct {
	kind    OperatorKind
	from    NodeName
	fromAny bool
	to      Node
	spans   []Span
	targets []Destination
	drop    bool // the removal is part of dropping a table
	cancel  OpID
	// reshard is the request if it splits or merges shards, and group is then their group.
	reshard *Reshard
	group   *Changefeed
}

// admit looks up the request's cell and performs its action.
func (s *State) admit(row Dispatcher, request RequestKind, a admissionArgs, x entryContext) Verdict {
	slot := s.slotOf(row)
	if s.trace != nil {
		s.trace(Cell{slot, request})
	}
	inSlot, _ := s.operators.get(row.Slot)
	conflict := operatorFacts(inSlot)
	conflict.Dispatcher = row.ID // a merge holds several dispatchers; report the requested one
	switch admissionTable()[slot][request] {
	case admitAdd:
		return s.startAdd(row, a, x)
	case admitMove:
		return s.startMove(row, a, x)
	case admitSplit:
		return s.startSplit(row, a, x)
	case mergeable:
		return accepted(Facts{})
	case rejectIdle:
		return rejected(NotRunning, s.ownerFacts(row))
	case rejectExists:
		return rejected(OperatorExists, conflict)
	case rejectOwned:
		return rejected(AlreadyOwned, s.ownerFacts(row))
	case rejectNotOwn:
		return rejected(NotOwner, s.ownerFacts(row))
	case rejectHeld:
		holder, _ := s.HeldBy(row)
		f := operatorFacts(holder)
		f.Dispatcher = row.ID
		return rejected(RangeRemoving, f)
	case deleteAtOnce:
		return accepted(operatorFacts(s.removeAbsent(row, a.drop, x)))
	case replaceInSlot:
		return accepted(operatorFacts(s.replaceWithRemoval(row, a.drop, x)))
	case sameRemoval:
		return accepted(operatorFacts(s.upgradeToDrop(inSlot, a.drop)))
	case abortInSlot:
		s.abort(inSlot, OpCanceled, endCause{reason: "CANCELED", detail: prefixed("by ", x.by)}, x)
		return accepted(cancelFacts(inSlot, OpCanceled))
	case abortAgain:
		return accepted(cancelFacts(inSlot, inSlot.AbortResult))
	case noCancel:
		return rejected(NotCancellable, conflict)
	case nothingToStop:
		return s.notRunning(a.cancel)
	default:
		return malformed("operator kind is not one that can be asked for")
	}
}

// cancelFacts describes a cancelled operator and the result it will finish with.
func cancelFacts(op Operator, result OpResult) Facts {
	f := operatorFacts(op)
	f.Result = result
	return f
}

// upgradeToDrop records that a running removal has become part of dropping the dispatcher's table.
func (s *State) upgradeToDrop(op Operator, drop bool) Operator {
	if drop && !op.Drop {
		op.Drop = true
		s.setOperator(op)
	}
	return op
}

// ownerFacts describes a dispatcher and its current placement, if it has one.
func (s *State) ownerFacts(row Dispatcher) Facts {
	f := Facts{Dispatcher: row.ID, Epoch: row.Epoch, Incarnation: row.Incarnation}
	if n, ok := s.NodeOf(row.Incarnation); ok && row.Phase != Absent {
		f.Node = n.Name
	}
	return f
}

// A request can be wrong in several ways, and the first failed check determines the reason that the client sees. The order is:
// unknown names, expected epoch, changefeed status, admission table, limits.
func (m *AdmitOperator) apply(s *State, x entryContext) Verdict {
	request, v := m.classify()
	if !v.OK() {
		return v
	}
	if request == RequestMerge {
		return s.admitMerge(m, x)
	}
	row, ok := s.Dispatcher(m.Dispatcher)
	if !ok {
		return rejected(UnknownDispatcher, Facts{Dispatcher: m.Dispatcher})
	}
	a := admissionArgs{kind: m.Op, from: m.From, fromAny: m.FromAny, spans: m.Spans}
	if len(m.SplitKeys) > 0 {
		a.spans = row.Span.Cut(m.SplitKeys)
	}
	if v := m.resolveNodes(s, &a); !v.OK() {
		return v
	}
	if m.ExpectEpoch != 0 && m.ExpectEpoch != row.Epoch {
		return rejected(EpochMismatch, s.ownerFacts(row))
	}
	if v := s.checkFeedOf(row, request); !v.OK() {
		return v
	}
	return s.admit(row, request, a, x)
}

// classify returns the request's column in the admission table. It rejects a request whose fields do not fit its kind.
func (m *AdmitOperator) classify() (RequestKind, Verdict) {
	nodes := m.To != "" || m.From != "" || m.FromAny
	spans := len(m.Spans)+len(m.SplitKeys)+len(m.Targets) > 0
	one := m.Dispatcher != 0 && len(m.Sources) == 0
	switch {
	case m.Op == OpAdd && one && !spans && m.To != "" && m.From == "" && !m.FromAny:
		return RequestAdd, accepted(Facts{})
	case m.Op == OpMove && one && !spans && m.To != "" && (m.From == "" || !m.FromAny):
		if m.From == "" && !m.FromAny {
			return RequestMoveAbsent, accepted(Facts{})
		}
		return RequestMove, accepted(Facts{})
	case m.Op == OpRemove && one && !spans && !nodes:
		return RequestRemove, accepted(Facts{})
	case m.Op == OpSplit && one && !nodes && m.validSplit():
		return RequestSplit, accepted(Facts{})
	case m.Op == OpMerge && m.Dispatcher == 0 && !nodes && !spans:
		return RequestMerge, accepted(Facts{})
	default:
		return 0, malformed("an add names a destination; a move names a destination and a named, any or no origin; a split names " +
			"at most 256 spans, or the keys between them, and a target for each or for none; " +
			"a merge names its sources alone; a remove names only the dispatcher")
	}
}

// validSplit reports whether a Split gives either spans or split keys, and a target for every child or for none.
func (m *AdmitOperator) validSplit() bool {
	n := len(m.Spans)
	if len(m.SplitKeys) > 0 {
		if n > 0 {
			return false
		}
		n = len(m.SplitKeys) + 1
	}
	return n <= maxSpans && (len(m.Targets) == 0 || len(m.Targets) == n)
}

// resolveNodes rejects a request that names an unknown node, and binds its destinations to their current incarnations. An empty
// name stands for no node, and resolves to the zero Node.
func (m *AdmitOperator) resolveNodes(s *State, a *admissionArgs) Verdict {
	for _, names := range [][]NodeName{{m.From, m.To}, m.Targets} {
		for _, name := range names {
			if _, known := s.Node(name); name != "" && !known {
				return rejected(UnknownNode, Facts{Node: name})
			}
		}
	}
	a.to, _ = s.Node(m.To)
	for _, name := range m.Targets {
		n, _ := s.Node(name)
		a.targets = append(a.targets, Destination{Node: name, Incarnation: n.Incarnation})
	}
	return accepted(Facts{})
}

// checkFeedOf rejects requests that would start work in a changefeed that is stopped or being removed, or start a parked
// shard. For a trigger or a shard, it rejects any request other than Add and Move.
func (s *State) checkFeedOf(row Dispatcher, request RequestKind) Verdict {
	t, _ := s.Table(row.Table)
	feed, _ := s.ChangefeedByID(t.Changefeed)
	starts := request != RequestRemove && request != RequestDrop && request != RequestCancel
	places := request == RequestAdd || request == RequestMove || request == RequestMoveAbsent
	switch {
	case feed.stopped() && starts:
		return rejected(feed.stoppedReason(), feedFacts(feed))
	case feed.Status == ChangefeedIsRemoving && starts:
		return rejected(feed.removingReason(), feedFacts(feed))
	case feed.IsGroup() && !places:
		return rejected(ShardDispatcher, shardFacts(feed, t, row))
	case t.IsParked():
		return rejected(ShardParked, shardFacts(feed, t, row))
	case t.Trigger && !places:
		return rejected(TriggerDispatcher, Facts{Dispatcher: row.ID, Changefeed: feed.Name, ChangefeedID: feed.ID})
	default:
		return accepted(Facts{})
	}
}

// canTakeWork checks that the hold after a restore has passed, that n is live and not draining, and that the policy's limits
// allow another placement and operator.
func (s *State) canTakeWork(n Node) Verdict { return s.canTakeMore(n, 0) }

// canTakeMore is canTakeWork for a node to which the command has already given some placements.
func (s *State) canTakeMore(n Node, given uint32) Verdict {
	p := s.meta.Policy
	incoming, _ := tree.Get(&s.incoming, n.Incarnation)
	load := s.Load(n.Incarnation).Placements + incoming + given
	switch {
	case s.HoldLeftMS() > 0:
		return rejected(OldNodesMayWrite, s.holdFacts())
	case n.Status == NodeStatusFenced:
		return rejected(NodeFenced, nodeFacts(n))
	case n.Status != NodeStatusLive:
		return rejected(NodeExpired, nodeFacts(n))
	case n.Draining:
		return rejected(NodeDraining, nodeFacts(n))
	case load >= p.MaxPlacementsPerNode:
		f := limitFacts("placements on one node", uint64(load), uint64(p.MaxPlacementsPerNode))
		f.Node = n.Name
		return rejected(LimitReached, f)
	case n.Group != "" && uint64(load) >= s.Capacity(&n):
		f := limitFacts(limitShardsPerWorker, uint64(load), s.Capacity(&n))
		f.Node = n.Name
		return rejected(LimitReached, f)
	default:
		return s.roomForOperator()
	}
}

func (s *State) startAdd(row Dispatcher, a admissionArgs, x entryContext) Verdict {
	if v := s.checkAllowed(row, a.to); !v.OK() {
		return v
	}
	if v := s.canTakeWork(a.to); !v.OK() {
		return v
	}
	return accepted(operatorFacts(s.beginAdd(row, a.kind, &a.to, x)))
}

func (s *State) beginAdd(row Dispatcher, kind OperatorKind, to *Node, x entryContext) Operator {
	op := s.newOperator(s.describe(Operator{Kind: kind, To: to.Name, ToIncarnation: to.Incarnation}, row), x)
	op.Epoch = s.place(row, to.Incarnation, op.ID, x)
	s.setOperator(op)
	return op
}

func (s *State) startMove(row Dispatcher, a admissionArgs, x entryContext) Verdict {
	owner, _ := s.NodeOf(row.Incarnation)
	if !a.fromAny && a.from != owner.Name {
		return rejected(NotOwner, s.ownerFacts(row))
	}
	if a.to.Name == owner.Name {
		return rejected(SameNode, s.ownerFacts(row))
	}
	if v := s.checkAllowed(row, a.to); !v.OK() {
		return v
	}
	if b, holds := s.permissionOf(row); holds && !b.Checkpoint {
		return rejected(BarrierWriting, s.barrierFacts(b))
	}
	if v := s.canTakeWork(a.to); !v.OK() {
		return v
	}
	op := s.newOperator(s.describe(Operator{Kind: OpMove, To: a.to.Name, ToIncarnation: a.to.Incarnation}, row), x)
	op.Epoch = row.Epoch
	row.Slot = op.ID
	if a.to.WarmUpMS > 0 {
		s.beginWarmUp(op, row, &a.to)
		return accepted(operatorFacts(op))
	}
	s.setOperator(op)
	s.setPhase(row, Stopping, x)
	return accepted(operatorFacts(op))
}

func (m *CancelOperator) apply(s *State, x entryContext) Verdict {
	a := admissionArgs{cancel: m.Op}
	op, running := s.operators.get(m.Op)
	if !running {
		op, _ = s.finishedOps.get(m.Op)
	}
	row, found := s.Dispatcher(op.Dispatcher)
	if in := s.sourcesIn(op); running && len(in) > 0 { // cancel a Merge through any of its remaining sources
		row, found = in[0], true
	}
	if found && (running || row.Slot == 0) {
		return s.admit(row, RequestCancel, a, x)
	}
	return s.notRunning(m.Op)
}

// notRunning distinguishes a finished operator from an unknown one.
func (s *State) notRunning(id OpID) Verdict {
	if op, ok := s.finishedOps.get(id); ok {
		return rejected(OperatorFinished, operatorFacts(op))
	}
	return rejected(NoSuchOperator, Facts{Operator: id})
}

// maxItems bounds the size of an AdmitMany.
const maxItems = 256

// Items are admitted in order, so a later item sees the effects of earlier ones. A rejected command must leave the state
// unchanged. An all-or-nothing batch therefore runs on a fork, which replaces the state only if every item is admitted.
func (m *AdmitMany) apply(s *State, x entryContext) Verdict {
	if len(m.Items) == 0 || len(m.Items) > maxItems {
		return rejected(LimitReached, limitFacts("operators in one request", uint64(len(m.Items)), maxItems))
	}
	if !m.AllOrNothing {
		items, _ := s.admitItems(m.Items, x)
		return Verdict{Reason: Accepted, Items: items}
	}
	trial := s.Fork()
	items, rejectedAt := trial.admitItems(m.Items, x)
	if rejectedAt >= 0 {
		v := rejected(ItemRefused, rejectedItemFacts(items, rejectedAt))
		v.Items = items
		return v
	}
	*s = *trial
	return Verdict{Reason: Accepted, Items: items}
}

// admitItems returns each item's verdict and the index of the first rejected item, or -1.
func (s *State) admitItems(requests []AdmitOperator, x entryContext) (items []Item, rejectedAt int) {
	items, rejectedAt = make([]Item, len(requests)), -1
	for i := range requests {
		v := requests[i].apply(s, x)
		s.settleBarriers(x)
		items[i] = Item{v.Reason, v.Facts}
		if !v.OK() && rejectedAt < 0 {
			rejectedAt = i
		}
	}
	return items, rejectedAt
}
