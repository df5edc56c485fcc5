package planning

import (
	"cmp"
	"slices"
	"strconv"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/connector/tablepattern"
)

// DecodeScope converts the API's patterns.
func DecodeScope(p *weirv1.TablePatterns) (scope fsm.Scope) {
	scope.Include = scope.Include.With(p.GetInclude()...)
	scope.Exclude = scope.Exclude.With(p.GetExclude()...)
	return scope
}

// EncodeScope returns nil for the zero scope.
func EncodeScope(scope fsm.Scope) *weirv1.TablePatterns {
	if scope == (fsm.Scope{}) {
		return nil
	}
	return &weirv1.TablePatterns{Include: scope.Include.All(), Exclude: scope.Exclude.All()}
}

// PatternsAmong returns the patterns among a request's tables, given the tables that they were resolved to. A name with a
// wildcard is no pattern if a table has exactly that name.
func PatternsAmong(requested, resolved []*weirv1.TableSpec) (patterns []string) {
	for _, want := range requested {
		text := want.GetName()
		if want.GetSchema() != "" {
			text = want.GetSchema() + "." + text
		}
		literal := func(t *weirv1.TableSpec) bool {
			return text == t.GetSchema()+"."+t.GetName() || (t.GetSchema() == "public" && text == t.GetName())
		}
		if tablepattern.IsPattern(text) && !slices.ContainsFunc(resolved, literal) {
			patterns = append(patterns, text)
		}
	}
	return patterns
}

// patternsOf returns what a changefeed has to store of a request that the task has resolved.
func patternsOf(given *weirv1.TablePatterns, task *weirv1.Task, result *weirv1.TaskResult) *weirv1.TablePatterns {
	scope := DecodeScope(given)
	if patterns := PatternsAmong(task.GetTables(), result.GetTables()); len(patterns) > 0 {
		scope.Include = scope.Include.With(patterns...)
		scope.Exclude = scope.Exclude.With(task.GetExclude()...)
	}
	return EncodeScope(scope)
}

// patternsToCreate is patternsOf for a new changefeed. One that only excludes tables accepts all others, and needs a scope so that
// its exclusions apply to renames too.
func patternsToCreate(given *weirv1.TablePatterns, task *weirv1.Task, result *weirv1.TaskResult) *weirv1.TablePatterns {
	patterns := patternsOf(given, task, result)
	if patterns == nil && optionsOf(task.GetSource()).Has(optionExclude) {
		return &weirv1.TablePatterns{Include: []string{"*.*"}}
	}
	return patterns
}

// DescribeNewTables says which of the tables that are created at the source later join a changefeed.
func DescribeNewTables(source string, patterns *weirv1.TablePatterns) (include, exclude []string) {
	options := optionsOf(source)
	announced, _ := strconv.ParseBool(cmp.Or(options.Get("ddl"), "true")) // only the event triggers announce new tables
	if !AcceptsNewTables(source) || (fsm.HasSlot(source) && !announced) {
		return nil, nil
	}
	include = patterns.GetInclude()
	if len(include) == 0 {
		include = []string{"*.*"}
	}
	return include, slices.Concat(options[optionExclude], patterns.GetExclude())
}
