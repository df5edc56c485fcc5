package health

import (
	"fmt"

	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/base/concern"
)

// barrierStallMS is how long a barrier may be open before it counts as stalled, unless its deadline is shorter.
const barrierStallMS = 10_000

// checkBarriers finds the barriers that need a decision or are stalled. The first of them becomes the finding of every
// dispatcher that is blocked at a barrier, because barriers are written in order.
func (e *evaluation) checkBarriers() {
	for b := range e.View.Barriers(e.feed.ID) {
		f := finding{severity: blocked, reason: ReasonBarrierStalled, sinceMS: e.wall(b.OpenedMS), barrier: barrierRef{b.Key, b.StuckAt}}
		overdue := b.StuckAt != 0 || e.meta.TimeMS-b.OpenedMS >= barrierStallMS
		switch {
		case b.Status == fsm.BarrierUndecided:
			f.severity, f.reason = stopped, ReasonBarrierUndecided
			f.detail = fmt.Sprintf("the barrier at %s needs a decision; see: %s %s", b.Key.At, e.command("barrier get"), b.Key.At)
			e.list(e.undecided(b))
		case overdue && e.blockedBy.severity == healthy:
			f.detail = e.describeBarrier(b)
		default:
			continue
		}
		if e.feed.Status != fsm.ChangefeedRunning {
			continue // the status explains the state
		}
		e.add(f)
		if e.blockedBy.severity == healthy {
			e.blockedBy = f
		}
	}
}

// barrierRef holds what a finding needs of a barrier.
type barrierRef struct {
	Key     fsm.BarrierKey
	StuckAt uint64
}

func (e *evaluation) describeBarrier(b fsm.Barrier) string {
	members, behind, unpassed := e.View.BarrierProgress(b.Key)
	switch {
	case b.Status == fsm.BarrierInWriting:
		writer, _ := e.View.NodeOf(b.WriterIncarnation)
		return fmt.Sprintf("node %s has not finished writing the barrier at %s to the sink", writer.Name, b.Key.At)
	case b.Status == fsm.BarrierPassing:
		return fmt.Sprintf("%d of %d dispatchers have not passed the barrier at %s", unpassed, members, b.Key.At)
	case behind > 0:
		return fmt.Sprintf("%d of %d dispatchers have not reached the barrier at %s", behind, members, b.Key.At)
	default:
		return fmt.Sprintf("no dispatcher can write the barrier at %s yet", b.Key.At)
	}
}

func (e *evaluation) undecided(b fsm.Barrier) concern.Concern {
	return concern.Concern{
		Summary:  e.summary("needs a decision about the barrier at " + b.Key.At.String()),
		Cause:    "Its writer has ended, and it is unknown whether the change reached the sink.",
		NextStep: "Check whether the sink has the change, and record the answer with weir barrier decide.",
		Reason:   ReasonBarrierUndecided, Subject: fmt.Sprintf("barrier %s of changefeed %s", b.Key.At, e.feed.Name), NeedsAction: true,
		Command: e.command("barrier get") + " " + b.Key.At.String(), SinceMS: e.wall(b.OpenedMS), Index: b.GrantedAt, Barrier: b.Key.At,
	}
}
