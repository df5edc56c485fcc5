package fsm

import (
	"cmp"
	"fmt"
	"slices"
)

// The shards of a group with a count are split and merged by the operators of split_merge.go, through the same cells of the admission
// table: the old shards stop, and one command then replaces them. Four things differ:
//
//   - Each new shard is a new table, and its keys follow from a count (shard_keys.go).
//   - A Merge can make several shards, as when two of a count of 32 become three of 48.
//   - The operator can begin with a warm-up (warm_up.go). The new dispatchers then need their ids before they exist, so those are issued
//     at admission.
//   - A source may be parked, and that of a Split may be absent, so that a resize can be undone while its shards fail.

// Reshard replaces shards of a group by the shards of another count that have the same keys. It admits a Split for one shard, and a
// Merge for several.
type Reshard struct {
	Sources []DispatcherID
	Count   uint32
	// Targets names a worker, or none, for each new shard in the order of their numbers. If it is empty, the new shards go to the owners of
	// the old ones, as far as those can take work.
	Targets []NodeName
}

// Child is a shard that an operator is going to create. Its destination is at the same index of Operator.Targets.
type Child struct {
	Dispatcher DispatcherID
	Number     uint32
	// Warming means that the operator waits for the destination's report.
	Warming bool
}

// IsReshard reports whether the operator splits or merges shards of a group.
func (o *Operator) IsReshard() bool { return o.Count != 0 }

// Subjects returns the dispatchers that the operator was admitted for.
func (o *Operator) Subjects() []DispatcherID {
	if o.Kind == OpMerge {
		return o.Sources
	}
	return []DispatcherID{o.Dispatcher}
}

func (m *Reshard) apply(s *State, x entryContext) Verdict {
	group, rows, v := m.resolve(s)
	if !v.OK() {
		return v
	}
	a := admissionArgs{reshard: m, group: &group}
	likeMergeSource := rows[0].Phase == Absent && s.replacesStoppedShards() // only a merge admits an absent shard
	if len(rows) == 1 && !likeMergeSource {
		return s.admit(rows[0], RequestSplit, a, x)
	}
	for _, row := range rows {
		if v := s.admit(row, RequestMerge, a, x); !v.OK() {
			return v
		}
	}
	return s.startReshard(rows, a, x)
}

// resolve returns the sources by id, after the checks that precede the admission table.
func (m *Reshard) resolve(s *State) (group Changefeed, rows []Dispatcher, v Verdict) {
	if len(m.Sources) == 0 || len(m.Sources) > maxSpans || len(m.Targets) > maxSpans || m.Count == 0 || m.Count > MaxShardsPerCommand {
		return group, nil, malformed(fmt.Sprintf("name 1 to %d shards, and a new count from 1 to %d", maxSpans, MaxShardsPerCommand))
	}
	rows, v = s.distinctDispatchers(m.Sources)
	if !v.OK() {
		return group, nil, v
	}
	group, _ = s.ChangefeedByID(ChangefeedID(s.feedOf(rows[0])))
	for _, row := range rows {
		if s.feedOf(row) != uint64(group.ID) || group.Group.Kind != GroupCounted {
			return group, nil, malformed("only shards of one group with a count can be split or merged")
		}
		v := s.checkFeedOf(row, RequestMove)
		if onlyParked := v.Reason == ShardParked && s.replacesStoppedShards(); !v.OK() && !onlyParked {
			return group, nil, v
		}
	}
	if v := s.checkReplaceable(&group, rows); !v.OK() {
		return group, nil, v
	}
	if group.Resizing.Left > 0 && m.Count != group.Resizing.Count {
		return group, nil, rejected(GroupResizing, feedFacts(group))
	}
	return group, rows, s.checkResizable(&group)
}

