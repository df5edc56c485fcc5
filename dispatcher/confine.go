package dispatcher

import (
	"context"
	"fmt"
	"slices"

	"github.com/weir-project/weir/fsm"
)

// Two dispatchers of one table both hold valid tokens, each for its own range, so no sink can tell that one of them writes a key
// of the other. The runtime therefore does not trust a source to select what belongs to a span. Everything that a reader delivers
// passes through confine, and the rest of the worker sees only the span's own rows, and the barriers in which it takes part.
//
// Discarding the remainder loses nothing, because the readers of the other spans deliver it too. Where confine cannot tell to whom
// something belongs, it discards nothing, and the dispatcher stops instead.

// ReasonKeyUnknown is the reason code of rows that a source has delivered without saying to which span they belong.
const ReasonKeyUnknown = "KEY_UNKNOWN"

// confine removes from tx what does not concern the dispatcher. It does not modify the source's slices, which readers may share.
func confine(tx *Transaction, work *fsm.Work) (err error) {
	if tx.Event != nil && isForOthers(&tx.Event.Spec, work) {
		tx.Event = nil
	}
	switch {
	case work.Trigger:
		tx.Changes, tx.More, tx.Raw = nil, nil, nil
		return nil
	case work.Span == fsm.WholeTable():
		return nil
	case tx.Raw != nil && (tx.Copy == nil || !isWithin(tx.Copy.Gap.Span, work.Span)):
		return keyUnknown(work, "a raw page for keys outside its span", "read only the gaps of SourceSpec.Tracked")
	}
	if more := tx.More; more != nil {
		tx.More = func(ctx context.Context, yield func([]Change) error) error {
			return more(ctx, func(chunk []Change) error {
				own, err := ownChanges(chunk, work)
				if err != nil {
					return err
				}
				return yield(own)
			})
		}
	}
	tx.Changes, err = ownChanges(tx.Changes, work)
	return err
}

// ownChanges returns the changes whose keys are in the span, which is only a part of its table.
func ownChanges(changes []Change, work *fsm.Work) ([]Change, error) {
	foreign := false
	for i := range changes {
		if changes[i].Key == "" {
			return nil, keyUnknown(work, "a change without a key", "set Change.Key with package keycode, or merge the table's dispatchers")
		}
		foreign = foreign || !work.Span.Contains(changes[i].Key)
	}
	if !foreign {
		return changes, nil
	}
	return slices.DeleteFunc(slices.Clone(changes), func(c Change) bool { return !work.Span.Contains(c.Key) }), nil
}

func isWithin(inner, outer fsm.Span) bool {
	endsInside := outer.End == "" || (inner.End != "" && inner.End <= outer.End)
	return outer.Start <= inner.Start && endsInside
}

func keyUnknown(work *fsm.Work, what, remedy string) error {
	return &StopError{
		Reason: ReasonKeyUnknown, Text: fmt.Sprintf("table %v is split, and its source has delivered %s", tableOf(work), what), NextStep: remedy,
	}
}

// isForOthers reports whether a barrier takes place without the dispatcher. It is false for a spec that names its participants
// incompletely. Nobody would wait at that barrier otherwise, whereas the state machine rejects it visibly.
func isForOthers(spec *fsm.BarrierSpec, work *fsm.Work) bool {
	if spec.Concerns(fsm.Table{Schema: work.Schema, Name: work.Table, Trigger: work.Trigger}) {
		return false
	}
	if spec.Influence == fsm.InfluenceSchema {
		return spec.Schema != ""
	}
	isIncomplete := func(t fsm.TableRef) bool { return t.Schema == "" || t.Name == "" }
	return len(spec.Tables) > 0 && !slices.ContainsFunc(spec.Tables, isIncomplete)
}
