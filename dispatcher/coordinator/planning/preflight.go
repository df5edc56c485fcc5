package planning

import (
	"google.golang.org/protobuf/proto"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/dispatcher/changefeed/feeduri"
	"github.com/weir-project/weir/dispatcher/changefeed/slotname"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/rpc/apierror"
)

// preflightFor returns the target's facts for a check with the given purpose.
func (t *Target) preflightFor(purpose weirv1.PreflightPurpose) *weirv1.Preflight {
	p := &weirv1.Preflight{}
	proto.Merge(p, t.Preflight)
	p.Purpose, p.Slot = purpose, slotname.Of(t.Cluster, t.Changefeed)
	return p
}

// endsTask checks a changefeed's source and sink, but not its tables.
func endsTask(target Target, purpose weirv1.PreflightPurpose) *weirv1.Task {
	task := &weirv1.Task{Kind: weirv1.TaskKind_TASK_KIND_CHECK_SOURCE, Source: target.Source}
	if fsm.HasSlot(target.Source) && feeduri.BuiltInSink(target.Sink) {
		task.Sink, task.Existing, task.Preflight = target.Sink, target.Tables, target.preflightFor(purpose)
	}
	return task
}

// unvalidatedTask checks a request that is complete and asks for no validation. It is nil if there is nothing to check.
func unvalidatedTask(req proto.Message, target Target) *weirv1.Task {
	purpose := weirv1.PreflightPurpose_PREFLIGHT_PURPOSE_UPDATE
	var added []*weirv1.TableSpec
	switch r := req.(type) {
	case *weirv1.CreateChangefeedRequest:
		if target.Exists || !fsm.HasSlot(r.GetSource()) || !feeduri.BuiltInSink(r.GetSink()) {
			return nil
		}
		purpose = weirv1.PreflightPurpose_PREFLIGHT_PURPOSE_CREATE
		target.Source, target.Sink, added = r.GetSource(), r.GetSink(), r.GetTables()
	case *weirv1.AddTablesRequest:
		added = r.GetTables()
	case *weirv1.UpdateChangefeedRequest:
		target.Source = feeduri.Updated(target.Source, r.GetSource())
	default:
		return nil
	}
	if purpose == weirv1.PreflightPurpose_PREFLIGHT_PURPOSE_UPDATE && !feeduri.CanLoop(target.Source, target.Sink) {
		return nil
	}
	task := endsTask(target, purpose)
	task.Tables = added
	return task
}

// updateTask checks the new source or sink of a changefeed. It is nil if the request changes neither.
func updateTask(r *weirv1.UpdateChangefeedRequest, target Target) *weirv1.Task {
	if r.GetSource() != "" {
		target.Source = feeduri.Updated(target.Source, r.GetSource())
	}
	switch sink := feeduri.Updated(target.Sink, r.GetSink()); {
	case sink != "" && sink != target.Sink:
		target.Sink = sink
		return existingTask(target, weirv1.PreflightPurpose_PREFLIGHT_PURPOSE_REPLACE_SINK)
	case r.GetSource() != "":
		return endsTask(target, weirv1.PreflightPurpose_PREFLIGHT_PURPOSE_UPDATE)
	default:
		return nil
	}
}

// existingTask checks a changefeed with all of its tables.
func existingTask(target Target, purpose weirv1.PreflightPurpose) *weirv1.Task {
	task := &weirv1.Task{
		Kind: weirv1.TaskKind_TASK_KIND_PREFLIGHT, Source: target.Source, Slot: slotname.Of(target.Cluster, target.Changefeed),
		Cluster: target.Cluster, Changefeed: target.Changefeed, Preflight: target.preflightFor(purpose),
	}
	if feeduri.BuiltInSink(target.Sink) {
		task.Sink = target.Sink
	}
	for _, t := range target.Tables {
		task.Tables = append(task.Tables, &weirv1.TableSpec{Schema: t.GetSchema(), Name: t.GetName()})
	}
	return task
}

// CheckTask finds the problems of the changefeed that a request would create or, if the request is nil, of the target.
func CheckTask(create *weirv1.CreateChangefeedRequest, target Target) *weirv1.Task {
	if create == nil {
		task := existingTask(target, weirv1.PreflightPurpose_PREFLIGHT_PURPOSE_REVIEW)
		task.Validation = weirv1.Validation_VALIDATION_ALLOW_MISSING
		return task
	}
	create = proto.CloneOf(create)
	if create.GetValidation() == 0 {
		create.Validation = weirv1.Validation_VALIDATION_STRICT
	}
	target.Exists = false
	task := createTask(create, target)
	task.Kind = weirv1.TaskKind_TASK_KIND_PREFLIGHT
	return task
}

// Unnamed stands in for the name of a changefeed that is only checked.
const Unnamed = "(unnamed)"

// VerdictProblem converts a rejection by the state machine to a problem.
func VerdictProblem(v fsm.Verdict) *weirv1.Problem {
	m := (&apierror.RejectedError{Verdict: v}).Parts()
	return &weirv1.Problem{Reason: v.Code(), Severity: weirv1.ProblemSeverity_PROBLEM_SEVERITY_ERROR, Detail: m.Problem(), Remedy: m.Step()}
}
