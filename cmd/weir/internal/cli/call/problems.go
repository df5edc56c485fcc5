package call

import (
	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/cmd/weir/internal/show"
	"github.com/weir-project/weir/internal/base/advice"
	"github.com/weir-project/weir/internal/base/errorcodes"
)

// ProblemRow is a finding of the preflight check as it is printed.
type ProblemRow struct {
	Reason string `json:"reason"`
	// Severity is error or warning.
	Severity string `json:"severity"`
	Table    string `json:"table,omitempty"`
	Detail   string `json:"detail"`
	Remedy   string `json:"remedy"`
}

// ProblemRows converts problems for output.
func ProblemRows(problems []*weirv1.Problem) []ProblemRow {
	rows := make([]ProblemRow, len(problems))
	for i, p := range problems {
		rows[i] = ProblemRow{
			Reason: p.GetReason(), Severity: show.Word(p.GetSeverity().String(), "PROBLEM_SEVERITY_"), Table: p.GetTable(),
			Detail: p.GetDetail(), Remedy: p.GetRemedy(),
		}
	}
	return rows
}

// lines prints a problem like an error.
func (p *ProblemRow) lines(prefix string) []string {
	m := errorcodes.Explain(p.Reason, advice.With(p.Detail, p.Remedy))
	return errorLines(prefix+p.Severity+": "+p.Reason+": "+p.Detail, m.Cause, m.NextStep)
}

// Warning returns a problem that the command has found itself, and that does not fail it.
func Warning(reason, detail, remedy string) *weirv1.Problem {
	return &weirv1.Problem{Reason: reason, Severity: weirv1.ProblemSeverity_PROBLEM_SEVERITY_WARNING, Detail: detail, Remedy: remedy}
}

// IsError reports whether a problem is more than a warning.
func IsError(p *weirv1.Problem) bool {
	return p.GetSeverity() == weirv1.ProblemSeverity_PROBLEM_SEVERITY_ERROR
}

// PrintProblems prints the result of a check, of whose problems errs are errors.
func (x *Call) PrintProblems(problems []*weirv1.Problem, errs int) error {
	if x.AsJSON() {
		return x.JSON(map[string]any{"ok": errs == 0, "problems": ProblemRows(problems)})
	}
	for _, row := range ProblemRows(problems) {
		if err := x.PrintLines(row.lines(""), ""); err != nil {
			return err
		}
	}
	if errs > 0 {
		return nil
	}
	return x.PrintLine("the check found no errors and %s", Count(len(problems), "warning"))
}

// NoteProblems prints problems on standard error, unless the output is JSON.
func (x *Call) NoteProblems(problems []*weirv1.Problem) {
	if x.AsJSON() {
		return
	}
	for _, row := range ProblemRows(problems[:min(len(problems), maxNoted)]) {
		for _, line := range row.lines("weir: ") {
			x.Note("%s", line)
		}
	}
	if len(problems) > maxNoted {
		x.Note("weir: %d more problems; list all with: weir changefeed check", len(problems)-maxNoted)
	}
}

// Warn notes the warnings of a mutation, and returns them for its JSON output.
func (x *Call) Warn(warnings []*weirv1.Problem) []ProblemRow {
	x.NoteProblems(warnings)
	return ProblemRows(warnings)
}
