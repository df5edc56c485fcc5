package tasks

import (
	"context"
	"errors"
	"slices"
	"sync"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/dispatcher/changefeed/feeduri"
	"github.com/weir-project/weir/dispatcher/changefeed/taskreason"
	"github.com/weir-project/weir/dispatcher/internal/preflight"
	"github.com/weir-project/weir/dispatcher/session"
	"github.com/weir-project/weir/dispatcher/sink/sqlite"
	"github.com/weir-project/weir/dispatcher/source/postgres"
	"github.com/weir-project/weir/fsm"
)

// The purposes of a check.
const (
	toCreate      = weirv1.PreflightPurpose_PREFLIGHT_PURPOSE_CREATE
	toReview      = weirv1.PreflightPurpose_PREFLIGHT_PURPOSE_REVIEW
	toAddTables   = weirv1.PreflightPurpose_PREFLIGHT_PURPOSE_ADD_TABLES
	toReplaceSink = weirv1.PreflightPurpose_PREFLIGHT_PURPOSE_REPLACE_SINK
	toUpdate      = weirv1.PreflightPurpose_PREFLIGHT_PURPOSE_UPDATE
)

// check is one pass over a changefeed's source and sink. It plans the task's tables, and collects every problem instead of
// stopping at the first.
type check struct {
	task *weirv1.Task
	// purpose is zero if the task has no Preflight. Only the tables are checked then.
	purpose weirv1.PreflightPurpose
	// onAgent is false in the CLI, which need not have the agents' credentials and files.
	onAgent bool

	specs []*weirv1.TableSpec
	// columns has the selected tables, with no columns for those that the source does not show.
	columns      map[dispatcher.TableName][]string
	sourceFailed bool
	problems     []preflight.Problem
}

// runCheck returns the planned tables and start position with the warnings, or an error that has all problems.
func runCheck(ctx context.Context, task *weirv1.Task, onAgent bool) (*weirv1.TaskResult, error) {
	if err := checkOptions(task); err != nil {
		return nil, err
	}
	if fsm.HasSlot(task.GetSource()) {
		defer new(postgres.Source).KeepConnections(task.GetSource())()
	}
	c := &check{task: task, purpose: task.GetPreflight().GetPurpose(), onAgent: onAgent, columns: map[dispatcher.TableName][]string{}}
	steps := []func(context.Context) error{c.planTables, c.checkSource, c.checkSink}
	if task.GetKind() == weirv1.TaskKind_TASK_KIND_CHECK_SOURCE {
		steps = []func(context.Context) error{c.checkURIAndSource, c.checkSink}
	}
	for _, step := range steps {
		if err := step(ctx); err != nil {
			return nil, err
		}
	}
	result := &weirv1.TaskResult{Tables: c.specs}
	var err error
	// The start is read last. The older it is, the likelier that the watermark passes it before the request commits.
	if !c.sourceFailed {
		result.Start, err = planStart(ctx, task)
		if err != nil {
			c.problems = append(c.problems, problemOf(err))
		}
	}
	if ctx.Err() != nil {
		return nil, context.Cause(ctx)
	}
	result.Warnings, err = conclude(c.problems)
	return result, err
}

// changesOnlyURIs reports whether the request neither creates a changefeed nor gives it tables.
func (c *check) changesOnlyURIs() bool { return c.purpose == toUpdate || c.purpose == toReplaceSink }

// warn adds problems that do not reject this request.
func (c *check) warn(problems ...preflight.Problem) {
	for _, p := range problems {
		p.Warning = true
		c.problems = append(c.problems, p)
	}
}

// failSource records that the source cannot be read. That rejects only a request that depends on its tables.
func (c *check) failSource(err error) {
	c.sourceFailed = true
	p := problemOf(err)
	unreachable := p.Reason == taskreason.SourceError && c.task.GetKind() == weirv1.TaskKind_TASK_KIND_CHECK_SOURCE
	p.Warning = unreachable || c.changesOnlyURIs()
	c.problems = append(c.problems, p)
}

