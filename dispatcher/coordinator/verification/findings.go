package verification

import (
	"slices"

	"github.com/weir-project/weir/api/weirv1"
)

// maxDifferences is the number of keys that are reported for one table.
const maxDifferences = 20

// addSlice adds what a slice has found to the table's totals.
func addSlice(total *weirv1.TableVerification, slice *weirv1.SliceResult) {
	if slice.GetRestarted() {
		forgetFindings(total)
	}
	found := slice.GetFound()
	total.Rows += found.GetRows()
	total.EstimatedRows = max(found.GetEstimatedRows(), total.GetRows())
	total.Missing += found.GetMissing()
	total.Extra += found.GetExtra()
	total.Changed += found.GetChanged()
	total.Undecided += found.GetUndecided()
	total.RepairedRows += found.GetRepairedRows()
	total.CopiedAgain = total.GetCopiedAgain() || found.GetCopiedAgain()
	total.Reason, total.Detail = found.GetReason(), found.GetDetail()
	total.Differences = append(total.Differences, found.GetDifferences()...)
	if slice.GetRecountsExtra() {
		total.Extra = 0
		total.Differences = slices.DeleteFunc(total.GetDifferences(), func(d *weirv1.RowDifference) bool {
			return d.GetKind() == weirv1.DifferenceKind_DIFFERENCE_KIND_EXTRA
		})
	}
	total.Differences = total.GetDifferences()[:min(len(total.GetDifferences()), maxDifferences)]
}

// forgetFindings prepares a table for another comparison. It keeps the record of repairs.
func forgetFindings(t *weirv1.TableVerification) {
	t.Rows, t.Missing, t.Extra, t.Changed, t.Undecided = 0, 0, 0, 0, 0
	t.Differences, t.Reason, t.Detail = nil, "", ""
}

// verdictOf judges a table after its last slice, or after its comparison has been abandoned for a reason.
func verdictOf(t *weirv1.TableVerification) weirv1.TableVerdict {
	switch {
	case t.GetMissing()+t.GetExtra()+t.GetChanged() > 0:
		return weirv1.TableVerdict_TABLE_VERDICT_DIFFERENT
	case t.GetReason() != "" || t.GetUndecided() > 0:
		return weirv1.TableVerdict_TABLE_VERDICT_NOT_COMPARED
	default:
		return weirv1.TableVerdict_TABLE_VERDICT_EQUAL
	}
}
