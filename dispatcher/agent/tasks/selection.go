package tasks

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/dispatcher/changefeed/tablepattern"
	"github.com/weir-project/weir/dispatcher/internal/preflight"
	"github.com/weir-project/weir/dispatcher/source/postgres"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/base/advice"
	"github.com/weir-project/weir/internal/base/shellword"
)

// chunkSchema is where TimescaleDB creates the children of a hypertable.
const chunkSchema = "_timescaledb_internal"

// selectedTable is a table that a request names, or matches with a pattern.
type selectedTable struct {
	name    dispatcher.TableName
	want    *weirv1.TableSpec
	found   *weirv1.SourceTable // nil if the table does not exist yet
	matched bool
	// rejected is set if the table cannot be replicated.
	rejected bool
}

// selection resolves a task's names and patterns.
type selection struct {
	task    *weirv1.Task
	source  []*weirv1.SourceTable
	exclude []string
	// included holds the changefeed's tables and the selected ones.
	included map[dispatcher.TableName]bool
	tables   []selectedTable
	problems []preflight.Problem
}

// selectTables returns the named tables in request order and then the matched ones, with the problems of all of them.
func selectTables(task *weirv1.Task, source []*weirv1.SourceTable) ([]selectedTable, []preflight.Problem, error) {
	s := &selection{task: task, source: source, exclude: task.GetExclude(), included: map[dispatcher.TableName]bool{}}
	if fsm.HasSlot(task.GetSource()) {
		stored, err := postgres.Excluded(task.GetSource())
		if err != nil {
			return nil, nil, err
		}
		s.exclude = slices.Concat(s.exclude, stored)
	}
	s.exclude = slices.Concat(s.exclude, task.GetPreflight().GetPatterns().GetExclude())
	for _, name := range namesOf(task.GetExisting()) {
		s.included[name] = true
	}
	var patterns []*weirv1.TableSpec
	for _, want := range task.GetTables() {
		switch name, found := find(want, source); {
		case found == nil && tablepattern.IsPattern(name.String()):
			patterns = append(patterns, want)
		case found == nil && (task.GetValidation() == weirv1.Validation_VALIDATION_STRICT || needsKeys(want)):
			s.problems = append(s.problems, s.notFound(want).Of(name))
		default:
			s.add(selectedTable{name: name, want: want, found: found})
		}
	}
	for _, want := range patterns {
		s.expand(want)
	}
	stored := task.GetPreflight().GetPatterns().GetInclude()
	isNew := func(pattern string) bool { return len(stored) > 0 && !slices.Contains(stored, pattern) }
	addsNothing := len(s.tables) == 0 && !slices.ContainsFunc(tablepattern.Among(patterns, nil), isNew)
	if addsNothing && len(patterns) > 0 && len(s.problems) == 0 {
		return nil, nil, reject(fsm.TableExists.String(), "the changefeed already has every table that matches").
			Next("see: weir table list")
	}
	s.check()
	return s.tables, s.problems, nil
}

func (s *selection) add(t selectedTable) {
	s.included[t.name] = true
	s.tables = append(s.tables, t)
}

// find looks up a name without a schema in the default schema first, and then as SCHEMA.NAME: a name may contain a dot.
func find(want *weirv1.TableSpec, tables []*weirv1.SourceTable) (dispatcher.TableName, *weirv1.SourceTable) {
	names := []dispatcher.TableName{dispatcher.TableName(nameOf(want).Ref())}
	if want.GetSchema() == "" {
		names = append(names, nameOf(Qualify(want.GetName())))
	}
	for _, name := range names {
		for _, t := range tables {
			if nameOf(t) == name {
				return name, t
			}
		}
	}
	return names[len(names)-1], nil
}

