package fsm

import (
	"cmp"
	"slices"
)

// The action of a group's barrier (group_barrier.go) is code of its workers, and during a deploy only some of them have it. Those may
// all be down for a moment, and a barrier must not complete without the action then. The group therefore records that it has an action
// as soon as one worker has, and only an operator clears that record.
//
// Each grant of the action draws a token from the sequence of epochs. A store that refuses lower tokens thereby fences every earlier
// holder, of this barrier and of all before it.

// workerWithAction returns a worker of the group that has the action for barriers of that kind, and whose incarnation has not ended.
func (d *data) workerWithAction(group string, kind *Barrier) (Node, bool) {
	for n := range d.Workers(group) {
		if !n.ended() && n.Supports(kind) == BarriersAct {
			return n, true
		}
	}
	return Node{}, false
}

// needsAction reports whether the group's open barrier completes only through an action.
func (d *data) needsAction(group *Changefeed, b Barrier) bool {
	if group.hasActionFor(&b) || b.Begun() {
		return true
	}
	_, found := d.workerWithAction(group.Name, &b) // below level 9, the group has no record
	return found
}

// actionsOfWorkers reports which actions the group's live workers have.
func (d *data) actionsOfWorkers(group string) (ofBarriers, ofCheckpoints bool) {
	_, ofBarriers = d.workerWithAction(group, &Barrier{})
	_, ofCheckpoints = d.workerWithAction(group, &Barrier{Checkpoint: true})
	return ofBarriers, ofCheckpoints
}

// recordAction is called whenever a group and a worker with its action may have come together.
func (s *State) recordAction(group Changefeed) {
	if !s.recordsActions() {
		return
	}
	ofBarriers, ofCheckpoints := s.actionsOfWorkers(group.Name)
	if (ofBarriers && !group.HasAction) || (ofCheckpoints && !group.Checkpoints.HasAction) {
		group.HasAction, group.Checkpoints.HasAction = group.HasAction || ofBarriers, group.Checkpoints.HasAction || ofCheckpoints
		s.setChangefeed(group)
	}
}

// recordActions converts the state to level 9.
func (s *State) recordActions() {
	for _, group := range slices.Collect(s.Groups()) {
		s.recordAction(group.Changefeed)
	}
}

// checkActionRemoved rejects a request that would clear no record, because workers have each recorded action. A barrier would otherwise
// run the action or skip it, depending on whether such a worker is up.
func (d *data) checkActionRemoved(name string) Verdict {
	if v := d.RequireLevel(Level9); !v.OK() {
		return v
	}
	group, _ := d.groupRow(name)
	v := accepted(Facts{})
	for _, kind := range []*Barrier{{}, {Checkpoint: true}} {
		if n, found := d.workerWithAction(name, kind); found {
			v = malformed("worker " + string(n.Name) + " still has the action; first replace every such worker with one that has none")
		} else if group.hasActionFor(kind) {
			return accepted(Facts{})
		}
	}
	return v
}

// grantAction gives the permission to a shard whose worker has the action. If there is none, the scheduler moves a shard to such a worker.
func (s *State) grantAction(b Barrier, x entryContext) {
	group, _ := s.ChangefeedByID(b.Key.Changefeed)
	if group.Status != ChangefeedRunning {
		return
	}
	row, found := s.actorOf(&group, &b)
	if !found && s.needsAction(&group, b) {
		return
	}
	if !b.Begun() {
		count, bytes := s.pruneArrivals(b.Key)
		if bytes > MaxArrivalBytes { // limitArrivals has not counted the values that were stored below level 9
			s.cancelGroupBarrier(b, Cancellation{Code: CancelValuesTooLarge}, x)
			return
		}
		if count == 0 { // only latecomers are left, and the first to arrive ends this wait
			return
		}
		b.Arrived = count
	}
	if !found {
		s.completeGroupBarrier(b, x)
		return
	}
	if s.recordsActions() {
		if b.Token == 0 && b.StopsShards() {
			b.Watermark = group.Watermark.TS
		}
		b.Token = s.nextEpoch()
	}
	b.BegunAt, b.GrantedMS = cmp.Or(b.BegunAt, x.index), s.meta.TimeMS
	s.issuePermission(b, row, x)
	if b.Checkpoint {
		s.releaseShards(group.ID)
	}
}

// actorOf finds a placement that can run the action. It avoids one that is about to move.
func (d *data) actorOf(group *Changefeed, b *Barrier) (Dispatcher, bool) {
	if b.Checkpoint {
		return d.checkpointActorOf(group)
	}
	for n := range d.Workers(group.Name) {
		if n.ended() || n.Barriers != BarriersAct {
			continue
		}
		for id := range d.waiting.of(uint64(n.Incarnation)) {
			if row, _ := d.Dispatcher(DispatcherID(id)); row.canWrite(b.Key) && row.Slot == 0 {
				return row, true
			}
		}
	}
	return Dispatcher{}, false
}

// Owners says which placements of a group had not ended at one moment. No ended placement ever returns, so its [Owners.HasEnded]
// is never wrong, however old it is.
type Owners struct {
	// Tokens has the epochs of the group's placements in ascending order, and Newest is the last token that the cluster had issued.
	Tokens []Epoch
	Newest Epoch
}

// HasEnded reports whether the token of one of the group's shards belongs to a former owner.
func (o *Owners) HasEnded(token Epoch) bool {
	_, isCurrent := slices.BinarySearch(o.Tokens, token)
	return token <= o.Newest && !isCurrent
}

// OwnersOf includes the placements of dropped shards that are still stopping.
func (d *data) OwnersOf(group ChangefeedID) Owners {
	owners := Owners{Newest: d.meta.LastEpoch}
	for row := range d.dispatchersOfFeed(group) {
		if row.Phase != Absent {
			owners.Tokens = append(owners.Tokens, row.Epoch)
		}
	}
	slices.Sort(owners.Tokens)
	return owners
}