// planTables selects the task's tables and computes their split keys.
func (c *check) planTables(ctx context.Context) error {
	if err := checkSourceURI(c.task.GetSource()); err != nil {
		return err
	}
	tables, err := listTables(ctx, c.task.GetSource())
	if err != nil {
		c.failSource(err)
		if c.task.GetSlot() != "" && c.purpose != toAddTables { // the names are exact, so the sink can still be checked
			for _, name := range namesOf(c.task.GetTables()) {
				c.columns[name] = nil
			}
		}
		return nil
	}
	selected, problems, err := selectTables(c.task, tables)
	c.problems = append(c.problems, problems...)
	for _, t := range selected {
		c.columns[t.name] = t.found.GetColumns()
		spec := &weirv1.TableSpec{Schema: t.name.Schema, Name: t.name.Name}
		c.specs = append(c.specs, spec)
		if t.rejected {
			continue
		}
		var splitErr error
		spec.SplitKeys, splitErr = splitKeys(ctx, c.task, t.want, t.found)
		if len(spec.GetSplitKeys()) > 0 {
			splitErr = checkSplit(ctx, c.task, t.found)
		}
		if splitErr != nil {
			c.problems = append(c.problems, problemOf(splitErr).Of(t.name))
		}
	}
	return err
}

// checkURIAndSource is the source's part of a check that does not look at tables. It waits only briefly, because the request
// does not need the source.
func (c *check) checkURIAndSource(ctx context.Context) error {
	if err := checkSourceURI(c.task.GetSource()); err != nil {
		return err
	}
	ctx, cancel := checkContext(ctx)
	defer cancel()
	return c.checkSource(ctx)
}

// checkSource checks the prerequisites at a PostgreSQL source.
func (c *check) checkSource(ctx context.Context) error {
	task := c.task
	if c.sourceFailed || !fsm.HasSlot(task.GetSource()) || (task.GetValidation() == 0 && c.purpose == 0) {
		return nil
	}
	found, err := postgres.Preflight(ctx, task.GetSource(), c.needs())
	if err != nil {
		c.failSource(err)
	}
	for _, p := range found.Tables {
		// With row-level security, the stream works, and only a new copy would not.
		p.Warning = p.Warning || (c.purpose == toReview && p.Reason == postgres.ReasonRowSecurity)
		c.problems = append(c.problems, p)
	}
	switch c.purpose {
	case toCreate, toReview:
		c.problems = append(c.problems, found.Server...)
	case toAddTables, toReplaceSink, toUpdate: // the request is not the cause, and may be part of the remedy
		c.warn(slices.DeleteFunc(found.Server, func(p preflight.Problem) bool { return p.Warning })...)
	case weirv1.PreflightPurpose_PREFLIGHT_PURPOSE_UNSPECIFIED:
	}
	return nil
}

func (c *check) needs() *postgres.Needs {
	task, facts := c.task, c.task.GetPreflight()
	needs := &postgres.Needs{
		Slot: task.GetSlot(), Exists: c.purpose != toCreate, Copies: copies(task) || c.purpose == toReview,
		Money: moneyAt(task.GetSink()),
	}
	if facts != nil {
		needs.Slot = facts.GetSlot()
	}
	if task.GetValidation() != 0 {
		needs.Tables = namesOf(c.specs)
	}
	dispatchers, packed := facts.GetDispatchers(), facts.GetPackedAgents()
	if c.purpose == toCreate || c.purpose == toAddTables {
		for _, spec := range c.specs {
			spans := uint32(len(spec.GetSplitKeys())) + 1
			dispatchers += spans
			if spans > 1 {
				packed += spans
			}
		}
	}
	needs.Streams = streams(facts, task.GetSource(), dispatchers, packed)
	for _, o := range facts.GetOthers() {
		needs.Others = append(needs.Others, postgres.Consumer{
			Slot: o.GetSlot(), Source: o.GetSource(), Streams: streams(facts, o.GetSource(), o.GetDispatchers(), o.GetPackedAgents()),
		})
	}
	return needs
}

