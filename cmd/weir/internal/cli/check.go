package cli

import (
	"context"
	"reflect"
	"slices"

	"github.com/weir-project/weir/api/client"
	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/cmd/weir/internal/localplan"
	"github.com/weir-project/weir/cmd/weir/internal/show"
	"github.com/weir-project/weir/dispatcher/agent/tasks"
	"github.com/weir-project/weir/internal/base/advice"
	"github.com/weir-project/weir/internal/base/errorcodes"
)

type changefeedCheck struct {
	Name   string `arg:"" optional:"" help:"An existing changefeed, or with --source and --sink the name of a new one."`
	Source string `placeholder:"URI" help:"Source of a new changefeed, as in changefeed create."`
	Sink   string `placeholder:"URI" help:"Sink of a new changefeed, as in changefeed create."`

	CreateFlags
}

// ProblemRow is a finding of the preflight check as it is printed.
type ProblemRow struct {
	Reason string `json:"reason"`
	// Severity is error or warning.
	Severity string `json:"severity"`
	Table    string `json:"table,omitempty"`
	Detail   string `json:"detail"`
	Remedy   string `json:"remedy"`
}

func problemRows(problems []*weirv1.Problem) []ProblemRow {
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

func isError(p *weirv1.Problem) bool {
	return p.GetSeverity() == weirv1.ProblemSeverity_PROBLEM_SEVERITY_ERROR
}

// Run lists every problem of a new or existing changefeed.
func (c *changefeedCheck) Run(x *call) error {
	req, err := c.request(x)
	if err != nil {
		return err
	}
	return x.withClient(func(ctx context.Context, api *client.Client) error {
		problems, err := x.check(ctx, api, req)
		if err != nil {
			return err
		}
		errs := slices.DeleteFunc(slices.Clone(problems), func(p *weirv1.Problem) bool { return !isError(p) })
		if err := x.printProblems(problems, len(errs)); err != nil || len(errs) == 0 {
			return err
		}
		return &client.Error{
			Class: client.Rejected, Reason: errs[0].GetReason(),
			Explanation: advice.Sayf("the check found %s and %s", count(len(errs), "error"), count(len(problems)-len(errs), "warning")).
				Next("fix each error as listed, and check again"),
		}
	})
}

func (c *changefeedCheck) request(x *call) (*weirv1.CheckChangefeedRequest, error) {
	switch {
	case c.Source != "" && c.Sink != "":
		create, err := c.CreateFlags.request(x, c.Name, c.Source, c.Sink)
		return &weirv1.CheckChangefeedRequest{Changefeed: &weirv1.CheckChangefeedRequest_Create{Create: create}}, err
	case c.Name != "" && c.Source == "" && c.Sink == "" && reflect.DeepEqual(c.CreateFlags, CreateFlags{Start: "0"}):
		return &weirv1.CheckChangefeedRequest{Changefeed: &weirv1.CheckChangefeedRequest_Name{Name: c.Name}}, nil
	default:
		return nil, usage("the arguments do not describe one changefeed").
			Next("give either only the name of an existing changefeed, or both --source and --sink with the flags of " +
				"changefeed create")
	}
}

func (x *call) printProblems(problems []*weirv1.Problem, errs int) error {
	if x.asJSON() {
		return x.json(map[string]any{"ok": errs == 0, "problems": problemRows(problems)})
	}
	for _, row := range problemRows(problems) {
		if err := x.printLines(row.lines(""), ""); err != nil {
			return err
		}
	}
	if errs > 0 {
		return nil
	}
	return x.printLine("the check found no errors and %s", count(len(problems), "warning"))
}

// noteProblems prints problems on standard error, unless the output is JSON.
func (x *call) noteProblems(problems []*weirv1.Problem) {
	if x.asJSON() {
		return
	}
	for _, row := range problemRows(problems[:min(len(problems), maxNoted)]) {
		for _, line := range row.lines("weir: ") {
			x.note("%s", line)
		}
	}
	if len(problems) > maxNoted {
		x.note("weir: %d more problems; list all with: weir changefeed check", len(problems)-maxNoted)
	}
}

// warn notes the warnings of a mutation, and returns them for its JSON output.
func (x *call) warn(warnings []*weirv1.Problem) []ProblemRow {
	x.noteProblems(warnings)
	return problemRows(warnings)
}

// noteOtherErrors prints the remaining errors after a new changefeed has been rejected. A rejection explains only the first
// error, so the function runs the check again to get the others.
func (x *call) noteOtherErrors(req *weirv1.CreateChangefeedRequest, rejection error) {
	if rejection == nil || x.asJSON() || x.api == nil || x.sent.decided() || classify(rejection).Class != client.Invalid {
		return
	}
	problems := tasks.ProblemsOf(rejection)
	if problems == nil && classify(rejection).Facts["node"] != "" {
		ctx, cancel := x.withDeadline()
		defer cancel()
		// The rejection is printed either way.
		problems, _ = x.check(ctx, x.api, &weirv1.CheckChangefeedRequest{Changefeed: &weirv1.CheckChangefeedRequest_Create{Create: req}})
	}
	problems = slices.DeleteFunc(problems, func(p *weirv1.Problem) bool { return !isError(p) })
	if len(problems) > 1 {
		x.noteProblems(problems[1:])
	}
}

// check runs the preflight check on an agent or, if the cluster cannot, on this machine.
func (x *call) check(ctx context.Context, api *client.Client, req *weirv1.CheckChangefeedRequest) ([]*weirv1.Problem, error) {
	problems, err := api.CheckChangefeed(ctx, req)
	if !cannotInspect(err) {
		return problems, err
	}
	x.note("weir: checking from this machine, because no agent could run the check")
	warnings, err := localplan.Plan(ctx, api, req, localplan.Options{Run: runLocally, Read: x.read()})
	if problems := tasks.ProblemsOf(err); problems != nil {
		return problems, nil
	}
	return warnings, err
}
