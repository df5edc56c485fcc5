package server

import (
	"context"
	"errors"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/connector/slotname"
	"github.com/weir-project/weir/internal/health"
	"github.com/weir-project/weir/internal/planning"
)

// stopWait is how long a request waits for the dispatchers of a changefeed that was just paused.
const stopWait = 5 * time.Second

// taskOf returns the task of a request that changes only a source or sink, or the reason why the state does not allow it.
// It returns neither for any other request.
func taskOf(view *fsm.View, req mutation) (*weirv1.Task, error) {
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
	default:
		return nil, nil
	}
}

// runTaskJob runs a request's task and stores the result. If the state changes the task meanwhile, it starts over.
func (s *Server) runTaskJob(ctx context.Context, req mutation) (fsm.Verdict, error) {
	return s.runJob(ctx, req, func(ctx context.Context, view *fsm.View, commit func(fsm.Command) error) error {
		for waited := time.Duration(0); ; waited += pollPeriod {
			var result *weirv1.TaskResult
			task, err := taskOf(view, req)
			if err == nil {
				result, err = s.runTaskIf(ctx, task, func(now *fsm.View) bool {
					current, err := taskOf(now, req)
					return err == nil && proto.Equal(current, task)
				})
			}
			e, rejected := errors.AsType[*RejectedError](err)
			switch {
			case err == nil:
				s.storeWarnings(ctx, req, result.GetWarnings())
				return commit(&fsm.RecordVerdict{Reason: fsm.Accepted})
			case errors.Is(err, errObsolete), rejected && e.Verdict.Reason == fsm.ChangefeedStopping && waited < stopWait:
			default:
				return err
			}
			if err := s.sleep(ctx, pollPeriod); err != nil {
				return err
			}
			view, err = s.leaderView()
			if err != nil {
				return err
			}
		}
	})
}

// dryRunTask checks a request of [taskOf] against the state alone.
func (s *Server) dryRunTask(view *fsm.View, req mutation, problem error) (fsm.Verdict, error) {
	record := &fsm.RecordVerdict{Reason: fsm.Accepted}
	if problem != nil {
		record = recordOf(problem)
		if record == nil {
			return fsm.Verdict{}, problem
		}
	}
	return s.dryRun(view, s.stampedAt(view, s.jobProposal(req, record))), nil
}

// slotTask starts a task on the slot of a changefeed that reads pgoutput, or could.
func slotTask(view *fsm.View, name string, kind weirv1.TaskKind) (*weirv1.Task, fsm.Changefeed, error) {
	feed, _ := view.Changefeed(name)
	switch {
	case feed.Status == fsm.ChangefeedIsRemoving:
		return nil, feed, rejectedAt(fsm.ChangefeedRemoving, fsm.Facts{Changefeed: name, ChangefeedID: feed.ID}, view.Meta().Index)
	case feed.Run == 0:
		return nil, feed, rejectedAt(fsm.UnknownChangefeed, fsm.Facts{Changefeed: name}, view.Meta().Index)
	case !fsm.HasSlot(feed.Source) || !planning.BuiltInSink(feed.Sink):
		return nil, feed, jobFailure(planning.ReasonNeedsPgoutput,
			"changefeed %s cannot read pgoutput, which needs a PostgreSQL source and a sqlite, postgres or mysql sink; "+
				"create another changefeed that has them", name)
	default:
		return &weirv1.Task{Kind: kind, Source: feed.Source, Slot: slotname.Of(view.Meta().Cluster, name)}, feed, nil
	}
}

// CopyTables implements weir.v1.
func (s *Server) CopyTables(ctx context.Context, req *weirv1.CopyTablesRequest) (*weirv1.CopyTablesResponse, error) {
	v, err := s.runTaskJob(ctx, req)
	if err != nil {
		return nil, err
	}
	return &weirv1.CopyTablesResponse{Header: s.verdictHeader(v)}, nil
}

func copyTask(view *fsm.View, req *weirv1.CopyTablesRequest) (*weirv1.Task, error) {
	task, feed, err := slotTask(view, req.GetChangefeed(), weirv1.TaskKind_TASK_KIND_COPY_TABLES)
	switch {
	case err != nil:
		return nil, err
	case len(req.GetTables()) == 0:
		return nil, malformed("tables", "is empty")
	case weirv1.ExistingRows_name[int32(req.GetExistingRows())] == "":
		return nil, malformed("existing_rows", "has an unknown value")
	}
	task.ExistingRows = max(req.GetExistingRows(), weirv1.ExistingRows_EXISTING_ROWS_REPLACE)
	seen := map[fsm.TableID]bool{}
	for _, ref := range req.GetTables() {
		t, ok := view.TableNamed(feed, ref.GetSchema(), ref.GetName())
		if !ok {
			name := fsm.TableRef{Schema: ref.GetSchema(), Name: ref.GetName()}
			return nil, rejectedAt(fsm.UnknownTable, fsm.Facts{Changefeed: feed.Name, Table: name.String()}, view.Meta().Index)
		}
		if problem := health.Uncovered(view, feed, t); problem != "" { // the copy would empty that range of the replica for good
			return nil, jobFailure(health.ReasonRangeUncovered, "%s", problem)
		}
		if !seen[t.ID] {
			seen[t.ID], task.Tables = true, append(task.Tables, &weirv1.TableSpec{Schema: t.Schema, Name: t.Name})
		}
	}
	return task, nil
}

// MigrateChangefeed implements weir.v1.
func (s *Server) MigrateChangefeed(ctx context.Context, req *weirv1.MigrateChangefeedRequest) (*weirv1.MigrateChangefeedResponse, error) {
	v, err := s.runTaskJob(ctx, req)
	if err != nil {
		return nil, err
	}
	return &weirv1.MigrateChangefeedResponse{Header: s.verdictHeader(v)}, nil
}

func migrateTask(view *fsm.View, req *weirv1.MigrateChangefeedRequest) (*weirv1.Task, error) {
	task, feed, err := slotTask(view, req.GetName(), weirv1.TaskKind_TASK_KIND_MIGRATE_SLOT)
	if err != nil {
		return nil, err
	}
	if feed.Status == fsm.ChangefeedRunning {
		return nil, jobFailure(fsm.ChangefeedNotPaused.String(),
			"changefeed %s is running; pause it first with: weir changefeed pause %s", feed.Name, feed.Name)
	}
	for t := range view.Tables(feed.ID) {
		for row := range view.DispatchersOfTable(t.ID) {
			if row.Phase == fsm.Absent {
				continue
			}
			op, _ := view.Operator(row.Slot)
			node, _ := view.NodeOf(row.Incarnation)
			return nil, rejectedAt(fsm.ChangefeedStopping, fsm.Facts{
				Changefeed: feed.Name, Operator: op.ID, OperatorKind: op.Kind, Dispatcher: row.ID, Node: node.Name,
			}, view.Meta().Index)
		}
	}
	task.Tables = tablesOf(view, feed)
	return task, nil
}