// checkSink checks that the sink can be written, and that writing it harms nothing.
func (c *check) checkSink(ctx context.Context) error {
	task := c.task
	if task.GetSink() == "" {
		return nil
	}
	sink, err := openSink(task.GetSink(), checkPatience)
	if err != nil {
		return err
	}
	existingRows, stop := c.lookForRows(ctx)
	defer stop()
	limited, cancel := checkContext(ctx)
	defer cancel()
	tables := c.columns
	if task.GetValidation() == 0 && c.purpose != toReplaceSink {
		tables = nil
	}
	found, err := sink.Preflight(limited, task.GetSink(), tables, namesOf(task.GetExisting()))
	if err != nil {
		return err
	}
	unreachable := slices.ContainsFunc(found, func(p preflight.Problem) bool { return p.Reason == reasonSinkUnreachable })
	denied := slices.ContainsFunc(found, func(p preflight.Problem) bool {
		return !p.Warning && (p.Reason == reasonSinkDenied || p.Reason == sqlite.ReasonInvalidSink)
	})
	if c.checkLoops(ctx, unreachable, denied) {
		// The sink is the source. Its other problems are left out, because a user who followed their remedies would change
		// the source.
		return nil
	}
	for _, p := range found {
		c.addSinkProblem(p)
	}
	switch {
	// The denial already rejects the request. Without access, the sink would also seem to lack the changefeed's records.
	case c.purpose == toReplaceSink && denied:
	case c.purpose == toReplaceSink:
		c.checkReplica(ctx, sink, unreachable)
	case !unreachable && !c.sourceFailed:
		err = existingRows()
	}
	if _, rejected := errors.AsType[*dispatcher.StopError](err); rejected {
		c.problems = append(c.problems, problemOf(err))
		return nil
	}
	return err
}

// lookForRows returns a function that has the result of checkExistingRows. That check takes several queries for each table, so at a
// server it runs beside the sink's other checks. In a SQLite file, the two would lock each other out.
func (c *check) lookForRows(ctx context.Context) (result func() error, stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	result = sync.OnceValue(func() error { return checkExistingRows(ctx, c.task, namesOf(c.specs)) })
	var looking sync.WaitGroup
	needed := c.purpose != toReplaceSink && !c.sourceFailed
	if needed && session.SchemeOf(c.task.GetSink()) != sqlite.Scheme {
		looking.Go(func() { _ = result() }) // a second call returns the error
	}
	return result, func() {
		cancel()
		looking.Wait()
	}
}

func (c *check) addSinkProblem(p preflight.Problem) {
	ofCaller := p.Reason == reasonSinkDenied || p.Reason == sqlite.ReasonUnwritable
	switch {
	case c.purpose == 0 && (ofCaller || p.Warning || p.Reason == sqlite.ReasonInvalidSink): // only the tables are checked
	case c.purpose == toUpdate:
		c.warn(p)
	case ofCaller && !c.onAgent:
		p.Detail += " (checked from this machine; the agents may have other credentials and files)"
		c.warn(p)
	default:
		c.problems = append(c.problems, p)
	}
}

// streams returns how many agents may read a changefeed at once. If the scheduler packs changefeeds, that is one, or the packed
// agents that it is known to need. Otherwise the scheduler can place each dispatcher, including the trigger, on another agent, and
// new tables add dispatchers without a request.
func streams(cluster *weirv1.Preflight, source string, dispatchers, packedAgents uint32) int {
	agents := cluster.GetAgents()
	switch {
	case cluster.GetPacks():
		agents = min(agents, packedAgents)
	case !feeduri.AcceptsNewTables(source):
		agents = min(agents, dispatchers+1)
	}
	return int(max(agents, 1))
}
