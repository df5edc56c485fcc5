package fsm

import (
	"cmp"
	"fmt"
	"iter"
	"slices"

	"github.com/weir-project/weir/fsm/internal/wire"
)

// A warm-up that does not succeed ends its operator, and the old shards keep running. The cause may lie with the
// destination or with the work, so the failure is recorded for both. A record lasts until its subject succeeds or is gone. No decision
// of Apply depends on the records: the scheduler derives its backoff from them.

// Reason codes of a warm-up that has not succeeded.
const (
	WarmUpFailed   = "WARM_UP_FAILED"
	WarmUpTimedOut = "WARM_UP_TIMED_OUT"
	WarmUpCrashed  = "WARM_UP_CRASHED"
)

// WarmUpSubject is one worker of a group, or the moves of one shard. With neither, it is the group's splits and merges.
type WarmUpSubject struct {
	Group  ChangefeedID
	Shard  DispatcherID
	Worker Incarnation
}

func compareWarmUpSubjects(a, b WarmUpSubject) int {
	return cmp.Or(cmp.Compare(a.Group, b.Group), cmp.Compare(a.Shard, b.Shard), cmp.Compare(a.Worker, b.Worker))
}

// WarmUpFailure describes a subject's failed warm-ups since its last success.
type WarmUpFailure struct {
	WarmUpSubject

	// Attempts counts the failures in a row. Warm-ups that were under way together count once.
	Attempts uint32
	// The other fields describe the latest: its log index and state-machine time, the destination, and the shard that it was to load.
	At, AtMS       uint64
	Node           NodeName
	Work           string
	Reason, Detail string
}

func (f *WarmUpFailure) code(c *wire.Coder) {
	wire.Uint(c, &f.Group)
	wire.Uint(c, &f.Shard)
	wire.Uint(c, &f.Worker)
	wire.Uint32(c, &f.Attempts)
	c.Uint64(&f.At)
	c.Uint64(&f.AtMS)
	wire.Str(c, &f.Node)
	wire.Str(c, &f.Work)
	wire.Str(c, &f.Reason)
	wire.Str(c, &f.Detail)
}

// WarmUpFailureOf returns a subject's record, or the zero value.
func (d *data) WarmUpFailureOf(subject WarmUpSubject) WarmUpFailure {
	f, _ := d.warmUpFailures.get(subject)
	return f
}

// WarmUpFailures yields a group's records: that of its splits and merges, then those of its workers, then those of its shards.
func (d *data) WarmUpFailures(group ChangefeedID) iter.Seq[WarmUpFailure] {
	return func(yield func(WarmUpFailure) bool) {
		for f := range d.warmUpFailures.from(WarmUpSubject{Group: group}) {
			if f.Group != group || !yield(f) {
				return
			}
		}
	}
}

// awaitedWarmUp is a report that an operator still needs.
type awaitedWarmUp struct {
	Destination

	dispatcher DispatcherID
	work       string
}

func (d *data) awaitedWarmUps(op *Operator) (all []awaitedWarmUp) {
	if !op.Warming || op.Warm {
		return nil
	}
	if !op.IsReshard() {
		row, _ := d.Dispatcher(op.Dispatcher)
		shard, _ := d.Table(row.Table)
		return []awaitedWarmUp{{Destination{op.To, op.ToIncarnation}, row.ID, shard.Name}}
	}
	for i, child := range op.Children {
		if child.Warming {
			all = append(all, awaitedWarmUp{op.Targets[i], child.Dispatcher, ShardKeys{child.Number, op.Count}.String()})
		}
	}
	return all
}

// failWarmUp records the failure of the first awaited warm-up that matches, if there is one, and ends the operator.
func (s *State) failWarmUp(op Operator, matches func(awaitedWarmUp) bool, why endCause, x entryContext) {
	awaited := s.awaitedWarmUps(&op)
	i := slices.IndexFunc(awaited, matches)
	if i < 0 {
		return
	}
	group, _ := s.groupRow(op.Changefeed)
	work := WarmUpSubject{Group: group.ID}
	if !op.IsReshard() {
		work.Shard = op.Dispatcher
	}
	for _, subject := range []WarmUpSubject{work, {Group: group.ID, Worker: awaited[i].Incarnation}} {
		f := s.WarmUpFailureOf(subject)
		if op.Since > f.At {
			f.Attempts++
		}
		s.warmUpFailures.put(&s.hash, WarmUpFailure{
			WarmUpSubject: subject, Attempts: f.Attempts, At: x.index, AtMS: s.meta.TimeMS,
			Node: awaited[i].Node, Work: awaited[i].work, Reason: why.reason, Detail: why.detail,
		})
	}
	s.abandonWarmUp(op, OpFailed, why, x)
}

// warmUpOverdue handles the deadline of a warming operator. A drain must end, so its moves proceed.
func (s *State) warmUpOverdue(op Operator, x entryContext) {
	origin, _ := s.NodeOf(op.FromIncarnation)
	isDrainMove := origin.Draining && !op.IsReshard()
	if op.Warm || isDrainMove || !s.guardsWarmUps() {
		s.endWarmUp(op, x)
		return
	}
	why := endCause{reason: WarmUpTimedOut, detail: fmt.Sprintf("the warm-up did not succeed within its timeout of %d ms", op.DeadlineMS-op.SinceMS)}
	s.failWarmUp(op, func(awaitedWarmUp) bool { return true }, why, x)
}

// endWarmUpsOn is called before an incarnation's placements end, because the loss of one of them would end a merge without a record.
func (s *State) endWarmUpsOn(n *Node, why endCause, x entryContext) {
	if n.WarmUpMS == 0 || !s.guardsWarmUps() {
		return
	}
	if crashed(n, why) {
		lost := endCause{reason: WarmUpCrashed, detail: "the worker crashed or was lost during the warm-up"}
		for _, id := range slices.Collect(s.operatorsByDest.of(uint64(n.Incarnation))) {
			op, _ := s.operators.get(OpID(id))
			s.failWarmUp(op, func(w awaitedWarmUp) bool { return w.Incarnation == n.Incarnation }, lost, x)
		}
	}
	group, _ := s.groupRow(n.Group)
	s.forgetWarmUpFailure(WarmUpSubject{Group: group.ID, Worker: n.Incarnation})
}

// noteLoaded is called when a placement begins to run, which shows that its shard can be loaded, and that its worker can load.
func (s *State) noteLoaded(row Dispatcher) {
	if s.warmUpFailures.len() > 0 {
		group := ChangefeedID(s.feedOf(row))
		s.forgetWarmUpFailure(WarmUpSubject{Group: group, Shard: row.ID})
		s.forgetWarmUpFailure(WarmUpSubject{Group: group, Worker: row.Incarnation})
	}
}

// noteResharded is called when a split or a merge is done. One that began before the latest failure says nothing about its cause.
func (s *State) noteResharded(group ChangefeedID, op *Operator) {
	if steps := (WarmUpSubject{Group: group}); op.Since > s.WarmUpFailureOf(steps).At {
		s.forgetWarmUpFailure(steps)
	}
}

func (s *State) forgetWarmUpFailure(subject WarmUpSubject) {
	if s.warmUpFailures.len() > 0 {
		s.warmUpFailures.drop(&s.hash, subject)
	}
}

func (s *State) forgetWarmUpFailures(group ChangefeedID) {
	for _, f := range slices.Collect(s.WarmUpFailures(group)) {
		s.forgetWarmUpFailure(f.WarmUpSubject)
	}
}
