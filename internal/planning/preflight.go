package planning

import (
	"net/url"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/dispatcher/session"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/connector/slotname"
)

// CanLoop reports whether a changefeed could write to its own source, directly or through other changefeeds.
func CanLoop(source, sink string) bool {
	return fsm.HasSlot(source) && session.SchemeOf(sink) == "postgres"
}

// AcceptsNewTables reports whether tables that are created at a PostgreSQL source may join its changefeed.
func AcceptsNewTables(source string) bool { return optionsOf(source).Get(optionNewTables) != "ignore" }

// WouldJoin reports whether a table that is created at a PostgreSQL source may join its changefeed.
func WouldJoin(source string, patterns *weirv1.TablePatterns, table fsm.TableRef) bool {
	feed := fsm.Changefeed{Source: source, Scope: DecodeScope(patterns)}
	return feed.Joins(table)
}

// Streams returns how many agents may read a changefeed at once. If the scheduler packs changefeeds, that is one, or the packed
// agents that it is known to need. Otherwise the scheduler can place each dispatcher, including the trigger, on another agent, and
// new tables add dispatchers without a request.
func Streams(cluster *weirv1.Preflight, source string, dispatchers, packedAgents uint32) int {
	agents := cluster.GetAgents()
	switch {
	case cluster.GetPacks():
		agents = min(agents, packedAgents)
	case !AcceptsNewTables(source):
		agents = min(agents, dispatchers+1)
	}
	return int(max(agents, 1))
}

// preflightFor returns the target's facts for a check with the given purpose.
func (t *Target) preflightFor(purpose weirv1.PreflightPurpose) *weirv1.Preflight {
	p := &weirv1.Preflight{}
	proto.Merge(p, t.Preflight)
	p.Purpose, p.Slot = purpose, slotname.Of(t.Cluster, t.Changefeed)
	return p
}

// endsTask checks a changefeed's source and sink, but not the tables themselves. Older agents check only the source's URI.
func endsTask(target Target, purpose weirv1.PreflightPurpose) *weirv1.Task {
	task := &weirv1.Task{Kind: weirv1.TaskKind_TASK_KIND_CHECK_SOURCE, Source: target.Source}
	if fsm.HasSlot(target.Source) && BuiltInSink(target.Sink) {
		task.Sink, task.Existing, task.Preflight = target.Sink, target.Tables, target.preflightFor(purpose)
	}
	return task
}

// UnvalidatedTask checks a request that needs no planning. Such a request has never needed an agent, so it goes ahead if none
// can run the task. The task is nil if there is nothing to check.
func UnvalidatedTask(req proto.Message, target Target) *weirv1.Task {
	purpose := weirv1.PreflightPurpose_PREFLIGHT_PURPOSE_UPDATE
	var added []*weirv1.TableSpec
	switch r := req.(type) {
	case *weirv1.CreateChangefeedRequest:
		if target.Exists || !fsm.HasSlot(r.GetSource()) || !BuiltInSink(r.GetSink()) {
			return nil
		}
		purpose = weirv1.PreflightPurpose_PREFLIGHT_PURPOSE_CREATE
		target.Source, target.Sink, added = r.GetSource(), r.GetSink(), r.GetTables()
	case *weirv1.AddTablesRequest:
		added = r.GetTables()
	case *weirv1.UpdateChangefeedRequest:
		target.Source = KeepScope(target.Source, r.GetSource())
	default:
		return nil
	}
	if purpose == weirv1.PreflightPurpose_PREFLIGHT_PURPOSE_UPDATE && !CanLoop(target.Source, target.Sink) {
		return nil
	}
	task := endsTask(target, purpose)
	task.Tables = added
	return task
}

// updateTask checks the new source or sink of a changefeed. It is nil if the request changes neither.
func updateTask(r *weirv1.UpdateChangefeedRequest, target Target) *weirv1.Task {
	if r.GetSource() != "" {
		target.Source = KeepScope(target.Source, r.GetSource())
	}
	switch {
	case r.GetSink() != "" && r.GetSink() != target.Sink:
		target.Sink = r.GetSink()
		return existingTask(target, weirv1.PreflightPurpose_PREFLIGHT_PURPOSE_REPLACE_SINK)
	case r.GetSource() != "":
		return endsTask(target, weirv1.PreflightPurpose_PREFLIGHT_PURPOSE_UPDATE)
	default:
		return nil
	}
}

