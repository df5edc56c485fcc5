package tasks

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/dispatcher/agent/tasks/reconcile"
	"github.com/weir-project/weir/dispatcher/changefeed/feeduri"
	"github.com/weir-project/weir/dispatcher/changefeed/taskreason"
	"github.com/weir-project/weir/dispatcher/internal/catalog"
	"github.com/weir-project/weir/dispatcher/internal/preflight"
	"github.com/weir-project/weir/dispatcher/internal/verify"
	"github.com/weir-project/weir/dispatcher/source/postgres"
	"github.com/weir-project/weir/fence/clock"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/base/shellword"
)

// probeBudget bounds the time that one reconciliation spends on rows, and probePatience how long each table waits for the sink.
const probeBudget, probePatience = 10 * time.Second, 3 * time.Second

func runCatalogTask(ctx context.Context, task *weirv1.Task, confirm postgres.Confirm) (*weirv1.TaskResult, error) {
	switch task.GetKind() { //nolint:exhaustive // see Run
	case weirv1.TaskKind_TASK_KIND_FIND_MISSED_TABLES:
		return findMissedTables(ctx, task)
	case weirv1.TaskKind_TASK_KIND_RECONCILE_TABLES:
		return reconcileTables(ctx, task)
	default:
		end, err := repairTables(ctx, task, confirm)
		return &weirv1.TaskResult{Start: end}, err
	}
}

// withDatabases calls use with read access to the catalogs of the task's source and sink.
func withDatabases(ctx context.Context, task *weirv1.Task, use func(reconcile.Databases) error) error {
	if !task.GetReconciliation().GetVerifies() { // such a leader would not act on the result as it must
		return reject(taskreason.SourceError, "the leader runs a release that is too old for this agent").Next("upgrade every server")
	}
	databases := reconcile.Databases{Source: func(ctx context.Context, q *catalog.Query) (*catalog.Source, error) {
		source, err := postgres.ReadCatalog(ctx, task.GetSource(), q)
		return source, verify.AtSource(err)
	}}
	if !feeduri.BuiltInSink(task.GetSink()) {
		return use(databases)
	}
	return withReplica(ctx, task, func(sink verify.Sink) (err error) {
		databases.Sink, err = sink.Catalog(ctx)
		if err != nil {
			return err
		}
		deadline := clock.Wall().Add(probeBudget)
		databases.Probe = func(ctx context.Context, table fsm.TableRef) (reconcile.Sample, bool) {
			if !task.GetReconciliation().GetRunning() || clock.Wall().After(deadline) {
				return reconcile.Sample{}, false
			}
			return probe(ctx, task.GetSource(), sink, table)
		}
		return use(databases)
	})
}

// probe compares the first page of a table with its replica. Rows that only the sink has do not count, because a merge keeps them.
func probe(ctx context.Context, source string, sink verify.Sink, table fsm.TableRef) (sample reconcile.Sample, known bool) {
	var result *verify.Result
	err := postgres.ReadBack(source, func(source verify.Source) (err error) {
		result, err = verify.Compare(ctx, source, sink, verify.Request{Table: table, Patience: probePatience})
		return err
	})
	if err != nil {
		o, isObstacle := errors.AsType[*verify.ObstacleError](err)
		return sample, isObstacle && o.Reason == postgres.ReasonNoRight // then it never will be known
	}
	found := encodeSlice(result).GetFound()
	return reconcile.Sample{Rows: found.GetRows(), Missing: found.GetMissing(), Changed: found.GetChanged()}, true
}

func reconcileTables(ctx context.Context, task *weirv1.Task) (result *weirv1.TaskResult, err error) {
	result = &weirv1.TaskResult{}
	err = withDatabases(ctx, task, func(databases reconcile.Databases) (err error) {
		result.Reconciliation, err = reconcile.Compare(ctx, task, databases)
		return err
	})
	if err == nil && len(result.GetReconciliation().GetDifferences()) > 0 { // getting the position can write to an idle source
		result.Start, err = sourcePosition(ctx, task)
	}
	return result, err
}

