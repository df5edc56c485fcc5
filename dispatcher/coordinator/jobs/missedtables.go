package jobs

import (
	"context"
	"slices"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/dispatcher/changefeed/feeduri"
	"github.com/weir-project/weir/dispatcher/changefeed/taskreason"
	"github.com/weir-project/weir/dispatcher/coordinator/reconciler"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/base/shellword"
	"github.com/weir-project/weir/internal/rpc/nodewire"
)

// tablesPerCommand keeps an addition below the size limit of a command.
const tablesPerCommand = 500

// findMissedTables has an agent list the tables that should have joined a changefeed in the WAL that it has lost.
func (m *Manager) findMissedTables(ctx context.Context, view *fsm.View, feed fsm.Changefeed) (*weirv1.TaskResult, error) {
	if !feeduri.AnnouncesTables(feed.Source) {
		return &weirv1.TaskResult{}, nil
	}
	task := reconciler.Task(view, feed, weirv1.TaskKind_TASK_KIND_FIND_MISSED_TABLES)
	if feed.Catalog.Origin == "" { // nothing says that the ids are from this database
		task.Reconciliation.StoresIds = false
	}
	return m.tasks.Run(ctx, task)
}

// resumeWithTables adds the missed tables, and commits the recopy, which moves them to its start like all others. In this order, a
// leader change between the two cannot leave the changefeed running without the tables.
func (m *Manager) resumeWithTables(
	ctx context.Context, req *weirv1.ResumeChangefeedRequest, resume *fsm.ResumeChangefeed, missed *weirv1.TaskResult,
) (fsm.Verdict, error) {
	view, err := m.host.Read(ctx)
	if err != nil {
		return fsm.Verdict{}, err
	}
	name, warnings := req.GetName(), missed.GetWarnings()
	requester := &weirv1.RequestHeader{By: req.GetHeader().GetBy()} // without an id, because an addition is not the request's verdict
	feed, _ := view.Changefeed(name)
	// The source may have been restored from a dump, which gives each table another id. No dispatcher may start with the old ones.
	if origin := missed.GetReconciliation().GetOrigin(); origin == "" || origin != feed.Catalog.Origin {
		if _, err := m.host.Propose(ctx, requester, &fsm.ReconcileTables{ID: feed.ID, Run: feed.Run, Origin: origin, Forget: true}); err != nil {
			return fsm.Verdict{}, err
		}
	}
	scope := feed.Scope // the user has not named the tables
	var free, blocked []fsm.TableSpec
	for _, t := range nodewire.ToTableSpecs(missed.GetTables()) {
		v := m.host.DryRun(view, m.host.Proposal(nil, "", &fsm.AddTables{Changefeed: name, Scope: scope, Tables: []fsm.TableSpec{t}}))
		if v.Reason == fsm.BarrierWriting {
			blocked = append(blocked, t)
			continue
		}
		warnings = append(warnings, additionWarning(name, t, v))
		if v.Reason != fsm.TableExists { // a barrier also leaves out a table that another changefeed writes to the sink
			free = append(free, t)
		}
	}
	for tables := range slices.Chunk(free, tablesPerCommand) {
		if _, err := m.host.Propose(ctx, requester, &fsm.AddTables{Changefeed: name, Scope: scope, Tables: tables}); err != nil {
			return fsm.Verdict{}, err
		}
	}
	proposals := []fsm.Proposal{m.host.DerivedProposal(req, resume)}
	if len(blocked) > 0 { // the changefeed stopped while it wrote a barrier for these tables, and only the recopy voids that
		proposals = append(proposals, m.host.Proposal(requester, "", &fsm.AddTables{Changefeed: name, Scope: scope, Start: resume.From, Tables: blocked}))
	}
	verdicts, err := m.host.ProposeAll(ctx, proposals...)
	if err != nil {
		return fsm.Verdict{}, err
	}
	for _, t := range blocked {
		warnings = append(warnings, additionWarning(name, t, verdicts[1]))
	}
	m.storeWarnings(ctx, req, warnings)
	return verdicts[0], nil
}

// additionWarning reports the verdict that the addition of a missed table has got.
func additionWarning(changefeed string, t fsm.TableSpec, v fsm.Verdict) *weirv1.Problem {
	table := fsm.TableRef{Schema: t.Schema, Name: t.Name}.String()
	arguments := shellword.Quote(changefeed) + " --table " + shellword.Quote(table)
	p := &weirv1.Problem{
		Reason: taskreason.TableAdded, Severity: weirv1.ProblemSeverity_PROBLEM_SEVERITY_WARNING, Table: table,
		Detail: "table " + table + " was created or renamed at the source, and has joined the changefeed",
		Remedy: "if you do not need it, run: weir table drop " + arguments,
	}
	if !v.OK() {
		p.Reason = taskreason.TableNotAdded
		p.Detail = "table " + table + " has not joined the changefeed: " + v.Sentence()
		p.Remedy = "if you need it, do that and run: weir table add " + arguments
	}
	return p
}
