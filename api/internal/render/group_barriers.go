package render

import (
	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/leader/grouphealth"
)

// GroupBarrier renders a group's barrier without its arrivals, and without what it waits for.
func GroupBarrier(view *fsm.View, group string, b fsm.Barrier, wallMS int64) *weirv1.GroupBarrier {
	endMS := view.Meta().TimeMS
	if b.Status == fsm.BarrierEnded {
		endMS = b.EndedMS
	}
	out := &weirv1.GroupBarrier{
		Group: group, Name: b.Name, Number: b.Key.At.TS, Shards: b.Arrived, Arrived: b.Arrived, Begun: b.Begun(), Canceling: b.Canceling,
		FoundInStream: !b.Requested(), OpenedAt: b.OpenedAt, EndedAt: b.EndedAt, OpenedUnixMs: view.WallMS(b.OpenedMS, wallMS),
		OpenMs: view.ElapsedMS(b.OpenedMS, endMS), TimeoutMs: b.DeadlineMS - b.OpenedMS, EndedBeforeRequest: b.Repeated, Checkpoint: b.Checkpoint,
	}
	if b.Begun() {
		out.LastActor, out.Attempts = lastActor(view, &b), b.Permission
	}
	if b.Requested() {
		out.RequestedBy = ValidText(b.By)
	}
	switch {
	case b.Result == fsm.BarrierWritten:
		out.State = weirv1.GroupBarrierState_GROUP_BARRIER_STATE_COMPLETED
	case b.Status == fsm.BarrierEnded:
		out.State, out.CancelCause = weirv1.GroupBarrierState_GROUP_BARRIER_STATE_CANCELED, ValidText(b.CancelCause())
		out.CancelCode = b.Cancellation.Code.String()
	case b.Begun():
		out.State = weirv1.GroupBarrierState_GROUP_BARRIER_STATE_ACTING
	default:
		members, behind, _ := view.BarrierProgress(b.Key)
		out.State, out.Shards, out.Arrived = weirv1.GroupBarrierState_GROUP_BARRIER_STATE_COLLECTING, uint32(members), uint32(members-behind)
	}
	return out
}

// AddArrivals adds the arrivals of an ended barrier, or says why they are missing. The values are the application's data.
func AddArrivals(out *weirv1.GroupBarrier, view *fsm.View, b fsm.Barrier, maySee bool) {
	if b.Status != fsm.BarrierEnded || b.Arrived == 0 {
		return
	}
	if !maySee {
		out.ArrivalsStatus = weirv1.ArrivalsStatus_ARRIVALS_STATUS_WITHHELD
		return
	}
	out.ArrivalsStatus = weirv1.ArrivalsStatus_ARRIVALS_STATUS_COMPLETE
	for a := range view.Arrivals(b) {
		out.Arrivals = append(out.Arrivals, &weirv1.Arrival{Shard: a.Shard, Count: a.Count, Value: a.Value, Token: uint64(a.Epoch)})
	}
	if len(out.GetArrivals()) != int(b.Arrived) {
		out.Arrivals, out.ArrivalsStatus = nil, weirv1.ArrivalsStatus_ARRIVALS_STATUS_EVICTED
	}
}

// AddBarrierWait adds what an open barrier waits for.
func AddBarrierWait(out *weirv1.GroupBarrier, w grouphealth.BarrierWait) {
	out.WaitsFor = ValidText(w.For)
	for _, m := range w.Missing {
		out.Missing = append(out.Missing, &weirv1.MissingShard{
			Shard: m.Shard, Node: m.Node, Why: m.Why, Reason: ValidText(m.Reason), Detail: ValidText(m.Detail),
		})
	}
	if a := w.Actor; a != nil {
		out.Actor = &weirv1.BarrierActor{Shard: a.Shard, Node: a.Node, RunningMs: a.RunningMS, Failure: ValidText(a.Failure)}
	}
}