// repairTables requests the barriers that repair the task's differences, and returns a position after them.
func repairTables(ctx context.Context, task *weirv1.Task, confirm postgres.Confirm) (*weirv1.Position, error) {
	var repairs postgres.Repairs
	for _, d := range task.GetRepairs() {
		id := fsm.SourceID(d.GetSourceId())
		switch d.GetAction() { //nolint:exhaustive // the leader does the rest itself
		case weirv1.CatalogAction_CATALOG_ACTION_COPY:
			repairs.Copy = append(repairs.Copy, id)
		case weirv1.CatalogAction_CATALOG_ACTION_RESPELL:
			repairs.Respell = append(repairs.Respell, id)
		case weirv1.CatalogAction_CATALOG_ACTION_LINK:
			repairs.Link = append(repairs.Link, id)
		}
	}
	if confirm != nil {
		if err := confirm(ctx); err != nil {
			return nil, err
		}
	}
	if err := postgres.RequestRepairs(ctx, task.GetSource(), task.GetSlot(), &repairs); err != nil {
		return nil, err
	}
	return sourcePosition(ctx, task)
}

// findMissedTables returns the tables that would have joined a changefeed if it had read all of the source's WAL. Its warnings name
// the other tables that are within the changefeed's scope and are not replicated.
func findMissedTables(ctx context.Context, task *weirv1.Task) (*weirv1.TaskResult, error) {
	followed, err := renamedUnbound(ctx, task)
	if err != nil {
		return nil, err
	}
	var missed *reconcile.Missed
	err = withDatabases(ctx, task, func(databases reconcile.Databases) (err error) {
		missed, err = reconcile.FindMissed(ctx, task, databases, followed)
		return err
	})
	if err != nil {
		return nil, err
	}
	result := &weirv1.TaskResult{Reconciliation: &weirv1.ReconciliationResult{Origin: missed.Origin}, Warnings: slices.Concat(
		notAdded(task, missed.Dropped, "were dropped from the changefeed"),
		notAdded(task, missed.Unselected, "were not selected and seem older than the changefeed"))}
	for _, name := range missed.Tables {
		result.Tables = append(result.Tables, &weirv1.TableSpec{Schema: name.Schema, Name: name.Name})
	}
	return result, nil
}

// renamedUnbound returns the new names of the tables that were renamed in lost WAL, and whose oids the cluster does not know.
// A changefeed that reads a rename drops the old name, so it has missed any that is later than the table's start.
func renamedUnbound(ctx context.Context, task *weirv1.Task) (map[fsm.TableRef]bool, error) {
	request, starts := task.GetReconciliation(), map[fsm.TableRef]fsm.Position{}
	for _, t := range request.GetKnown() {
		if t.GetSourceId() == 0 || !request.GetStoresIds() {
			starts[nameOf(t.GetTable()).Ref()] = fsm.At(max(t.GetStart().GetTs(), task.GetStart().GetTs()))
		}
	}
	formerNames, err := postgres.FormerNames(ctx, task.GetSource())
	followed := map[fsm.TableRef]bool{}
	for _, former := range formerNames {
		from, to := former.Name.Ref(), former.Current.Ref()
		if start, unbound := starts[from]; unbound && start.Less(former.Until) && feeduri.WouldFollow(task.GetSource(), request.GetPatterns(), from, to) {
			followed[to] = true
		}
	}
	return followed, err
}

func notAdded(task *weirv1.Task, tables []fsm.TableRef, why string) []*weirv1.Problem {
	if len(tables) == 0 {
		return nil
	}
	names := make([]dispatcher.TableName, len(tables))
	for i, t := range tables {
		names[i] = dispatcher.TableName(t)
	}
	return EncodeProblems([]preflight.Problem{{
		Reason: taskreason.TableNotAdded, Warning: true, Detail: "tables that " + why + " are not replicated: " + listOf(names),
		Remedy: "add those that you need with: weir table add " + shellword.Quote(task.GetChangefeed()) + " --table NAME",
	}})
}
