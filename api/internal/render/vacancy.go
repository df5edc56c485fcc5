package render

import (
	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/leader/grouphealth"
	"github.com/weir-project/weir/leader/policy/crashpolicy"
)

// hopelessStarts is the number of failed starts in a row after which a request should not wait for the next. Fewer can be the fault of
// one worker.
const hopelessStarts = 3

// Vacancy says what a router can expect of a shard that is not running. It is nil if an owner is on its way as usual. crashes assesses the
// group in the same view, and is called only if that matters.
func Vacancy(view *fsm.View, crashes func() *crashpolicy.Assessment, t fsm.Table, d fsm.Dispatcher) *weirv1.Vacancy {
	if d.Phase == fsm.Running {
		return nil
	}
	group, _ := view.ChangefeedByID(t.Changefeed)
	op, _ := view.Operator(d.Slot)
	node, _ := view.NodeOf(d.Incarnation)
	switch merging := len(op.Sources) > 1; {
	case d.Phase == fsm.Stopping && d.HasRun && node.Receipts: // only a service accepts calls while it stops
		return &weirv1.Vacancy{StoppingAddress: node.Address, Merging: merging}
	case d.Phase == fsm.Stopping:
		return nil
	case group.Status == fsm.ChangefeedIsPaused:
		return &weirv1.Vacancy{Reason: fsm.GroupPaused.String()}
	case t.IsParked():
		return &weirv1.Vacancy{Reason: fsm.ShardParked.String()}
	case d.Failures >= hopelessStarts && failedStarts(view, d) >= hopelessStarts:
		return &weirv1.Vacancy{Reason: grouphealth.ReasonShardFailing}
	case d.Phase == fsm.Absent && crashes().Of(d, false).Isolated():
		return &weirv1.Vacancy{Reason: grouphealth.ReasonShardIsolated}
	case merging:
		return &weirv1.Vacancy{Merging: true}
	default:
		return nil
	}
}

func failedStarts(view *fsm.View, d fsm.Dispatcher) (inARow int) {
	for r := range view.History(d.ID) {
		inARow++
		if r.HasRun || !r.Failed() {
			inARow = 0
		}
	}
	return inARow
}
