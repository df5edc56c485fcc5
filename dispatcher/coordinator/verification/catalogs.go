package verification

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/dispatcher/changefeed/inspection"
	"github.com/weir-project/weir/dispatcher/changefeed/tablepattern"
	"github.com/weir-project/weir/dispatcher/coordinator/reconciler"
	"github.com/weir-project/weir/dispatcher/coordinator/taskboard"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/rpc/apierror"
)

// Equal rows prove nothing about a table that the changefeed has missed, or about a parent that lacks a partition. A verification
// therefore begins and ends with a reconciliation, and counts what that leaves as tables that differ.

// roundPause is the pause between two rounds of a reconciliation that has not settled.
const roundPause = 300 * time.Millisecond

// reconcile runs rounds until every difference is repaired or reported, but no longer than catchUpPatience. It returns the last outcome.
func (v *verification) reconcile(ctx context.Context) (outcome reconciler.Outcome, err error) {
	for waited := time.Duration(0); ; waited += roundPause {
		_, feed, err := v.current()
		if err != nil {
			return outcome, err
		}
		if waited == 0 || !feed.Watermark.Less(outcome.Position) {
			outcome, err = v.verifier.reconciler.Round(ctx, feed.ID)
			if err != nil && (!errors.Is(err, taskboard.ErrObsolete) || waited >= catchUpPatience) {
				return outcome, err
			}
		}
		if err == nil && (len(outcome.Unsettled) == 0 || feed.Status != fsm.ChangefeedRunning || waited >= catchUpPatience) {
			return outcome, nil
		}
		if err := v.verifier.host.Sleep(ctx, roundPause); err != nil {
			return outcome, err
		}
	}
}

// repairFirst lets a reconciliation repair what it can before any rows are compared. If an agent fails, the comparisons will say why.
func (v *verification) repairFirst(ctx context.Context) error {
	_, err := v.reconcile(ctx)
	if _, failed := errors.AsType[*apierror.TaskError](err); failed {
		return nil
	}
	if err != nil {
		return err
	}
	_, feed, err := v.current()
	if err != nil {
		return err
	}
	return v.awaitWatermark(ctx, feed.Catalog.RepairedAt)
}

// compareCatalogs adds the differences of a last reconciliation to the findings. start is the source's position when the verification began.
func (v *verification) compareCatalogs(ctx context.Context, start fsm.Position) error {
	if err := v.noteEqualTables(); err != nil {
		return err
	}
	outcome, err := v.reconcile(ctx)
	if _, failed := errors.AsType[*apierror.TaskError](err); failed && v.report(false).GetNotCompared() > 0 {
		return nil // the result is incomplete anyway, and its tables have the cause
	}
	if err != nil {
		return err
	}
	for _, d := range outcome.Reported {
		if !d.GetUnselected() {
			v.addDifference(d, weirv1.TableVerdict_TABLE_VERDICT_DIFFERENT)
		}
	}
	for _, d := range outcome.Pending {
		if d.GetTableId() == 0 && d.GetChangedAt() <= start.TS { // the changefeed has not reached the creation of a table
			outcome.Unsettled = append(outcome.Unsettled, d)
		}
	}
	for _, d := range outcome.Unsettled {
		if d.GetAction() != weirv1.CatalogAction_CATALOG_ACTION_BIND && !d.GetUnselected() &&
			(d.GetReason() != "" || fsm.Standing(d.GetStanding()) == fsm.Undecided) {
			v.addDifference(d, weirv1.TableVerdict_TABLE_VERDICT_NOT_COMPARED)
		}
	}
	return nil
}

func (v *verification) noteEqualTables() error {
	_, feed, err := v.current()
	if err != nil {
		return err
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	for id, t := range v.tables {
		if t.found.GetVerdict() == weirv1.TableVerdict_TABLE_VERDICT_EQUAL {
			v.verifier.reconciler.NoteEqual(feed.ID, id)
		}
	}
	return nil
}

// addDifference gives a table the verdict, unless its rows have already earned it another than "equal".
func (v *verification) addDifference(d *weirv1.CatalogDifference, verdict weirv1.TableVerdict) {
	name := fsm.TableRef{Schema: d.GetTable().GetSchema(), Name: d.GetTable().GetName()}
	if len(v.patterns) > 0 && !tablepattern.MatchAny(v.patterns, name) {
		return
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	id := fsm.TableID(d.GetTableId())
	if v.tables[id] == nil {
		id = -fsm.TableID(len(v.tables) + 1) // the changefeed does not have the table
		v.tables[id] = &tableComparison{verification: v, selectedAs: name, found: &weirv1.TableVerification{Table: d.GetTable()}}
	} else if v.tables[id].found.GetVerdict() != weirv1.TableVerdict_TABLE_VERDICT_EQUAL {
		return
	}
	found := v.tables[id].found
	found.Verdict, found.Reason, found.Detail = verdict, cmp.Or(d.GetReason(), inspection.ReasonNotReplicated), reconciler.Describe(d)
	if verdict == weirv1.TableVerdict_TABLE_VERDICT_NOT_COMPARED {
		found.Detail = "it does not agree with the source's catalog, but lag may explain that"
	}
}
