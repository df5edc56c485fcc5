package tasks

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/dispatcher/changefeed/taskreason"
	"github.com/weir-project/weir/dispatcher/internal/preflight"
	"github.com/weir-project/weir/dispatcher/sink/sqlite"
	"github.com/weir-project/weir/dispatcher/source/postgres"
	"github.com/weir-project/weir/internal/base/advice"
)

// Reason codes of the SQL sinks.
const (
	reasonSinkDenied      = "SINK_DENIED"
	reasonSinkUnreachable = "SINK_UNREACHABLE"
)

// problemsError rejects a task for the errors among its problems. It wraps the error that names the first one.
type problemsError struct {
	error
	problems []*weirv1.Problem
}

func (e *problemsError) Unwrap() error { return e.error }

// ProblemsOf returns the problems for which [Run] failed, or nil if it failed for another cause.
func ProblemsOf(err error) []*weirv1.Problem {
	if e, ok := errors.AsType[*problemsError](err); ok {
		return e.problems
	}
	return nil
}

// problemOf converts the error of a check that could not continue.
func problemOf(err error) preflight.Problem {
	if stop, ok := errors.AsType[*dispatcher.StopError](err); ok {
		return preflight.FromStop(stop)
	}
	return preflight.Problem{
		Reason: taskreason.SourceError, Detail: oneLine(err.Error()), Remedy: "check that the source is available to the agents",
	}
}

// oneLine joins the lines of a driver's error.
func oneLine(text string) string { return strings.Join(strings.Fields(text), " ") }

// rank orders problems. The first one gives a rejection its reason code, on which scripts depend. A request that release
// 0.2.0 rejected should keep its code, so the errors that 0.2.0 did not look for rank lower. The exception is a
// sink that leads back to the source, which comes first because it would destroy data.
func rank(p preflight.Problem) int {
	switch {
	case p.Warning && p.Reason == reasonSinkUnreachable:
		return 3
	case p.Warning:
		return 4
	case p.Reason == dispatcher.ReasonSinkIsSource, p.Reason == ReasonCycle:
		return 0
	case p.Reason == reasonSinkDenied, p.Reason == sqlite.ReasonUnwritable, p.Reason == sqlite.ReasonInvalidSink,
		p.Reason == postgres.ReasonNoRight && p.Table != "":
		return 2
	default:
		return 1
	}
}

// conclude returns the problems if all of them are warnings, and an error otherwise.
func conclude(problems []preflight.Problem) ([]*weirv1.Problem, error) {
	slices.SortStableFunc(problems, func(a, b preflight.Problem) int { return cmp.Compare(rank(a), rank(b)) })
	failures := slices.DeleteFunc(slices.Clone(problems), func(p preflight.Problem) bool { return p.Warning })
	if len(failures) == 0 {
		return EncodeProblems(problems), nil
	}
	first := failures[0]
	m := first.Parts()
	if len(failures) > 1 {
		m.Summary += fmt.Sprintf(" (the first of %d errors that weir changefeed check lists)", len(failures))
	}
	var cause error = dispatcher.NewStopError(first.Reason, m)
	if first.Reason == taskreason.SourceError { // it is not the request's fault
		cause = advice.From(m)
	}
	return nil, &problemsError{cause, EncodeProblems(problems)}
}

// maxProblems bounds a task's result. Thousands of tables may have the same problem.
const maxProblems = 1000

// EncodeProblems converts problems to their form in the API.
func EncodeProblems(problems []preflight.Problem) []*weirv1.Problem {
	var encoded []*weirv1.Problem
	perReason := map[string]int{}
	for _, p := range problems {
		perReason[p.Reason]++
		if perReason[p.Reason] > maxProblems {
			continue
		}
		severity := weirv1.ProblemSeverity_PROBLEM_SEVERITY_ERROR
		if p.Warning {
			severity = weirv1.ProblemSeverity_PROBLEM_SEVERITY_WARNING
		}
		encoded = append(encoded, &weirv1.Problem{
			Reason: p.Reason, Severity: severity, Table: strings.ToValidUTF8(p.Table, "?"),
			Detail: strings.ToValidUTF8(p.Parts().Problem(), "?"), Remedy: strings.ToValidUTF8(p.Remedy, "?"),
		})
	}
	return encoded
}
