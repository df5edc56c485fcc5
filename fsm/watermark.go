package fsm

// A changefeed's watermark is the position up to which all its changes are at the sink. New placements start no lower, and the
// source may discard its log before it, so a watermark that is too high loses data.
//
// The watermark is the minimum over all dispatchers, but their positions change too often to be replicated. Instead, each node's
// heartbeats carry one minimum per changefeed for its whole running set, and the leader proposes an AdvanceCheckpoint with these
// minima. Dispatchers may start or move between the heartbeats and Apply, so Apply verifies that every dispatcher is accounted
// for:
//
//   - Each running set in the state needs a minimum with that set's hash. A minimum over another set might omit a dispatcher.
//   - A dispatcher that is in no running set limits the watermark to its stored position.
//   - An open barrier limits the watermark to the position just before it.
//
// A group's watermark is the lowest of the numbers that its shards report. A successor reports its own number, so a shard that is in no
// running set holds the watermark where it is. The group's barriers have nothing to do with it.
//
// While named shards keep being added, there is always one that has not reported, so that rule alone would freeze the watermark. A
// newcomer, which was added since the last advance and has never been placed, therefore allows one more advance. That goes only up to
// the number which the running shards had reached before the newcomer existed (Changefeed.Reached). From then on, and in any case before
// its first handler starts, it holds the watermark like any other shard. The scheduler places newcomers in waves, between which
// all running shards have reported.
//
// "Checkpoint" in the names of commands and reasons means the watermark.

func (m *AdvanceCheckpoint) apply(s *State, x entryContext) Verdict {
	feed, ok := s.ChangefeedByID(m.Changefeed)
	f := Facts{Changefeed: feed.Name, ChangefeedID: feed.ID, Run: feed.Run, At: feed.Watermark}
	hasWatermark := ok && (!feed.IsGroup() || s.hasGroupBarriers())
	switch {
	case !hasWatermark || feed.Run != m.Run || feed.Status == ChangefeedIsRemoving || feed.Status == ChangefeedIsCreating:
		return rejected(StaleCheckpoint, f)
	case !m.To.Valid():
		return malformed("the position has no such stage")
	case !feed.Watermark.Less(m.To):
		return rejected(StaleCheckpoint, f)
	}
	if v := m.checkNodes(s, feed); !v.OK() {
		return v
	}
	if bound, holder := s.CheckpointBound(feed); bound.Less(m.To) {
		return rejected(CheckpointTooFar, holder)
	}
	to := m.To
	if s.hasNewcomers(&feed) {
		to.TS = max(min(to.TS, feed.Reached), feed.Watermark.TS)
	}
	if feed.Group.Kind == GroupNamed && s.advancesPastNewShards() {
		feed.Reached = m.To.TS
	}
	feed.Watermark, feed.WatermarkAt = to, x.index
	s.setChangefeed(feed)
	s.evictBarriers()
	f.At = to
	return accepted(f)
}

// IsNewcomer reports whether a named shard was added since the last advance of its group's watermark, and has never been placed.
func (d *data) IsNewcomer(group *Changefeed, row Dispatcher) bool {
	if group.Group.Kind != GroupNamed || row.Phase != Absent || !d.advancesPastNewShards() {
		return false
	}
	t, _ := d.Table(row.Table)
	return row.wasNeverPlaced(&t) && t.CreatedAt > group.WatermarkAt
}

// hasNewcomers requires that no shard holds the watermark. Every absent shard is a newcomer then.
func (d *data) hasNewcomers(group *Changefeed) bool {
	for row := range d.AbsentDispatchers(group.ID) {
		return d.IsNewcomer(group, row)
	}
	return false
}

// firstWithoutMinimum returns the dispatcher with the lowest stored position that is in no running set, and is no newcomer.
func (d *data) firstWithoutMinimum(feed *Changefeed) (Dispatcher, bool) {
	for k := range d.withoutMinimum.of(feed.ID) {
		if row, _ := d.Dispatcher(k.id); !d.IsNewcomer(feed, row) {
			return row, true
		}
	}
	return Dispatcher{}, false
}

// checkNodes requires a minimum of at least m.To for every running set of the changefeed.
func (m *AdvanceCheckpoint) checkNodes(s *State, feed Changefeed) Verdict {
	i := 0
	for c := range s.runningSets.of(feed.ID) {
		for i < len(m.Nodes) && m.Nodes[i].Incarnation < c.inc {
			i++
		}
		n, _ := s.NodeOf(c.inc)
		f := Facts{Changefeed: feed.Name, ChangefeedID: feed.ID, Run: feed.Run, At: feed.Watermark, Node: n.Name, Incarnation: c.inc}
		if i == len(m.Nodes) || m.Nodes[i].Incarnation != c.inc || m.Nodes[i].SetHash != c.hash {
			return rejected(StaleCheckpoint, f)
		}
		if least := m.Nodes[i].Minimum; least.Less(m.To) {
			f.At = least
			return rejected(CheckpointTooFar, f)
		}
	}
	return accepted(Facts{})
}

// noBound returns the greatest position.
func noBound() Position { return Position{TS: ^uint64(0), Stage: stageEnd} }

// CheckpointBound returns the upper bound that the state puts on a changefeed's watermark, and its cause: an open barrier,
// or the stored position of a dispatcher that is in no running set. The other dispatchers are bounded by their nodes'
// minima, which are not replicated.
func (d *data) CheckpointBound(feed Changefeed) (Position, Facts) {
	bound := noBound()
	f := Facts{Changefeed: feed.Name, ChangefeedID: feed.ID, Run: feed.Run}
	if row, ok := d.firstWithoutMinimum(&feed); ok {
		bound = feed.Watermark
		if !feed.IsGroup() {
			bound = bound.Max(row.Position)
		}
		f.Dispatcher, f.Epoch, f.Incarnation, f.Operator = row.ID, row.Epoch, row.Incarnation, row.Slot
		f.Detail = row.Phase.String()
		if n, ok := d.NodeOf(row.Incarnation); ok {
			f.Node = n.Name
		}
	}
	for b := range d.Barriers(feed.ID) {
		if before := feed.Watermark.Max(b.Key.Before()); before.Less(bound) && !b.OfGroup() {
			bound = before
			f = Facts{
				Changefeed: feed.Name, ChangefeedID: feed.ID, Run: feed.Run, Permission: b.Permission,
				Detail: "barrier " + b.Key.String() + " is " + b.Status.String(),
			}
		}
		break
	}
	f.At = bound
	return bound, f
}

// startOf returns the start position for the dispatcher's next placement, which is never below the watermark.
func (s *State) startOf(row Dispatcher) Position {
	feed, _ := s.ChangefeedByID(ChangefeedID(s.feedOf(row)))
	return row.Position.Max(feed.Watermark)
}
