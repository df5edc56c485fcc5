package render

import (
	"cmp"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/rpc/nodewire"
	"github.com/weir-project/weir/leader/scheduler"
)

// History renders the ended placements of a dispatcher, oldest first.
func History(view *fsm.View, id fsm.DispatcherID) (records []*weirv1.PlacementRecord) {
	var starts map[fsm.Epoch]uint64
	for r := range view.History(id) {
		if r.Group != 0 { // as in Dispatcher
			r.Position = fsm.Position{}
		}
		out := &weirv1.PlacementRecord{
			Seq: r.Seq, Epoch: uint64(r.Epoch), Node: string(r.Node), Incarnation: uint64(r.Incarnation), HasRun: r.HasRun,
			PlacedAt: r.PlacedAt, EndedAt: r.EndedAt, EndedMs: r.EndedMS, WallMs: r.WallMS, Reason: r.Reason, Detail: whyEnded(view, &r),
			Position: nodewire.FromPosition(r.Position), EpochText: tokenText(r.Epoch), IncarnationText: tokenText(r.Incarnation),
		}
		switch {
		case r.Group == 0: // only the records of shards have a duration
		case r.RanMS > 0 || !r.HasRun:
			out.RanMs = max(view.ElapsedMS(r.EndedMS-min(r.RanMS, r.EndedMS), r.EndedMS), 1)
		default: // an ordered stop does not keep it
			if starts == nil {
				starts = startTimes(view, id, r.PlacedAt)
			}
			if startMS, ok := starts[r.Epoch]; ok {
				out.RanMs = max(view.ElapsedMS(startMS, r.EndedMS), 1)
			}
		}
		records = append(records, out)
	}
	return records
}

// startTimes returns when the placements of a dispatcher began to run, from a log index on, as far as their operators are retained.
func startTimes(view *fsm.View, id fsm.DispatcherID, from uint64) map[fsm.Epoch]uint64 {
	starts := map[fsm.Epoch]uint64{}
	for op := range view.FinishedOperators() {
		if op.Ended < from {
			break
		}
		if op.Dispatcher == id && op.Result == fsm.OpDone && (op.Kind == fsm.OpAdd || op.Kind == fsm.OpMove) {
			starts[op.Epoch] = op.EndedMS
		}
	}
	return starts
}

// whyEnded describes the end of a placement. The state has its own text for an end that no node has reported, in the words of replication.
func whyEnded(view *fsm.View, r *fsm.PlacementRecord) string {
	if r.Node.IsWorker() {
		switch r.Reason {
		case fsm.EndedByOperator:
			return ValidText(whyStopped(view, r))
		case fsm.EndedByExpiry:
			return "the worker was lost: its lease expired"
		case fsm.EndedByExit:
			return "the worker was lost: its process exited" + exitCause(view, r)
		case fsm.EndedByGoodbye:
			return "the worker shut down gracefully"
		}
	}
	return ValidText(fsm.DisplayText(r.Detail))
}

// whyStopped describes the ordered stop of a shard. The record has only the kind of its operator, which may have been evicted.
func whyStopped(view *fsm.View, r *fsm.PlacementRecord) string {
	op, _ := view.Operator(r.Operator)
	by := requester(op.By)
	switch r.OperatorKind {
	case fsm.OpStop:
		return describeStop(r.Cause) + by
	case fsm.OpRemove:
		return "it was dropped" + by
	case fsm.OpSplit, fsm.OpMerge:
		return "it was stopped for a resize"
	case fsm.OpAdd, fsm.OpMove:
		if op.Aborting || (op.Ended != 0 && op.Result != fsm.OpDone) {
			return "a move to " + op.To.Describe() + by + " did not complete: " + cmp.Or(op.Reason, op.AbortResult.String())
		}
		if op.ID == 0 {
			return "it was stopped for a move"
		}
		return "it was moved to " + op.To.Describe() + by
	default:
		return "it was ordered to stop"
	}
}

func describeStop(cause fsm.StopCause) string {
	return map[fsm.StopCause]string{
		0:                    "it was paused or parked", // below feature level 9
		fsm.StopMove:         "it was stopped to cancel a barrier's action",
		fsm.StopPause:        "the group was paused",
		fsm.StopPark:         "it was parked",
		fsm.StopShardRemoved: "it was dropped",
		fsm.StopGroupRemoved: "the group was removed",
	}[cause]
}

func requester(by string) string {
	switch by {
	case "":
		return ""
	case scheduler.By:
		return " by the scheduler"
	default:
		return " by " + by
	}
}

// exitCause returns what a worker's process has said of its own exit, to be appended to a sentence.
func exitCause(view *fsm.View, r *fsm.PlacementRecord) string {
	for loss := range view.WorkerLosses(r.Group) {
		if loss.Incarnation == r.Incarnation && loss.Cause != "" {
			return ": " + ValidText(loss.Cause)
		}
	}
	return ""
}