// startReshard takes the slots of shards that the admission table has admitted.
func (s *State) startReshard(rows []Dispatcher, a admissionArgs, x entryContext) Verdict {
	numbers, v := s.checkSuccessors(a.group, rows, a.reshard.Count, maxSpans)
	if !v.OK() {
		return v
	}
	if v := s.RoomForShards(len(numbers) - len(rows)); !v.OK() {
		return v
	}
	if v := s.roomForOperator(); !v.OK() {
		return v
	}
	targets, v := s.targetsOf(rows, a.reshard.Targets, len(numbers))
	if !v.OK() {
		return v
	}
	op := Operator{Kind: OpSplit, Epoch: rows[0].Epoch, Count: a.reshard.Count, Targets: targets}
	if len(rows) > 1 {
		op.Kind = OpMerge
		for _, row := range rows {
			op.Sources = append(op.Sources, row.ID)
		}
	}
	op = s.newOperator(s.describe(op, rows[0]), x)
	for _, number := range numbers {
		s.meta.LastDispatcher++
		op.Children = append(op.Children, Child{Dispatcher: s.meta.LastDispatcher, Number: number})
	}
	a.group.Resizing.Count = a.group.ShardCount()
	s.setChangefeed(*a.group)
	for _, row := range rows {
		row.Slot = op.ID
		s.setDispatcher(row)
	}
	if !s.beginWarmUpOfChildren(&op, rows) {
		s.setOperator(op)
		s.stopSubjects(op, x)
	}
	if op.Kind == OpSplit && rows[0].Phase == Absent {
		s.completeReshard(rows, op, x)
	}
	return accepted(operatorFacts(op))
}

// checkSuccessors returns the numbers of the shards that would replace the given ones.
func (d *data) checkSuccessors(group *Changefeed, rows []Dispatcher, count uint32, limit int) ([]uint32, Verdict) {
	old := d.keysOf(group, rows)
	numbers := successors(old, count)
	switch {
	case numbers == nil || (len(old) == 1 && old[0].Count == count):
		return nil, malformed(fmt.Sprintf("no other shards of a count of %d have exactly the keys of these, of which the first is %s",
			count, old[0]))
	case max(len(numbers), len(rows)) > limit:
		return nil, rejected(ResizeTooLarge, Facts{Changefeed: group.Name, ChangefeedID: group.ID, Detail: fmt.Sprintf(
			"%d shards would have to become %d in one step, and the limit is %d", len(rows), len(numbers), limit)})
	}
	if v := d.checkMergePins(rows); !v.OK() {
		return nil, v
	}
	if _, pinned := d.Pin(rows[0].ID); pinned {
		return numbers, d.roomForPins(len(numbers) - len(rows))
	}
	return numbers, accepted(Facts{})
}

// RoomForShards checks that more shards fit into MaxDispatchers. It lets a state that is above a lowered limit shrink.
func (d *data) RoomForShards(more int) Verdict {
	if more <= 0 {
		return accepted(Facts{})
	}
	return d.roomForDispatchers(more)
}

func (d *data) keysOf(group *Changefeed, rows []Dispatcher) []ShardKeys {
	keys := make([]ShardKeys, len(rows))
	for i, row := range rows {
		t, _ := d.Table(row.Table)
		keys[i] = group.KeysOf(&t)
	}
	return keys
}

// targetsOf binds the destinations of the children. Each counts toward its worker's limit, as an incoming move does.
func (s *State) targetsOf(rows []Dispatcher, names []NodeName, children int) ([]Destination, Verdict) {
	if len(names) != 0 && len(names) != children {
		return nil, malformed(fmt.Sprintf("%d workers are named for %d new shards", len(names), children))
	}
	targets, planned := make([]Destination, children), make(map[Incarnation]uint32)
	for i := range targets {
		n, known := s.NodeOf(rows[i%len(rows)].Incarnation)
		if len(names) > 0 {
			n, known = s.Node(names[i])
		}
		v := s.checkAllowed(rows[0], n)
		if v.OK() {
			v = s.canTakeMore(n, planned[n.Incarnation])
		}
		switch {
		case known && v.OK():
			targets[i] = Destination{n.Name, n.Incarnation}
			planned[n.Incarnation]++
		case len(names) == 0 || names[i] == "":
		case !known:
			return nil, rejected(UnknownNode, Facts{Node: names[i]})
		default:
			return nil, v
		}
	}
	return targets, accepted(Facts{})
}

