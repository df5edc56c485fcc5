// Package planning completes the requests that depend on a source or sink. It decides which tasks a request needs and
// how their results go into it, and does no I/O. The leader has agents run the tasks; the CLI runs them itself for a
// cluster that cannot.
package planning

import (
	"context"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/dispatcher/session"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/connector/slotname"
	"github.com/weir-project/weir/internal/position"
)

// Reason codes that the leader, agents and clients share.
const (
	// ReasonNoAgent means that no live agent runs tasks.
	ReasonNoAgent = "NO_CAPABLE_NODE"
	// ReasonSourceError is a failure that is not the request's fault, such as a refused connection.
	ReasonSourceError = "SOURCE_ERROR"
	// ReasonInvalidSource means that the source URI is malformed, or names nothing.
	ReasonInvalidSource = "INVALID_SOURCE"
	// ReasonSlotInUse rejects dropping a slot that is not leaked.
	ReasonSlotInUse = "SLOT_IN_USE"
	// ReasonNeedsPgoutput rejects a feature that a changefeed lacks because it reads wal2json.
	ReasonNeedsPgoutput = "NEEDS_PGOUTPUT"
)

// Runner runs a task. It returns a failure as an error.
type Runner func(context.Context, *weirv1.Task) (*weirv1.TaskResult, error)

// Needed reports whether a request uses a field that only planning can resolve.
func Needed(req proto.Message) bool {
	switch r := req.(type) {
	case tablesRequest:
		create, _ := req.(*weirv1.CreateChangefeedRequest)
		return r.GetValidation() != 0 || r.GetStartMode() != 0 || slices.ContainsFunc(r.GetTables(), NeedsKeys) ||
			r.GetExistingRows() != 0 || len(r.GetExclude()) > 0 || create.GetNewTables() != 0
	case *weirv1.UpdateChangefeedRequest:
		return r.GetValidate() || r.GetSink() != ""
	case interface{ GetValidate() bool }:
		return r.GetValidate()
	case *weirv1.AdmitOperatorRequest:
		return len(r.GetOperator().GetSplitAt()) > 0
	default:
		return false
	}
}

// tablesRequest is a CreateChangefeedRequest or an AddTablesRequest.
type tablesRequest interface {
	GetTables() []*weirv1.TableSpec
	GetValidation() weirv1.Validation
	GetStart() *weirv1.Position
	GetStartMode() weirv1.StartMode
	GetExistingRows() weirv1.ExistingRows
	GetExclude() []string
}

// NeedsKeys reports whether a table's split keys depend on the source.
func NeedsKeys(t *weirv1.TableSpec) bool { return t.GetSplitCount() > 0 || len(t.GetSplitAt()) > 0 }

// BuiltInSink reports whether Weir's own agent implements the sink. All such sinks check fencing tokens.
func BuiltInSink(uri string) bool {
	return slices.Contains([]string{"mysql", "postgres", "sqlite"}, session.SchemeOf(uri))
}

// Qualify splits SCHEMA.NAME at its first dot. A name without a schema is in public.
func Qualify(text string) *weirv1.TableRef {
	if schema, name, ok := strings.Cut(text, "."); ok && schema != "" && name != "" {
		return &weirv1.TableRef{Schema: schema, Name: name}
	}
	return &weirv1.TableRef{Schema: "public", Name: text}
}

// Target is the changefeed that a request changes.
type Target struct {
	Cluster, Changefeed string
	// Exists is false for a changefeed that has yet to be created. Source, Sink and Tables are then empty.
	Exists       bool
	Source, Sink string
	// Tables are the changefeed's tables, or for a split the dispatcher's table.
	Tables []*weirv1.TableRef
	// Preflight describes the rest of the cluster. It has no purpose or slot, and may be nil.
	Preflight *weirv1.Preflight
}

// Checked is a task that has been run for a request, and the warnings that it found.
type Checked struct {
	Task     *weirv1.Task
	Warnings []*weirv1.Problem
}

