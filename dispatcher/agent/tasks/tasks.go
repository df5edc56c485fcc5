// Package tasks is the agent's side of tasks, the one-off work at built-in sources and sinks: checks, split planning,
// comparisons, and the setup and cleanup of replication slots and sink metadata. [Worker] fetches tasks from the leader, and
// [Run] runs one. The CLI calls Run too, if the cluster has no agent to do so.
package tasks

import (
	"context"
	"errors"
	"time"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/dispatcher/changefeed/taskreason"
	"github.com/weir-project/weir/dispatcher/session"
	"github.com/weir-project/weir/dispatcher/source/postgres"
	"github.com/weir-project/weir/dispatcher/source/wal2json"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/base/advice"
	"github.com/weir-project/weir/internal/base/position"
)

// checkTimeout bounds an advisory check. A dispatcher makes the same check when it starts, so a database that does not
// respond in time fails no request.
const checkTimeout = 3 * time.Second

// Run runs a task with this process's files and credentials. A task that changes a slot or a sink calls confirm first.
// Only an agent passes confirm.
func Run(ctx context.Context, task *weirv1.Task, confirm postgres.Confirm) (*weirv1.TaskResult, error) {
	var err error
	result, source := &weirv1.TaskResult{}, task.GetSource()
	switch task.GetKind() { //nolint:exhaustive // every other kind is unknown
	case weirv1.TaskKind_TASK_KIND_CHECK_SOURCE, weirv1.TaskKind_TASK_KIND_PLAN_TABLES, weirv1.TaskKind_TASK_KIND_PREFLIGHT:
		result, err = runCheck(ctx, task, confirm != nil)
	case weirv1.TaskKind_TASK_KIND_LIST_TABLES:
		result.SourceTables, err = listTables(ctx, source)
	case weirv1.TaskKind_TASK_KIND_FIND_MISSED_TABLES, weirv1.TaskKind_TASK_KIND_RECONCILE_TABLES, weirv1.TaskKind_TASK_KIND_REPAIR_TABLES:
		result, err = runCatalogTask(ctx, task, confirm)
	case weirv1.TaskKind_TASK_KIND_CREATE_SLOT:
		result, err = runCreateSlot(ctx, task, confirm)
	case weirv1.TaskKind_TASK_KIND_PREPARE_TABLES:
		result.Start, err = prepareTables(ctx, task)
	case weirv1.TaskKind_TASK_KIND_COPY_TABLES:
		err = postgres.RequestCopy(ctx, source, task.GetSlot(), namesOf(task.GetTables()), copyMode(task))
	case weirv1.TaskKind_TASK_KIND_MIGRATE_SLOT:
		err = postgres.Migrate(ctx, source, task.GetSlot(), namesOf(task.GetTables()), confirm)
	case weirv1.TaskKind_TASK_KIND_LIST_BLOCKERS:
		result.Blockers, err = postgres.Blockers(ctx, source)
		result.Blockers = result.GetBlockers()[:min(len(result.GetBlockers()), maxListed)]
	case weirv1.TaskKind_TASK_KIND_LIST_LEFTOVERS, weirv1.TaskKind_TASK_KIND_CLEAN_SINK:
		result.Leftovers, err = leftovers(ctx, task, confirm)
	case weirv1.TaskKind_TASK_KIND_UNINSTALL_TRIGGER:
		err = postgres.Uninstall(ctx, source)
	case weirv1.TaskKind_TASK_KIND_DROP_SLOT:
		err = postgres.RemoveSlot(ctx, source, task.GetSlot(), confirm)
	case weirv1.TaskKind_TASK_KIND_LIST_SLOTS:
		result.Slots, err = listSlots(ctx, source)
	case weirv1.TaskKind_TASK_KIND_INSPECT_SOURCE:
		result.Sources, err = inspectSource(ctx, task, confirm)
	case weirv1.TaskKind_TASK_KIND_INSTALL_TRIGGER:
		result.Warnings, err = install(ctx, source)
	case weirv1.TaskKind_TASK_KIND_SOURCE_POSITION:
		result.Start, err = sourcePosition(ctx, task)
	case weirv1.TaskKind_TASK_KIND_CHECK_POSITION:
		result.Slice, err = checkPosition(ctx, task)
	case weirv1.TaskKind_TASK_KIND_COMPARE_TABLE:
		result.Slice, err = compareTable(ctx, task, confirm)
	case weirv1.TaskKind_TASK_KIND_CHECK_ACCESS:
		result = checkAccess(ctx, task)
	default:
		err = advice.Errorf("task kind %v is unknown", task.GetKind()).Next("upgrade the agent")
	}
	if err != nil {
		return nil, err
	}
	return result, nil
}