func (s *selection) notFound(want *weirv1.TableSpec) preflight.Problem {
	remedy := "correct the name or, if the table will be created later, add --unseen (VALIDATION_ALLOW_MISSING in the API)"
	if needsKeys(want) {
		remedy = "correct the name, or omit the split: a table can be split once the log holds rows of it"
	}
	name, _ := find(want, nil)
	for _, other := range namesOf(s.source) {
		if strings.EqualFold(other.Name, name.Name) {
			remedy = "if you mean " + other.String() + ", write it that way: names are case-sensitive, and the default schema is public"
		}
	}
	return preflight.Problem{
		Reason: dispatcher.ReasonUnknownTable, Remedy: remedy,
		Detail: fmt.Sprintf("table %s is not in the source", nameOf(want)), Cause: s.offered(),
	}
}

func (s *selection) offered() string {
	return "the source has " + cmp.Or(listOf(namesOf(s.source)), "no table yet")
}

// expand leaves out partitioned tables, whose partitions match by themselves, and the tables of a Weir sink.
func (s *selection) expand(want *weirv1.TableSpec) {
	pattern, matches := nameOf(want).String(), false
	for _, t := range s.source {
		name := nameOf(t)
		if !tablepattern.Match(pattern, name.Ref()) || s.excludes(name) || t.GetPartitioned() || strings.HasPrefix(name.Name, "weir_") {
			continue
		}
		matches = true
		if !s.included[name] {
			s.add(selectedTable{name: name, want: want, found: t, matched: true})
		}
	}
	if !matches {
		s.problems = append(s.problems, preflight.Problem{
			Reason: dispatcher.ReasonUnknownTable, Remedy: "correct the pattern or --exclude",
			Detail: fmt.Sprintf("pattern %s matches no table that is not excluded: %s", pattern, s.offered()),
		})
	}
}

func (s *selection) excludes(name dispatcher.TableName) bool {
	return tablepattern.MatchAny(s.exclude, name.Ref())
}

// check adds the problems of the selected tables.
func (s *selection) check() {
	for i := range s.tables {
		t := &s.tables[i]
		stop := s.problemOf(t.found)
		if stop == nil {
			continue
		}
		t.rejected = true
		p := preflight.FromStop(stop).Of(t.name)
		switch exclude := "leave it out with --exclude " + shellword.Quote(t.name.String()); {
		case t.matched && p.Remedy != "":
			p.Remedy = strings.TrimSuffix(p.Remedy, ", or exclude the table") + ", or " + exclude
		case t.matched:
			p.Remedy = exclude
		case p.Remedy == "":
			p.Remedy = "omit the table"
		}
		s.problems = append(s.problems, p)
	}
}

// problemOf says why the source cannot deliver a table completely; nil if it can, or if the task validates nothing.
func (s *selection) problemOf(t *weirv1.SourceTable) *dispatcher.StopError {
	if s.task.GetValidation() == 0 {
		return nil
	}
	children := namesOf(t.GetChildren())
	inherited := func(problem, nextStep string) *dispatcher.StopError {
		return &dispatcher.StopError{Reason: postgres.ReasonTable, Text: fmt.Sprintf("table %s %s", nameOf(t), problem), NextStep: nextStep}
	}
	if slices.ContainsFunc(children, func(child dispatcher.TableName) bool { return child.Schema == chunkSchema }) {
		return inherited("is a TimescaleDB hypertable, whose rows are in chunks, so its replica would stay empty", "leave it out")
	}
	if t.GetReason() != "" && t.GetReason() != postgres.ReasonRowSecurity { // that is checked with the user's other privileges
		return dispatcher.NewStopError(t.GetReason(), advice.Parse(t.GetDetail()))
	}
	children = slices.DeleteFunc(children, func(child dispatcher.TableName) bool { return s.included[child] || s.excludes(child) })
	// A review does not report missing children. They may have been excluded by weir table add, whose exclusions are not
	// always stored.
	if len(children) > 0 && s.task.GetPreflight().GetPurpose() != toReview {
		return inherited("has inheritance children, whose rows its replica would lack",
			"replicate each as a table of its own with --table, or leave it out with --exclude: "+listOf(children))
	}
	return nil
}
