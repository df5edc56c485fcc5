package show

import (
	"fmt"
	"strings"
	"time"

	"github.com/weir-project/weir/api/weirv1"
)

// Verification is the result of comparing a changefeed's sink with its source.
type Verification struct {
	Changefeed string `json:"changefeed"`
	// OK is set if every table was compared completely, and is equal.
	OK          bool                `json:"ok"`
	Rows        uint64              `json:"rows"`
	Total       uint32              `json:"total"`
	Equal       uint32              `json:"equal"`
	Different   uint32              `json:"different"`
	NotCompared uint32              `json:"not_compared"`
	Tables      []TableVerification `json:"tables"`
}

// TableVerification is the result for one table.
type TableVerification struct {
	Table        string          `json:"table"`
	Verdict      string          `json:"verdict"`
	Rows         uint64          `json:"rows"`
	Missing      uint64          `json:"missing"`
	Extra        uint64          `json:"extra"`
	Changed      uint64          `json:"changed"`
	Undecided    uint64          `json:"undecided"`
	Differences  []RowDifference `json:"differences"`
	Reason       string          `json:"reason"`
	Detail       string          `json:"detail"`
	RepairedRows uint64          `json:"repaired_rows"`
	CopiedAgain  bool            `json:"copied_again"`
}

// RowDifference names a row that differs.
type RowDifference struct {
	Kind string `json:"kind"`
	Key  string `json:"key"`
}

// VerificationRow converts a verification that is done.
func VerificationRow(changefeed string, r *weirv1.VerifyChangefeedResponse) Verification {
	v := Verification{
		Changefeed: changefeed, OK: r.GetEqual() == r.GetTotal(), Rows: r.GetRows(), Total: r.GetTotal(), Equal: r.GetEqual(),
		Different: r.GetDifferent(), NotCompared: r.GetNotCompared(), Tables: []TableVerification{},
	}
	for _, t := range r.GetTables() {
		row := TableVerification{
			Table: t.GetTable().GetSchema() + "." + t.GetTable().GetName(), Rows: t.GetRows(), Reason: t.GetReason(), Detail: t.GetDetail(),
			Verdict: Word(t.GetVerdict().String(), "TABLE_VERDICT_"),
			Missing: t.GetMissing(), Extra: t.GetExtra(), Changed: t.GetChanged(), Undecided: t.GetUndecided(),
			RepairedRows: t.GetRepairedRows(), CopiedAgain: t.GetCopiedAgain(), Differences: []RowDifference{},
		}
		for _, d := range t.GetDifferences() {
			row.Differences = append(row.Differences, RowDifference{Kind: Word(d.GetKind().String(), "DIFFERENCE_KIND_"), Key: d.GetKey()})
		}
		v.Tables = append(v.Tables, row)
	}
	return v
}

// Summary describes a table in one line. It is empty for a table that is equal without a repair.
func (t *TableVerification) Summary() string {
	var parts []string
	if t.Missing+t.Extra+t.Changed > 0 {
		parts = append(parts, fmt.Sprintf("rows missing %d, extra %d, changed %d", t.Missing, t.Extra, t.Changed))
	}
	if t.Undecided > 0 {
		parts = append(parts, fmt.Sprintf("rows undecided %d", t.Undecided))
	}
	if t.Reason != "" {
		parts = append(parts, t.Reason+": "+t.Detail)
	}
	if t.RepairedRows > 0 {
		parts = append(parts, fmt.Sprintf("rows repaired %d", t.RepairedRows))
	}
	if t.CopiedAgain {
		parts = append(parts, "copied again")
	}
	if len(parts) == 0 {
		return ""
	}
	return strings.NewReplacer("_", " ", "-", " ").Replace(t.Verdict) + "; " + strings.Join(parts, "; ")
}

// VerificationStatus is a changefeed's schedule of verifications, and their stored outcome.
type VerificationStatus struct {
	EveryMS        uint64 `json:"every_ms"`
	FinishedUnixMS int64  `json:"finished_unix_ms"`
	NotCompared    uint32 `json:"not_compared"`
	DifferingCount uint32 `json:"differing_count"`
}

// verificationStatusOf returns nil for a changefeed that has neither a schedule nor an outcome.
func verificationStatusOf(c *weirv1.Changefeed) *VerificationStatus {
	v := c.GetVerification()
	status := VerificationStatus{
		EveryMS: v.GetEveryMs(), FinishedUnixMS: v.GetFinishedUnixMs(), NotCompared: v.GetNotCompared(),
		DifferingCount: c.GetHealth().GetDifferingCount(),
	}
	if status == (VerificationStatus{}) {
		return nil
	}
	return &status
}

// Facts returns the lines of changefeed get. v may be nil.
func (v *VerificationStatus) Facts() (facts [][2]string) {
	if v == nil {
		return nil
	}
	if v.EveryMS != 0 {
		facts = append(facts, [2]string{"verify every", (time.Duration(v.EveryMS) * time.Millisecond).String()})
	}
	if v.FinishedUnixMS != 0 {
		facts = append(facts, [2]string{"last verified", fmt.Sprintf("%s; tables not compared: %d",
			time.UnixMilli(v.FinishedUnixMS).UTC().Format(time.RFC3339), v.NotCompared)})
	}
	if v.DifferingCount != 0 {
		facts = append(facts, [2]string{"differing tables", fmt.Sprintf("%d; list them with: weir cluster concerns", v.DifferingCount)})
	}
	return facts
}