func runCreateSlot(ctx context.Context, task *weirv1.Task, confirm postgres.Confirm) (*weirv1.TaskResult, error) {
	anchor, err := createSlot(ctx, task, confirm)
	return &weirv1.TaskResult{Start: startAt(anchor, task.GetStartMode()), Plugin: anchor.Plugin}, err
}

func reject(reason, format string, args ...any) *advice.Error {
	return advice.Errorf(format, args...).Typed(func(m advice.Message) error { return dispatcher.NewStopError(reason, m) })
}

func malformed(format string, args ...any) *advice.Error {
	return reject(fsm.Malformed.String(), format, args...)
}

// checkContext bounds an advisory check. The check may use at most half of the time until the context's deadline, so that
// the request itself can still finish.
func checkContext(ctx context.Context) (context.Context, context.CancelFunc) {
	limit := checkTimeout
	if deadline, ok := ctx.Deadline(); ok {
		limit = min(limit, time.Until(deadline)/2) //nolint:forbidigo // context deadlines use the system clock
	}
	return context.WithTimeout(ctx, limit)
}

// install installs the event triggers, and warns if the server's wal_level does not allow replication. The triggers do not
// need that level, so the user can change it afterwards.
func install(ctx context.Context, source string) ([]*weirv1.Problem, error) {
	if err := postgres.Install(ctx, source); err != nil {
		return nil, err
	}
	warnings, err := postgres.CheckWALLevel(ctx, source)
	return EncodeProblems(warnings), err
}

func checkSourceURI(source string) error {
	switch scheme := session.SchemeOf(source); {
	case fsm.HasSlot(source):
		return postgres.CheckURI(source)
	case scheme == wal2json.Scheme:
		_, err := wal2json.Path(source)
		return err
	default:
		return advice.Errorf("Weir cannot check a source of the scheme %q, list its tables or encode its keys", scheme).
			Because("the scheme is not built in, so only a program that brings that source can read it").
			Next("give tables by their plain names, and split keys as x:HEX, encoded as the source does, for example with package keycode").
			Typed(func(m advice.Message) error { return dispatcher.NewStopError(taskreason.CustomSource, m) })
	}
}

// checkStart rejects a start beyond the end of the WAL.
func checkStart(ctx context.Context, task *weirv1.Task) error {
	source := task.GetSource()
	if !fsm.HasSlot(source) || position.IsZero(task.GetStart()) {
		return nil
	}
	ctx, cancel := checkContext(ctx)
	defer cancel()
	err := postgres.CheckStart(ctx, source, fsm.At(task.GetStart().GetTs()))
	if stop, ok := errors.AsType[*dispatcher.StopError](err); ok && stop.Reason == postgres.ReasonBeyondWAL {
		return stop
	}
	return nil
}

func planStart(ctx context.Context, task *weirv1.Task) (*weirv1.Position, error) {
	if task.GetStartMode() == 0 || !fsm.HasSlot(task.GetSource()) {
		return task.GetStart(), checkStart(ctx, task)
	}
	now, err := postgres.Now(ctx, task.GetSource())
	return startAt(postgres.Anchor{Start: now}, task.GetStartMode()), err
}

func startAt(anchor postgres.Anchor, mode weirv1.StartMode) *weirv1.Position {
	if mode == weirv1.StartMode_START_MODE_NOW {
		return position.Encode(anchor.WithoutRows())
	}
	return position.Encode(anchor.Start)
}

func listSlots(ctx context.Context, source string) ([]*weirv1.Slot, error) {
	slots, err := postgres.Slots(ctx, source)
	rows := make([]*weirv1.Slot, len(slots))
	for i, s := range slots {
		rows[i] = &weirv1.Slot{Name: s.Name, Confirmed: position.Encode(s.Confirmed), RetainedBytes: s.RetainedBytes, WalStatus: s.Status}
		if s.Temporary {
			rows[i].State = weirv1.SlotState_SLOT_STATE_READING
		}
	}
	return rows, err
}
