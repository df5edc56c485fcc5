package fsm

// A person decides on the state that a page shows, and confirms minutes later. If somebody else has acted meanwhile, the request would
// undo a decision that its sender has never seen. A proposal can therefore name the log index of that state. Every command that accepts
// one is in subjectOf, which finds the last change to the command's object.
//
// Only the changes that a person would want to know of count: another request about the object, its creation, and a change of its status
// or its owner. Progress does not, nor does a group's next barrier, or a busy object could never be acted on.

// subject is the object of a command, and the log index of its last change.
type subject struct {
	Facts

	changedAt uint64
}

// applyUnlessStale prefers the command's own rejection, which says more, such as which operator has won a race.
func (s *State) applyUnlessStale(p *Proposal, x entryContext) Verdict {
	if p.SeenIndex == 0 {
		return s.applyCommand(p.Command, x)
	}
	stale := s.CheckUnchanged(p.Command, p.SeenIndex)
	if stale.OK() {
		return s.applyCommand(p.Command, x)
	}
	if v := s.Fork().applyCommand(p.Command, x); !v.OK() {
		return v
	}
	return stale
}

// CheckUnchanged rejects a command whose object has changed after the state at seenIndex, or that cannot be checked.
func (d *data) CheckUnchanged(c Command, seenIndex uint64) Verdict {
	about, known := d.subjectOf(c)
	switch {
	case !known:
		return malformed("this kind of request cannot name a seen_index; leave it out")
	case max(about.changedAt, d.meta.GenerationAt) > seenIndex, seenIndex > d.meta.Index: // the latter is from before a restore
		return rejected(StateChanged, about.Facts)
	default:
		return accepted(Facts{})
	}
}

func (d *data) subjectOf(command Command) (about subject, known bool) {
	switch c := command.(type) {
	case *StartDrain:
		return d.nodeSubject(c.Node), true
	case *ClearDrain:
		return d.nodeSubject(c.Node), true
	case *FenceNode:
		return d.nodeSubject(c.Node), true
	case *AdmitOperator:
		return d.dispatcherSubject(append([]DispatcherID{c.Dispatcher}, c.Sources...)), true
	case *PauseChangefeed:
		return d.feedSubject(c.Name), true
	case *ResumeChangefeed:
		return d.feedSubject(c.Name), true
	case *RemoveChangefeed:
		return d.feedSubject(c.Name), true
	case *SetLagThreshold:
		return d.feedSubject(c.Name), true
	case *ScheduleVerification:
		return d.feedSubject(c.Name), true
	case *AddTables:
		return d.feedSubject(c.Changefeed), true
	case *DropTables:
		return d.tablesSubject(c.Changefeed, c.Tables), true
	case *PauseGroup:
		return d.feedSubject(c.Name), true
	case *ResumeGroup:
		return d.resumedSubject(c), true
	case *ChangeShards:
		return d.tablesSubject(c.Group, shardRefs(c.Park, c.Remove)), true
	case *CancelBarrier:
		return d.barrierSubject(c), true
	case *CreateChangefeed, *CancelOperator, *DecideBarrier, *RecordVerdict:
		return subject{}, true // an unused name, an operator's id and a permission's number each stand for one state
	default:
		return subject{}, false
	}
}

// noteRequest records that a client's request was accepted, where the command leaves no log index of its own.
func (s *State) noteRequest(command Command, x entryContext) {
	var name string
	switch c := command.(type) {
	case *ClearDrain:
		n, _ := s.Node(c.Node)
		n.ChangedAt = x.index
		s.setNode(n)
	case *UpdateChangefeed:
		name = c.Name
	case *ReplaceSink:
		name = c.Update.Name
	case *SetLagThreshold:
		name = c.Name
	case *ScheduleVerification:
		name = c.Name
	case *AddTables:
		name = c.Changefeed
	case *DropTables:
		name = c.Changefeed
	case *ResumeGroup:
		name = c.Name
	}
	if feed, found := s.feedOrGroup(name); found {
		feed.ChangedAt = x.index
		s.setChangefeed(feed)
	}
}

func (d *data) feedOrGroup(name string) (Changefeed, bool) {
	if group, found := d.groupRow(name); found {
		return group, true
	}
	return d.Changefeed(name)
}

func (d *data) nodeSubject(name NodeName) subject {
	n, _ := d.Node(name)
	return subject{Facts{Node: name}, max(n.RegisteredAt, n.DrainSince, n.ChangedAt)}
}

// dispatcherSubject returns the dispatcher whose owner has changed last.
func (d *data) dispatcherSubject(ids []DispatcherID) (about subject) {
	for _, id := range ids {
		row, _ := d.Dispatcher(id)
		if row.Phase == Absent {
			row.PlacedAt = row.PhaseAt
		}
		if row.PlacedAt > about.changedAt {
			about = subject{Facts{Dispatcher: id}, row.PlacedAt}
		}
	}
	return about
}

func (d *data) feedSubject(name string) subject {
	feed, _ := d.feedOrGroup(name)
	return subject{Facts{Changefeed: name, ChangefeedID: feed.ID}, max(feed.CreatedAt, feed.StatusAt, feed.ChangedAt)}
}

func (d *data) tablesSubject(name string, refs []TableRef) subject {
	about := d.feedSubject(name)
	feed, _ := d.feedOrGroup(name)
	for _, ref := range refs {
		t, _ := d.TableNamed(feed, ref.Schema, ref.Name)
		about.changedAt = max(about.changedAt, t.CreatedAt, t.Parked.At)
	}
	return about
}

func shardRefs(lists ...[]string) (refs []TableRef) {
	for _, names := range lists {
		for _, name := range names {
			refs = append(refs, TableRef{Name: name})
		}
	}
	return refs
}

func (d *data) resumedSubject(c *ResumeGroup) subject {
	about := d.tablesSubject(c.Name, shardRefs(c.Shards))
	if !c.Failed {
		return about
	}
	for t := range d.Tables(about.ChangefeedID) {
		if t.isParkedByError() {
			about.changedAt = max(about.changedAt, t.Parked.At)
		}
	}
	return about
}

// barrierSubject covers a name that was requested again, and an action that has begun.
func (d *data) barrierSubject(c *CancelBarrier) subject {
	group, _ := d.groupRow(c.Group)
	b, _ := d.GroupBarrierNamed(&group, c.Name)
	return subject{Facts{Changefeed: c.Group}.withBarrierName(c.Name), max(b.OpenedAt, b.BegunAt)}
}

func stateChanged(f Facts) explanation {
	const rest = " has changed since the request was prepared; nothing was done"
	var what explanation
	switch {
	case f.Node != "":
		what = says("%s"+rest, f.Node.Describe())
	case f.Dispatcher != 0:
		what = says("the owner of dispatcher %d"+rest, f.Dispatcher)
	case f.BarrierName() != "":
		what = says("barrier %s of group %s"+rest, f.BarrierName(), f.Changefeed)
	case f.Changefeed != "":
		what = says("the state of %s"+rest, f.Changefeed)
	default:
		what = says("the cluster" + rest)
	}
	return what.next("look at its current state, and decide again")
}
