package jobs

import (
	"context"
	"errors"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/dispatcher/changefeed/feeduri"
	"github.com/weir-project/weir/dispatcher/changefeed/health"
	"github.com/weir-project/weir/dispatcher/changefeed/slotname"
	"github.com/weir-project/weir/dispatcher/changefeed/taskreason"
	"github.com/weir-project/weir/dispatcher/coordinator/taskboard"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/rpc/apierror"
	"github.com/weir-project/weir/internal/rpc/commands"
	"github.com/weir-project/weir/internal/rpc/host"
)

// stopWait is how long a request waits for the dispatchers of a changefeed that was just paused.
const stopWait = 5 * time.Second

// taskOf returns the task of a request that changes only a source or sink, or the reason why the state does not allow it.
// It returns neither for any other request.
func taskOf(view *fsm.View, req commands.Request) (*weirv1.Task, error) {
	switch r := req.(type) {
	case *weirv1.InstallEventTriggerRequest:
		return &weirv1.Task{Kind: weirv1.TaskKind_TASK_KIND_INSTALL_TRIGGER, Source: r.GetSource()}, nil
	case *weirv1.UninstallEventTriggerRequest:
		return &weirv1.Task{Kind: weirv1.TaskKind_TASK_KIND_UNINSTALL_TRIGGER, Source: r.GetSource()}, nil
	case *weirv1.CopyTablesRequest:
		return copyTask(view, r)
	case *weirv1.MigrateChangefeedRequest:
		return migrateTask(view, r)
	case *weirv1.CleanSinkRequest:
		return cleanTask(view, r)
	case *weirv1.DropSlotRequest:
		return dropSlotTask(view, r)
	default:
		return nil, nil
	}
}

// runSingleTask runs the task of [taskOf] and stores that it has succeeded. It starts over if the state changes the task
// meanwhile, and waits briefly for a changefeed that is stopping.
func (m *Manager) runSingleTask(ctx context.Context, view *fsm.View, req commands.Request) (fsm.Verdict, error) {
	for waited := time.Duration(0); ; waited += host.PollPeriod {
		var result *weirv1.TaskResult
		task, err := taskOf(view, req)
		if err == nil {
			result, err = m.tasks.RunIf(ctx, task, func(now *fsm.View) bool {
				current, err := taskOf(now, req)
				return err == nil && proto.Equal(current, task)
			})
		}
		e, rejected := errors.AsType[*apierror.RejectedError](err)
		switch {
		case err == nil:
			m.storeWarnings(ctx, req, result.GetWarnings())
			return m.commit(ctx, req, &fsm.RecordVerdict{Reason: fsm.Accepted})
		case errors.Is(err, taskboard.ErrObsolete), rejected && e.Verdict.Reason == fsm.ChangefeedStopping && waited < stopWait:
		default:
			return fsm.Verdict{}, err
		}
		if err := m.host.Sleep(ctx, host.PollPeriod); err != nil {
			return fsm.Verdict{}, err
		}
		view, err = m.host.LeaderView()
		if err != nil {
			return fsm.Verdict{}, err
		}
	}
}

// slotTask returns the common part of a task that works on a changefeed's slot. The changefeed must be able to read
// pgoutput.
func slotTask(view *fsm.View, name string, kind weirv1.TaskKind) (*weirv1.Task, fsm.Changefeed, error) {
	feed, _ := view.Changefeed(name)
	switch {
	case feed.Status == fsm.ChangefeedIsRemoving:
		return nil, feed, apierror.RejectedAt(fsm.ChangefeedRemoving, fsm.Facts{Changefeed: name, ChangefeedID: feed.ID}, view.Meta().Index)
	case feed.Run == 0:
		return nil, feed, apierror.RejectedAt(fsm.UnknownChangefeed, fsm.Facts{Changefeed: name}, view.Meta().Index)
	case !fsm.HasSlot(feed.Source):
		return nil, feed, apierror.TaskFailure(taskreason.NeedsPgoutput, "changefeed %s cannot read pgoutput, which needs a PostgreSQL source", name).
			Next("create another changefeed that has one")
	default:
		return &weirv1.Task{Kind: kind, Source: feed.Source, Slot: slotname.Of(view.Meta().Cluster, name)}, feed, nil
	}
}

