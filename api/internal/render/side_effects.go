package render

import (
	"fmt"

	"github.com/weir-project/weir/fsm"
)

// AlsoEnds names the barriers and operators that a command would end, unless ending them is its purpose.
func AlsoEnds(command fsm.Command, diff fsm.Diff) (phrases []string) {
	switch command.(type) {
	case *fsm.CancelBarrier, *fsm.CancelOperator, *fsm.DecideBarrier:
		return nil
	}
	for feed := range diff.Before.ChangefeedsAndGroups() {
		if ended := barriersEnded(diff, &feed); len(ended) == 1 {
			phrases = append(phrases, "the open "+describeBarrier(&ended[0]))
		} else if len(ended) > 1 {
			phrases = append(phrases, fmt.Sprintf("%d open barriers of changefeed %s", len(ended), feed.Name))
		}
	}
	var aborted []fsm.Operator
	for op := range diff.Before.Operators() {
		if after, _ := diff.After.Operator(op.ID); isAborted(&after) && !isAborted(&op) {
			aborted = append(aborted, op)
		}
	}
	if len(aborted) == 1 {
		phrases = append(phrases, fmt.Sprintf("the running %s operator %s", aborted[0].Kind, aborted[0].ID))
	} else if len(aborted) > 1 {
		phrases = append(phrases, fmt.Sprintf("%d running operators", len(aborted)))
	}
	return phrases
}

// barriersEnded includes those of a changefeed that is being removed, which end once its dispatchers have stopped.
func barriersEnded(diff fsm.Diff, before *fsm.Changefeed) (ended []fsm.Barrier) {
	after, _ := diff.After.ChangefeedByID(before.ID)
	isRemoved := after.Status == fsm.ChangefeedIsRemoving && before.Status != fsm.ChangefeedIsRemoving
	for b := range diff.Before.Barriers(before.ID) {
		_, isOpen := diff.After.Barrier(b.Key)
		if record, _ := diff.After.BarrierRecord(b.Key); isRemoved || !isOpen && record.Result != fsm.BarrierWritten {
			ended = append(ended, b)
		}
	}
	return ended
}

func describeBarrier(b *fsm.Barrier) string {
	switch {
	case b.Checkpoint:
		return "checkpoint " + b.Name
	case b.OfGroup():
		return "barrier " + b.Name
	default:
		return "barrier at " + b.Key.At.String()
	}
}

func isAborted(op *fsm.Operator) bool {
	return op.Aborting || op.Result != 0 && op.Result != fsm.OpDone
}
