package planning

import (
	"context"
	"errors"

	"google.golang.org/protobuf/proto"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/dispatcher/changefeed/taskreason"
	"github.com/weir-project/weir/internal/rpc/apierror"
	"github.com/weir-project/weir/internal/rpc/commands"
	"github.com/weir-project/weir/internal/rpc/unresolved"
)

// Runner runs the tasks of a plan. Each method returns a task's failure as an error.
type Runner interface {
	// Check runs a task that changes nothing.
	Check(ctx context.Context, task *weirv1.Task) (*weirv1.TaskResult, error)
	// CreateSlot runs the task that creates a new changefeed's replication slot. The runner has to see to it that the slot is
	// dropped again if the request is then rejected.
	CreateSlot(ctx context.Context, plan *Plan, task *weirv1.Task) (*weirv1.TaskResult, error)
	// Publish runs the task that publishes added tables. It must not run it if the state machine would reject the request.
	Publish(ctx context.Context, plan *Plan, task *weirv1.Task) (*weirv1.TaskResult, error)
}

// Plan is a request that has been resolved.
type Plan struct {
	// Given is a copy of the request as it arrived. Resolved needs no planning, so servers of any release understand it.
	Given, Resolved commands.Request
	Target          Target
	// Check is the task that has checked the request, or nil if there was nothing to check. Warnings are its findings.
	Check    *weirv1.Task
	Warnings []*weirv1.Problem
}

// Resolve checks a request, and rewrites it in place so that it is no longer unresolved. It changes nothing at the
// source or the sink.
func Resolve(ctx context.Context, runner Runner, req commands.Request, target Target) (*Plan, error) {
	p := &Plan{Given: proto.CloneOf(req), Resolved: req, Target: target}
	if !unresolved.Is(req) {
		return p, p.checkComplete(ctx, runner)
	}
	p.Check = resolveTask(req, target)
	var result *weirv1.TaskResult
	if p.Check != nil {
		var err error
		result, err = runner.Check(ctx, p.Check)
		if err != nil {
			return nil, err
		}
	}
	p.Warnings = result.GetWarnings()
	p.rewrite(result)
	return p, nil
}

// checkComplete checks a request that has nothing to resolve. Such a request must succeed with no agent running.
// So only a problem that the check has found rejects it, and a check that cannot run does not.
func (p *Plan) checkComplete(ctx context.Context, runner Runner) error {
	p.Check = unvalidatedTask(p.Given, p.Target)
	if p.Check == nil {
		return nil
	}
	result, err := runner.Check(ctx, p.Check)
	if e, ok := errors.AsType[*apierror.TaskError](err); ok && len(e.Failure.GetProblems()) == 0 {
		return nil
	}
	p.Warnings = result.GetWarnings()
	return err
}

// rewrite replaces the request's unresolved fields with the result of the check.
func (p *Plan) rewrite(result *weirv1.TaskResult) {
	switch r := p.Resolved.(type) {
	case *weirv1.CreateChangefeedRequest:
		r.Patterns = patternsToCreate(r.GetPatterns(), p.Check, result)
		r.Source, r.Tables, r.Start = p.Check.GetSource(), result.GetTables(), result.GetStart()
		r.NewTables, r.Exclude, r.Validation, r.StartMode, r.ExistingRows = 0, nil, 0, 0, 0
	case *weirv1.AddTablesRequest:
		r.Patterns = patternsOf(r.GetPatterns(), p.Check, result)
		r.Tables, r.Start = result.GetTables(), result.GetStart()
		r.Exclude, r.Validation, r.StartMode, r.ExistingRows = nil, 0, 0, 0
	case *weirv1.UpdateChangefeedRequest:
		r.Validate = false
	case *weirv1.ResumeChangefeedRequest:
		r.Validate = false // Recopy stays, because only the leader can replace a slot
	case *weirv1.AdmitOperatorRequest:
		for _, planned := range result.GetTables() {
			r.Operator.SplitKeys, r.Operator.SplitAt = planned.GetSplitKeys(), nil
		}
	}
}

// Prepare makes the changes at the source that the request needs, and writes the start position that results from them into
// Resolved. The caller then proposes or sends that request.
func (p *Plan) Prepare(ctx context.Context, runner Runner) error {
	switch resolved := p.Resolved.(type) {
	case *weirv1.CreateChangefeedRequest:
		return p.createSlot(ctx, runner, resolved)
	case *weirv1.AddTablesRequest:
		return p.publish(ctx, runner, resolved)
	default:
		return nil
	}
}

// createSlot starts a new changefeed at the position of its new slot. A client that sends a complete request has created the
// slot itself.
func (p *Plan) createSlot(ctx context.Context, runner Runner, resolved *weirv1.CreateChangefeedRequest) error {
	given, _ := p.Given.(*weirv1.CreateChangefeedRequest)
	if !unresolved.Is(given) || !commands.CreationOf(given).NeedsSlot() {
		return nil
	}
	result, err := runner.CreateSlot(ctx, p, slotTask(p.Target.Cluster, given, resolved))
	if err != nil {
		return err
	}
	resolved.Start = result.GetStart()
	return nil
}

// publish adds tables to the changefeed's publication. pgoutput sends their changes only from then on, so the task may return a
// later start position than the check did.
func (p *Plan) publish(ctx context.Context, runner Runner, resolved *weirv1.AddTablesRequest) error {
	given, _ := p.Given.(*weirv1.AddTablesRequest)
	task := publishTask(p.Target, given, resolved)
	if task == nil || len(task.GetTables()) == 0 {
		return nil
	}
	result, err := runner.Publish(ctx, p, task)
	if apierror.TaskReason(err) == taskreason.NoAgent && !unresolved.Is(given) {
		// A complete AddTables must succeed with no agent running. Its tables are then copied instead.
		return nil
	}
	if result.GetStart() != nil {
		resolved.Start = result.GetStart()
	}
	return err
}