func copyTask(view *fsm.View, req *weirv1.CopyTablesRequest) (*weirv1.Task, error) {
	task, feed, err := slotTask(view, req.GetChangefeed(), weirv1.TaskKind_TASK_KIND_COPY_TABLES)
	switch {
	case err != nil:
		return nil, err
	case !feeduri.BuiltInSink(feed.Sink):
		return nil, apierror.TaskFailure(taskreason.UnsupportedSink, "changefeed %s has a custom sink, whose rows Weir cannot replace", feed.Name).
			Next("run weir table drop, remove the table at the sink, and run weir table add")
	case len(req.GetTables()) == 0:
		return nil, apierror.Malformed("tables", "is empty")
	case weirv1.ExistingRows_name[int32(req.GetExistingRows())] == "":
		return nil, apierror.Malformed("existing_rows", "has an unknown value")
	}
	task.ExistingRows = max(req.GetExistingRows(), weirv1.ExistingRows_EXISTING_ROWS_REPLACE)
	seen := map[fsm.TableID]bool{}
	for _, ref := range req.GetTables() {
		t, ok := view.TableNamed(feed, ref.GetSchema(), ref.GetName())
		if !ok {
			name := fsm.TableRef{Schema: ref.GetSchema(), Name: ref.GetName()}
			return nil, apierror.RejectedAt(fsm.UnknownTable, fsm.Facts{Changefeed: feed.Name, Table: name.String()}, view.Meta().Index)
		}
		// No dispatcher replicates a part of the table. The copy would empty that key range of the replica, and nothing
		// would fill it.
		if problem := health.Uncovered(view, feed, t); problem != "" {
			return nil, apierror.TaskFailure(health.ReasonRangeUncovered, "%s", problem)
		}
		if !seen[t.ID] {
			seen[t.ID], task.Tables = true, append(task.Tables, &weirv1.TableSpec{Schema: t.Schema, Name: t.Name})
		}
	}
	return task, nil
}

func migrateTask(view *fsm.View, req *weirv1.MigrateChangefeedRequest) (*weirv1.Task, error) {
	task, feed, err := slotTask(view, req.GetName(), weirv1.TaskKind_TASK_KIND_MIGRATE_SLOT)
	if err != nil {
		return nil, err
	}
	if feed.Status == fsm.ChangefeedRunning {
		return nil, apierror.TaskFailure(fsm.ChangefeedNotPaused.String(), "changefeed %s is running", feed.Name).
			Next("pause it first with: weir changefeed pause %s", feed.Name)
	}
	for t := range view.Tables(feed.ID) {
		for row := range view.DispatchersOfTable(t.ID) {
			if row.Phase == fsm.Absent {
				continue
			}
			op, _ := view.Operator(row.Slot)
			node, _ := view.NodeOf(row.Incarnation)
			return nil, apierror.RejectedAt(fsm.ChangefeedStopping, fsm.Facts{
				Changefeed: feed.Name, Operator: op.ID, OperatorKind: op.Kind, Dispatcher: row.ID, Node: node.Name,
			}, view.Meta().Index)
		}
	}
	task.Tables = tablesOf(view, feed)
	return task, nil
}

func cleanTask(view *fsm.View, req *weirv1.CleanSinkRequest) (*weirv1.Task, error) {
	name := req.GetChangefeed()
	if name == "" {
		return nil, apierror.Malformed("changefeed", "is missing")
	}
	if _, exists := view.Changefeed(name); exists {
		return nil, apierror.TaskFailure(fsm.ChangefeedExists.String(), "changefeed %s exists and needs its metadata at the sink", name).
			Next("remove it, and wait until it is gone")
	}
	return &weirv1.Task{Kind: weirv1.TaskKind_TASK_KIND_CLEAN_SINK, Sink: req.GetSink(), Cluster: view.Meta().Cluster, Changefeed: name}, nil
}

func dropSlotTask(view *fsm.View, req *weirv1.DropSlotRequest) (*weirv1.Task, error) {
	if state, _ := slotname.OwnersIn(view).Classify(req.GetSlot(), false); state != slotname.Leaked && !req.GetForce() {
		return nil, apierror.TaskFailure(taskreason.SlotInUse, "slot %q belongs to a changefeed or to another cluster", req.GetSlot()).
			Next("remove the changefeed, or set force")
	}
	return dropTask(req.GetSource(), req.GetSlot()), nil
}