// Resolve rewrites a request in place, so that it needs no planning and servers of any release understand it. It changes
// nothing at the source; see [SlotTask] and [PrepareTask].
func Resolve(ctx context.Context, run Runner, req proto.Message, target Target) (Checked, error) {
	task := resolveTask(req, target)
	var result *weirv1.TaskResult
	if task != nil {
		var err error
		result, err = run(ctx, task)
		if err != nil {
			return Checked{}, err
		}
	}
	switch r := req.(type) {
	case *weirv1.CreateChangefeedRequest:
		r.Patterns = patternsToCreate(r.GetPatterns(), task, result)
		r.Source, r.NewTables, r.Exclude = task.GetSource(), 0, nil
		r.Tables, r.Start, r.Validation, r.StartMode, r.ExistingRows = result.GetTables(), result.GetStart(), 0, 0, 0
	case *weirv1.AddTablesRequest:
		r.Patterns = patternsOf(r.GetPatterns(), task, result)
		r.Tables, r.Start, r.Validation, r.StartMode, r.ExistingRows, r.Exclude = result.GetTables(), result.GetStart(), 0, 0, 0, nil
	case *weirv1.UpdateChangefeedRequest:
		r.Validate = false
	case *weirv1.ResumeChangefeedRequest:
		r.Validate = false
	case *weirv1.AdmitOperatorRequest:
		for _, planned := range result.GetTables() {
			r.Operator.SplitKeys, r.Operator.SplitAt = planned.GetSplitKeys(), nil
		}
	}
	return Checked{Task: task, Warnings: result.GetWarnings()}, nil
}

// resolveTask returns nil if the request turns out to need no task.
func resolveTask(req proto.Message, target Target) *weirv1.Task {
	switch r := req.(type) {
	case *weirv1.CreateChangefeedRequest:
		return createTask(r, target)
	case *weirv1.AddTablesRequest:
		task := tablesTask(r, target)
		task.Preflight = target.preflightFor(weirv1.PreflightPurpose_PREFLIGHT_PURPOSE_ADD_TABLES)
		return task
	case *weirv1.UpdateChangefeedRequest:
		return updateTask(r, target)
	case *weirv1.ResumeChangefeedRequest:
		if fsm.HasSlot(target.Source) && r.GetFrom() != nil {
			return &weirv1.Task{Kind: weirv1.TaskKind_TASK_KIND_CHECK_SOURCE, Source: target.Source, Start: r.GetFrom()}
		}
	case *weirv1.AdmitOperatorRequest:
		spec, table := r.GetOperator(), target.Tables[0]
		task := &weirv1.Task{
			Kind: weirv1.TaskKind_TASK_KIND_PLAN_TABLES, Source: target.Source,
			Tables: []*weirv1.TableSpec{
				{Schema: table.GetSchema(), Name: table.GetName(), SplitKeys: spec.GetSplitKeys(), SplitAt: spec.GetSplitAt()},
			},
		}
		if session.SchemeOf(target.Sink) == "postgres" { // only this sink can find keys of different spans equal
			task.Sink = target.Sink
		}
		return task
	}
	return nil
}

func createTask(r *weirv1.CreateChangefeedRequest, target Target) *weirv1.Task {
	task := tablesTask(r, Target{Cluster: target.Cluster, Changefeed: target.Changefeed, Source: scopedSource(r), Sink: r.GetSink()})
	task.Exclude = nil // the source URI has the patterns
	if target.Exists { // problems that the existing changefeed causes would hide the real reason for the rejection
		task.Cluster = ""
		return task
	}
	task.Preflight = target.preflightFor(weirv1.PreflightPurpose_PREFLIGHT_PURPOSE_CREATE)
	return task
}

func tablesTask(r tablesRequest, target Target) *weirv1.Task {
	task := &weirv1.Task{
		Kind: weirv1.TaskKind_TASK_KIND_PLAN_TABLES, Source: target.Source, Tables: r.GetTables(),
		Validation: r.GetValidation(), Start: r.GetStart(), StartMode: startMode(r),
		Existing: target.Tables, ExistingRows: r.GetExistingRows(), Exclude: r.GetExclude(),
	}
	if target.Exists {
		task.Slot = slotname.Of(target.Cluster, target.Changefeed)
	}
	if BuiltInSink(target.Sink) {
		task.Sink = target.Sink
	}
	if r.GetValidation() != 0 && task.GetSink() != "" {
		task.Cluster, task.Changefeed = target.Cluster, target.Changefeed
	}
	return task
}

// startMode makes an implied copy explicit.
func startMode(r tablesRequest) weirv1.StartMode {
	_, create := r.(*weirv1.CreateChangefeedRequest)
	if r.GetStartMode() == 0 && position.IsZero(r.GetStart()) && (create || r.GetExistingRows() != 0) {
		return weirv1.StartMode_START_MODE_COPY
	}
	return r.GetStartMode()
}

// Copies reports whether the tables of a task begin with a copy, if their source is a database.
func Copies(task *weirv1.Task) bool {
	start, _ := position.Decode(task.GetStart())
	return task.GetStartMode() == weirv1.StartMode_START_MODE_COPY || (start.Stage == fsm.StageNone && start.TS > 0)
}

// NeedsSlot reports whether an unresolved request starts at a new replication slot.
func NeedsSlot(r *weirv1.CreateChangefeedRequest) bool {
	return fsm.HasSlot(r.GetSource()) && position.IsZero(r.GetStart())
}
