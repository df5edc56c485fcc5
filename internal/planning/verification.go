package planning

import (
	"slices"

	"github.com/weir-project/weir/api/weirv1"
)

// Reason codes of verifications.
const (
	// ReasonNotComparable rejects a changefeed whose source or sink the agents cannot read back.
	ReasonNotComparable = "NOT_COMPARABLE"
	// ReasonIncomplete means that no difference was found, but that not everything was compared.
	ReasonIncomplete = "VERIFICATION_INCOMPLETE"
	// ReasonMismatch is a table whose definition differs.
	ReasonMismatch = "SCHEMA_MISMATCH"
	// ReasonRowsChanging is a table with rows that could not be decided.
	ReasonRowsChanging = "ROWS_CHANGING"
)

// MaxDifferences is the number of keys that are reported for one table.
const MaxDifferences = 20

// AddSlice adds what a slice has found to the table's totals.
func AddSlice(total *weirv1.TableVerification, slice *weirv1.SliceResult) {
	if slice.GetRestarted() {
		ForgetFindings(total)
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
	total.Differences = total.GetDifferences()[:min(len(total.GetDifferences()), MaxDifferences)]
}

// ForgetFindings prepares a table for another comparison. It keeps the record of repairs.
func ForgetFindings(t *weirv1.TableVerification) {
	t.Rows, t.Missing, t.Extra, t.Changed, t.Undecided = 0, 0, 0, 0, 0
	t.Differences, t.Reason, t.Detail = nil, "", ""
}

// VerdictOf judges a table after its last slice, or after the reason for which it was given up has been set.
func VerdictOf(t *weirv1.TableVerification) weirv1.TableVerdict {
	switch {
	case t.GetMissing()+t.GetExtra()+t.GetChanged() > 0:
		return weirv1.TableVerdict_TABLE_VERDICT_DIFFERENT
	case t.GetReason() != "" || t.GetUndecided() > 0:
		return weirv1.TableVerdict_TABLE_VERDICT_NOT_COMPARED
	default:
		return weirv1.TableVerdict_TABLE_VERDICT_EQUAL
	}
}