// completeReshard replaces the stopped shards. A child whose destination is still live starts there, even if that worker has begun
// to drain: as in a move, no other has its state.
func (s *State) completeReshard(rows []Dispatcher, op Operator, x entryContext) {
	group, _ := s.ChangefeedByID(ChangefeedID(s.feedOf(rows[0])))
	s.noteResharded(group.ID, &op)
	isDetour := op.Superseded || group.Resizing.Left > 0 && op.Count != group.Resizing.Count
	made := s.replaceShards(&group, rows, op.Count, op.Children, x)
	if isDetour && s.finishesSupersededSteps() {
		group.Resizing.Left = s.shardsLeft(&group)
	}
	s.setChangefeed(group)
	for _, child := range made {
		op.Made = append(op.Made, child.ID)
	}
	s.setOperator(op)
	s.finish(op.ID, OpDone, endCause{}, x)
	for i, child := range made {
		if n, ok := s.NodeOf(op.Targets[i].Incarnation); ok && n.Status == NodeStatusLive {
			s.beginAdd(child, OpAdd, &n, x)
		}
	}
}

// replaceShards deletes shards that cannot write, and creates absent ones for their keys. The caller stores the group.
func (s *State) replaceShards(group *Changefeed, rows []Dispatcher, count uint32, children []Child, x entryContext) []Dispatcher {
	old := s.keysOf(group, rows)
	inherited, _ := s.pins.get(rows[0].ID)
	var cursors Cursors
	var notes Notes
	for i, row := range rows {
		t, _ := s.Table(row.Table)
		cursors = t.Cursors.With(cursors)
		if s.keepsNotesAcrossOwners() {
			notes = notes.merged(t.Notes)
		}
		s.dropDispatcher(row)
		s.dropTable(t)
		if group.Resizing.Left > 0 && old[i].Count != count {
			group.Resizing.Left--
		}
	}
	group.Resizing.ChangedMS = s.meta.TimeMS
	heirs, made := newSuccession(old, count), make([]Dispatcher, len(children))
	for i, child := range children {
		s.meta.LastTable++
		s.setTable(Table{
			ID: s.meta.LastTable, Changefeed: group.ID, Name: decimal(child.Number), CreatedAt: x.index, Descent: heirs.descentOf(child.Number),
			Cursors: cursors, Notes: notes,
		})
		made[i] = Dispatcher{ID: child.Dispatcher, Table: s.meta.LastTable, Phase: Absent, PhaseAt: x.index, PhaseMS: s.meta.TimeMS}
		s.setDispatcher(made[i])
		s.inheritPin(inherited, child.Dispatcher)
	}
	return made
}

// distinctDispatchers returns the dispatchers by table and then by key.
func (d *data) distinctDispatchers(ids []DispatcherID) ([]Dispatcher, Verdict) {
	rows := make([]Dispatcher, len(ids))
	for i, id := range ids {
		row, ok := d.Dispatcher(id)
		if !ok {
			return nil, rejected(UnknownDispatcher, Facts{Dispatcher: id})
		}
		rows[i] = row
	}
	slices.SortFunc(rows, func(a, b Dispatcher) int {
		return cmp.Or(cmp.Compare(a.Table, b.Table), cmp.Compare(a.Span.Start, b.Span.Start), cmp.Compare(a.ID, b.ID))
	})
	for i := 1; i < len(rows); i++ {
		if rows[i].ID == rows[i-1].ID {
			return nil, malformed("a dispatcher is named twice")
		}
	}
	return rows, accepted(Facts{})
}
