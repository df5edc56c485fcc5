package tasks

import (
	"context"
	"slices"
	"strings"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/dispatcher/source/postgres"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/connector/feeduri"
	"github.com/weir-project/weir/internal/connector/preflight"
	"github.com/weir-project/weir/internal/connector/taskreason"
	"github.com/weir-project/weir/internal/shellword"
)

// findMissedTables returns the tables that would have joined a changefeed if it had read all of the source's WAL. Its warnings name
// the other tables that are within the changefeed's scope and are not replicated.
//
// The cluster does not record which tables a user has left out, so the databases must show it. A table that the user has dropped
// from the changefeed still has its replica, and one that the user did not name at the start is older than the changefeed.
// A replicated table under a new name can be that old too, so those are looked up separately.
func findMissedTables(ctx context.Context, task *weirv1.Task) (*weirv1.TaskResult, error) {
	result := &weirv1.TaskResult{}
	joined := map[dispatcher.TableName]fsm.Position{}
	for _, t := range task.GetJoined() {
		joined[dispatcher.TableName(nameOf(t.GetTable()).Ref())] = fsm.At(t.GetStart().GetTs())
	}
	renamed, err := followedRenames(ctx, task, joined)
	if err != nil {
		return nil, err
	}
	candidates, err := ordinaryTables(ctx, task.GetSource())
	candidates = slices.DeleteFunc(candidates, func(name dispatcher.TableName) bool {
		_, replicated := joined[name]
		inScope := renamed[name] || feeduri.WouldJoin(task.GetSource(), task.GetPreflight().GetPatterns(), name.Ref())
		return replicated || !inScope
	})
	if err != nil || len(candidates) == 0 {
		return result, err
	}
	sink, err := openSink(task.GetSink(), 0)
	if err != nil {
		return nil, err
	}
	_, dropped, err := sink.TablesWithRows(ctx, task.GetSink(), task.GetCluster(), task.GetChangefeed(), candidates)
	if err != nil {
		return nil, err
	}
	candidates = without(candidates, dropped)
	unselected, err := neverSelected(ctx, task, candidates)
	if err != nil {
		return nil, err
	}
	unselected = slices.DeleteFunc(unselected, func(name dispatcher.TableName) bool { return renamed[name] })
	for _, name := range without(candidates, unselected) {
		result.Tables = append(result.Tables, &weirv1.TableSpec{Schema: name.Schema, Name: name.Name})
	}
	result.Warnings = slices.Concat(
		notAdded(task, dropped, "were dropped from the changefeed"),
		notAdded(task, unselected, "were not selected and seem older than the changefeed"))
	return result, nil
}

// followedRenames returns the current names of the replicated tables that were renamed and would have stayed in the changefeed.
// joined holds the position at which each name began to be replicated.
//
// A changefeed that reads a rename drops the old name, which can join again only at a later position. If a table has given up a
// name after that name joined, the changefeed has therefore missed the rename.
func followedRenames(ctx context.Context, task *weirv1.Task, joined map[dispatcher.TableName]fsm.Position) (map[dispatcher.TableName]bool, error) {
	formerNames, err := postgres.FormerNames(ctx, task.GetSource())
	followed := map[dispatcher.TableName]bool{}
	for _, former := range formerNames {
		start, replicated := joined[former.Name]
		missed := replicated && start.Less(former.Until)
		if missed && feeduri.WouldFollow(task.GetSource(), task.GetPreflight().GetPatterns(), former.Name.Ref(), former.Current.Ref()) {
			followed[former.Current] = true
		}
	}
	return followed, err
}

// ordinaryTables lists the source's tables, without partitioned tables and Weir's own.
func ordinaryTables(ctx context.Context, source string) (names []dispatcher.TableName, err error) {
	tables, err := listTables(ctx, source)
	for _, t := range tables {
		if !t.GetPartitioned() && !strings.HasPrefix(t.GetName(), "weir_") {
			names = append(names, nameOf(t))
		}
	}
	return names, err
}

// neverSelected returns the candidates that existed when a changefeed was created with only table names. Such a changefeed accepts
// every new table, but no other old one. It has no pattern, or *.* if it also excludes tables.
func neverSelected(ctx context.Context, task *weirv1.Task, candidates []dispatcher.TableName) ([]dispatcher.TableName, error) {
	include := task.GetPreflight().GetPatterns().GetInclude()
	mayBeImplied := slices.Contains(include, "*.*") && feeduri.ExcludesTables(task.GetSource())
	if len(include) > 0 && !mayBeImplied {
		return nil, nil
	}
	created, err := postgres.CreatedSince(ctx, task.GetSource(), fsm.At(task.GetStart().GetTs()))
	return slices.DeleteFunc(slices.Clone(candidates), func(name dispatcher.TableName) bool { return created[name] }), err
}

func notAdded(task *weirv1.Task, tables []dispatcher.TableName, why string) []*weirv1.Problem {
	if len(tables) == 0 {
		return nil
	}
	return EncodeProblems([]preflight.Problem{{
		Reason: taskreason.TableNotAdded, Warning: true, Detail: "tables that " + why + " are not replicated: " + listOf(tables),
		Remedy: "add those that you need with: weir table add " + shellword.Quote(task.GetChangefeed()) + " --table NAME",
	}})
}