// existingTask checks a changefeed with all of its tables.
func existingTask(target Target, purpose weirv1.PreflightPurpose) *weirv1.Task {
	task := &weirv1.Task{
		Kind: weirv1.TaskKind_TASK_KIND_PREFLIGHT, Source: target.Source, Slot: slotname.Of(target.Cluster, target.Changefeed),
		Cluster: target.Cluster, Changefeed: target.Changefeed, Preflight: target.preflightFor(purpose),
	}
	if BuiltInSink(target.Sink) {
		task.Sink = target.Sink
	}
	for _, t := range target.Tables {
		task.Tables = append(task.Tables, &weirv1.TableSpec{Schema: t.GetSchema(), Name: t.GetName()})
	}
	return task
}

// CheckTask finds the problems of the changefeed that a request would create or, if the request is nil, of the target.
func CheckTask(create *weirv1.CreateChangefeedRequest, target Target) *weirv1.Task {
	if create == nil {
		task := existingTask(target, weirv1.PreflightPurpose_PREFLIGHT_PURPOSE_REVIEW)
		task.Validation = weirv1.Validation_VALIDATION_ALLOW_MISSING
		return task
	}
	create = proto.CloneOf(create)
	if create.GetValidation() == 0 {
		create.Validation = weirv1.Validation_VALIDATION_STRICT
	}
	target.Exists = false
	task := createTask(create, target)
	task.Kind = weirv1.TaskKind_TASK_KIND_PREFLIGHT
	return task
}

// Outdated reports whether a task's check must be repeated, because other changefeeds have since been created or changed in a
// way that could exhaust its source's slots or close a cycle.
func Outdated(task *weirv1.Task, others []*weirv1.OtherChangefeed) bool {
	checked := map[string]*weirv1.OtherChangefeed{}
	for _, o := range task.GetPreflight().GetOthers() {
		checked[o.GetName()] = o
	}
	creates := task.GetPreflight().GetPurpose() == weirv1.PreflightPurpose_PREFLIGHT_PURPOSE_CREATE
	return slices.ContainsFunc(others, func(now *weirv1.OtherChangefeed) bool {
		before := checked[now.GetName()]
		moved := before.GetSource() != now.GetSource() || before.GetSink() != now.GetSink()
		if moved && creates && hostsOf(now.GetSource()) == hostsOf(task.GetSource()) {
			return true
		}
		grown := gainedTables(before, now) || (!before.GetCreating() && !proto.Equal(before.GetPatterns(), now.GetPatterns()))
		return CanLoop(task.GetSource(), task.GetSink()) && CanLoop(now.GetSource(), now.GetSink()) && (moved || grown)
	})
}

// gainedTables ignores the tables that a check has allowed for anyway.
func gainedTables(before, now *weirv1.OtherChangefeed) bool {
	known := map[fsm.TableRef]bool{}
	for _, t := range before.GetTables() {
		known[fsm.TableRef{Schema: t.GetSchema(), Name: t.GetName()}] = true
	}
	return !before.GetCreating() && slices.ContainsFunc(now.GetTables(), func(t *weirv1.TableRef) bool {
		ref := fsm.TableRef{Schema: t.GetSchema(), Name: t.GetName()}
		return !known[ref] && !WouldJoin(now.GetSource(), before.GetPatterns(), ref)
	})
}

func hostsOf(uri string) string {
	parsed, err := url.Parse(uri)
	if err != nil {
		return uri
	}
	return parsed.Host
}

// Unnamed stands in for the name of a changefeed that is only checked.
const Unnamed = "(unnamed)"

// VerdictProblem converts the state machine's rejection, whose message ends in the remedy.
func VerdictProblem(reason, message string) *weirv1.Problem {
	detail, remedy, _ := strings.Cut(message, "; ")
	return &weirv1.Problem{Reason: reason, Severity: weirv1.ProblemSeverity_PROBLEM_SEVERITY_ERROR, Detail: detail, Remedy: remedy}
}
