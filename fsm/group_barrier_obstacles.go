package fsm

// A barrier stops each shard that arrives, so one that cannot complete stops the healthy shards for nothing. There are two kinds of
// obstacles:
//
//   - A pause, a parked shard or an older worker lasts until a person acts. No barrier opens, and a collecting one is canceled.
//   - An outage may end by itself: a shard keeps failing or has no owner, or no worker has the group's action. It rejects or cancels
//     only a requested barrier. A shard cannot continue past a barrier in its stream, so canceling that would release nobody.

const (
	// ObstructingFailures is the number of consecutive failures at which a shard obstructs barriers.
	ObstructingFailures = 3
	// TakeoverMS is how long a shard may wait for an owner before it obstructs barriers. It counts from the end of the former owner's lease.
	TakeoverMS = 10_000
)

// BarrierObstacle rejects any new barrier, also one that a shard has found in its stream.
func (d *data) BarrierObstacle(group *Changefeed) Verdict {
	if b, open := d.OpenGroupBarrier(group.ID); open {
		return rejected(BarrierOpen, d.barrierFacts(b))
	}
	return d.lastingObstacle(group, &Barrier{})
}

// lastingObstacle finds an obstacle to barriers of that kind which only a person can remove.
func (d *data) lastingObstacle(group *Changefeed, kind *Barrier) Verdict {
	if group.stopped() {
		return rejected(GroupPaused, feedFacts(*group))
	}
	f := feedFacts(*group)
	for n := range d.Workers(group.Name) {
		if !n.ended() && n.Supports(kind) == 0 {
			f.Node = n.Name
			if n.Barriers != 0 {
				f.Detail = noCheckpoints
			}
			return rejected(BarrierUnsupported, f)
		}
	}
	shards := 0
	for t, row := range d.Shards(group.ID) {
		if t.IsParked() {
			return rejected(ShardParked, shardFacts(*group, t.Table, row))
		}
		if shards++; shards > MaxBarrierShards {
			f.Detail = tooManyShards
			return rejected(BarrierUnsupported, f)
		}
	}
	if shards == 0 {
		f.Detail = noShards
		return rejected(BarrierUnsupported, f)
	}
	return accepted(Facts{})
}

// RequestObstacle returns the verdict on a request for a barrier with a new name.
func (d *data) RequestObstacle(group *Changefeed) Verdict {
	return d.requestObstacle(group, &Barrier{})
}

func (d *data) requestObstacle(group *Changefeed, kind *Barrier) Verdict {
	if b, found := d.BarrierInTheWay(group); found {
		return rejected(BarrierOpen, d.barrierFacts(b))
	}
	return d.obstacleOrOutage(group, kind)
}

func (d *data) obstacleOrOutage(group *Changefeed, kind *Barrier) Verdict {
	if v := d.lastingObstacle(group, kind); !v.OK() {
		return v
	}
	f, outage := feedFacts(*group), d.outageFor(group, kind)
	f.Table = outage.Subject
	switch outage.Code { //nolint:exhaustive // no other code is an outage
	case CancelShardFailing:
		return rejected(ShardFailing, f)
	case CancelShardUnowned:
		return rejected(ShardUnowned, f)
	case CancelNoAction:
		f.Detail = noAction
		return rejected(BarrierUnsupported, f)
	default:
		return accepted(Facts{})
	}
}

// BarrierOutage returns the outage that keeps a running group's barriers from completing, or the zero value. It reads the group's
// workers and its absent shards.
func (d *data) BarrierOutage(group *Changefeed) Cancellation { return d.outageFor(group, &Barrier{}) }

func (d *data) outageFor(group *Changefeed, kind *Barrier) Cancellation {
	if !d.avoidsHopelessBarriers() {
		return Cancellation{}
	}
	// A shard cannot be placed before the group is resumed, or before there is a worker for it.
	placeableMS, hasWorker, hasActor := group.ResumedMS, false, false
	for n := range d.Workers(group.Name) {
		if !n.ended() {
			placeableMS, hasWorker, hasActor = max(placeableMS, n.RegisteredMS), true, hasActor || n.Supports(kind) == BarriersAct
		}
	}
	for row := range d.AbsentDispatchers(group.ID) {
		if d.IsExempt(row) {
			continue
		}
		if d.keepsFailing(row) {
			return d.outageOf(CancelShardFailing, row)
		}
		if d.meta.TimeMS-max(row.PhaseMS, placeableMS) >= TakeoverMS && !d.awaitsStop(row) {
			return d.outageOf(CancelShardUnowned, row)
		}
	}
	// Without any worker, a barrier stops nobody, and the next worker may well have the action.
	if group.hasActionFor(kind) && hasWorker && !hasActor {
		return Cancellation{Code: CancelNoAction}
	}
	return Cancellation{}
}

func (d *data) outageOf(code CancelCode, row Dispatcher) Cancellation {
	t, _ := d.Table(row.Table)
	return Cancellation{Code: code, Subject: t.Name}
}

// keepsFailing reports whether a shard waits for a retry after repeated failures. During the retry it obstructs nothing, since its
// error may have been fixed. If not, its next failure cancels the barrier.
func (d *data) keepsFailing(row Dispatcher) bool {
	endedByFailure := row.Phase == Absent && row.PhaseMS == row.FailedMS
	return endedByFailure && row.Failures >= ObstructingFailures
}

// awaitsStop reports whether an absent shard waits for another to stop, which may take that shard's whole grace period.
func (d *data) awaitsStop(row Dispatcher) bool {
	_, held := d.HeldBy(row)
	return held || row.Slot != 0
}

// yieldsToOutages reports whether an outage cancels the open barrier.
func (b *Barrier) yieldsToOutages() bool { return b.OfGroup() && b.Requested() && !b.Begun() }

// cancelForOutage is called at each tick, since reading all absent shards is too slow for each command.
func (s *State) cancelForOutage(b Barrier, x entryContext) {
	if !b.yieldsToOutages() {
		return
	}
	group, _ := s.ChangefeedByID(b.Key.Changefeed)
	if outage := s.outageFor(&group, &b); outage.Code != 0 {
		s.cancelGroupBarrier(b, outage, x)
	}
}

// cancelForFailure is called after a failure, because the retry may begin before the next tick.
func (s *State) cancelForFailure(id DispatcherID, x entryContext) {
	row, _ := s.Dispatcher(id)
	if !s.avoidsHopelessBarriers() || !s.keepsFailing(row) {
		return
	}
	if b, open := s.OpenGroupBarrier(ChangefeedID(s.feedOf(row))); open && b.yieldsToOutages() {
		s.cancelGroupBarrier(b, s.outageOf(CancelShardFailing, row), x)
	}
}
