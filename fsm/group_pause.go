package fsm

import "slices"

// A group can be paused, and each of its shards can be parked. Different people do that for different reasons, so the two are
// independent: a shard runs only while neither applies, and no command ends both.

// PauseGroup stops every shard of a group. [Facts.Stopping] is the number of shards that it is stopping.
type PauseGroup struct {
	Name string
	// SeenIndex guards the group's status; see checkUnchanged.
	SeenIndex uint64
}

func (m *PauseGroup) apply(s *State, x entryContext) Verdict {
	group, v := s.groupNamed(m.Name)
	if !v.OK() {
		return v
	}
	if v := s.checkUnchanged(group, "", group.StatusAt, m.SeenIndex); !v.OK() {
		return v
	}
	s.interruptBarrier(group.ID, Cancellation{Code: CancelGroupPaused}, x)
	return s.pause(group, x)
}

// ResumeGroup ends the pause of a group, and forgets the failures and crashes of the shards that are not parked. With Shards or
// Failed, it resumes shards instead, and leaves a pause as it is. [Facts.Shards] is the number of shards that it has unparked.
type ResumeGroup struct {
	Name   string
	Shards []string
	// Failed selects all shards except those that a user has parked.
	Failed bool
	// SeenIndex guards the selected shards, or else the group's status; see checkUnchanged.
	SeenIndex uint64
}

func (m *ResumeGroup) apply(s *State, x entryContext) Verdict {
	v := m.resume(s, x)
	if v.OK() && s.avoidsHopelessBarriers() {
		group, _ := s.groupRow(m.Name)
		group.ResumedMS = s.meta.TimeMS
		s.setChangefeed(group)
	}
	return v
}

func (m *ResumeGroup) resume(s *State, x entryContext) Verdict {
	group, v := s.groupNamed(m.Name)
	if !v.OK() {
		return v
	}
	if v := s.RequireLevel(Level8); (m.Failed || m.SeenIndex != 0) && !v.OK() {
		return v
	}
	if v := checkShardNames(m.Shards); !v.OK() {
		return v
	}
	named, v := s.shardsNamed(group, m.Shards)
	switch {
	case !v.OK():
		return v
	case !s.separatesParkingFromPause():
		return s.resumeGroupAndShards(group, named, x)
	case m.Failed && len(named) > 0:
		return malformed("a request resumes either the named shards or all that have failed")
	case m.Failed:
		return m.resumeFailed(s, group)
	case len(named) == 0:
		return m.endPause(s, group, x)
	}
	if v := s.checkShardsUnchanged(group, named, m.SeenIndex); !v.OK() {
		return v
	}
	return accepted(shardCountFacts(group, s.resumeShards(named)))
}

func (m *ResumeGroup) resumeFailed(s *State, group Changefeed) Verdict {
	all := s.tablesOfFeed(group.ID)
	for _, t := range all {
		if v := s.checkUnchanged(group, t.Name, t.Parked.At, m.SeenIndex); t.isParkedByError() && !v.OK() {
			return v
		}
	}
	return s.retryGroup(group, all, (*Table).IsParkedOnRequest)
}

// endPause rejects a request that has no pause to end while a fatal error has parked a shard. Its sender most likely means that
// shard, and would take success for a repair.
func (m *ResumeGroup) endPause(s *State, group Changefeed, x entryContext) Verdict {
	if v := s.checkUnchanged(group, "", group.StatusAt, m.SeenIndex); !v.OK() {
		return v
	}
	all := s.tablesOfFeed(group.ID)
	if group.stopped() {
		group.Status, group.StatusAt, group.StatusBy = ChangefeedRunning, x.index, x.by
	} else if i := slices.IndexFunc(all, func(t Table) bool { return t.isParkedByError() }); i >= 0 {
		_, row, _ := s.Shard(Group{group}, all[i].Name)
		return rejected(ShardParked, shardFacts(group, all[i], row))
	}
	return s.retryGroup(group, all, (*Table).IsParked)
}

// retryGroup stores the group without its record of crashes, and resumes all its shards except those that stay parked.
func (s *State) retryGroup(group Changefeed, all []Table, staysParked func(*Table) bool) Verdict {
	s.forgetCrashes(&group)
	s.setChangefeed(group)
	resumed, left := all[:0], 0
	for i := range all {
		switch t := &all[i]; {
		case t.Dropping:
		case staysParked(t):
			left++
		default:
			resumed = append(resumed, *t)
		}
	}
	return accepted(resumedFacts(group, s.resumeShards(resumed), left))
}

func (s *State) forgetCrashes(group *Changefeed) {
	group.WorkerCrashes = WorkerCrashes{}
	s.forgetWorkerLosses(group.ID)
	s.forgetWarmUpFailures(group.ID)
}

// checkUnchanged rejects a request that was decided on the state at seenIndex, if the group or the given shard has changed since.
// The request would otherwise undo what another user has done meanwhile. A seenIndex of zero passes.
func (d *data) checkUnchanged(group Changefeed, shard string, changedAt, seenIndex uint64) Verdict {
	if seenIndex == 0 {
		return accepted(Facts{})
	}
	if v := d.RequireLevel(Level8); !v.OK() || changedAt <= seenIndex {
		return v
	}
	return rejected(GroupChanged, Facts{Changefeed: group.Name, ChangefeedID: group.ID, Table: shard})
}

func (d *data) checkShardsUnchanged(group Changefeed, shards []Table, seenIndex uint64) Verdict {
	for i := range shards {
		t := &shards[i]
		if v := d.checkUnchanged(group, t.Name, max(t.CreatedAt, t.Parked.At), seenIndex); !v.OK() {
			return v
		}
	}
	return accepted(Facts{})
}
