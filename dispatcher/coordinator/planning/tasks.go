package planning

import (
	"google.golang.org/protobuf/proto"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/dispatcher/changefeed/feeduri"
	"github.com/weir-project/weir/dispatcher/changefeed/slotname"
	"github.com/weir-project/weir/dispatcher/session"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/rpc/commands"
	"github.com/weir-project/weir/internal/rpc/nodewire"
	"github.com/weir-project/weir/internal/rpc/unresolved"
)

// resolveTask returns the task that checks and plans an unresolved request, or nil if the request turns out to need none.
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
		// A PostgreSQL sink may consider two keys equal that lie in different spans, so the task checks its table too.
		if session.SchemeOf(target.Sink) == "postgres" {
			task.Sink = target.Sink
		}
		return task
	}
	return nil
}

func createTask(r *weirv1.CreateChangefeedRequest, target Target) *weirv1.Task {
	task := tablesTask(r, Target{
		Cluster: target.Cluster, Changefeed: target.Changefeed, Source: commands.CreationOf(r).ScopedSource(), Sink: r.GetSink(),
	})
	task.Exclude = nil // the source URI has the patterns
	// The request will be rejected because the name is taken. A full check would instead report the rows and claims of the
	// existing changefeed, and hide that reason.
	if target.Exists {
		task.Cluster = ""
		return task
	}
	task.Preflight = target.preflightFor(weirv1.PreflightPurpose_PREFLIGHT_PURPOSE_CREATE)
	return task
}

func tablesTask(r unresolved.TablesRequest, target Target) *weirv1.Task {
	task := &weirv1.Task{
		Kind: weirv1.TaskKind_TASK_KIND_PLAN_TABLES, Source: target.Source, Tables: r.GetTables(),
		Validation: r.GetValidation(), Start: r.GetStart(), StartMode: startMode(r),
		Existing: target.Tables, ExistingRows: r.GetExistingRows(), Exclude: r.GetExclude(),
	}
	if target.Exists {
		task.Slot = slotname.Of(target.Cluster, target.Changefeed)
	}
	if feeduri.BuiltInSink(target.Sink) {
		task.Sink = target.Sink
	}
	if r.GetValidation() != 0 && task.GetSink() != "" {
		task.Cluster, task.Changefeed = target.Cluster, target.Changefeed
	}
	return task
}

// startMode returns the request's start mode, or the one that it implies. Without a start position, a new changefeed begins
// with a copy, and so do added tables if the request says what to do with existing rows.
func startMode(r unresolved.TablesRequest) weirv1.StartMode {
	_, create := r.(*weirv1.CreateChangefeedRequest)
	if r.GetStartMode() == 0 && nodewire.IsZeroPosition(r.GetStart()) && (create || r.GetExistingRows() != 0) {
		return weirv1.StartMode_START_MODE_COPY
	}
	return r.GetStartMode()
}

// slotTask creates the slot for a request, given before and after [Resolve]. Its result holds the changefeed's start
// position.
func slotTask(cluster string, r, resolved *weirv1.CreateChangefeedRequest) *weirv1.Task {
	task := &weirv1.Task{
		Kind: weirv1.TaskKind_TASK_KIND_CREATE_SLOT, Source: resolved.GetSource(), Slot: slotname.Of(cluster, r.GetName()),
		Tables: resolved.GetTables(), StartMode: r.GetStartMode(), ExistingRows: existingRows(r, r.GetSink()),
		Pgoutput: true, // for agents of release 0.7.0
	}
	if feeduri.BuiltInSink(r.GetSink()) && r.GetExistingRows() != 0 {
		task.Sink, task.Cluster = r.GetSink(), cluster
	}
	return task
}

// existingRows returns what a task has to do about rows at the sink. A copy to a custom sink merges without being asked to.
func existingRows(r unresolved.TablesRequest, sink string) weirv1.ExistingRows {
	if r.GetExistingRows() == weirv1.ExistingRows_EXISTING_ROWS_MERGE && !feeduri.BuiltInSink(sink) {
		return weirv1.ExistingRows_EXISTING_ROWS_UNSPECIFIED
	}
	return r.GetExistingRows()
}

// publishTask publishes the tables of a request, given before and after [Resolve]. If its result has a start position,
// that replaces the planned one. It is nil for a plain copy, which publishes its table itself, and for a source other
// than PostgreSQL.
func publishTask(target Target, r, resolved *weirv1.AddTablesRequest) *weirv1.Task {
	task := &weirv1.Task{
		Kind: weirv1.TaskKind_TASK_KIND_PREPARE_TABLES, Source: target.Source, Slot: slotname.Of(target.Cluster, target.Changefeed),
		Tables: resolved.GetTables(), Start: r.GetStart(), StartMode: startMode(r), ExistingRows: existingRows(r, target.Sink),
	}
	copies := task.GetStartMode() == weirv1.StartMode_START_MODE_COPY || commands.StartsWithCopy(r.GetStart())
	if !fsm.HasSlot(target.Source) || (copies && task.GetExistingRows() == 0) {
		return nil
	}
	needsSink := !nodewire.IsZeroPosition(r.GetStart()) || r.GetExistingRows() != 0
	if needsSink && feeduri.BuiltInSink(target.Sink) {
		task.Sink, task.Cluster, task.Changefeed = target.Sink, target.Cluster, target.Changefeed
	}
	return task
}
