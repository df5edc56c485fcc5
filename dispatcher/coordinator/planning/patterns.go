package planning

import (
	"cmp"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/dispatcher/changefeed/feeduri"
	"github.com/weir-project/weir/dispatcher/changefeed/tablepattern"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/rpc/nodewire"
)

// patternsOf returns the patterns that a changefeed has to store, so that they also select tables that are created later.
// Those are the patterns that the request gives as such, and those among its table names, with their exclusions.
func patternsOf(given *weirv1.TablePatterns, task *weirv1.Task, result *weirv1.TaskResult) *weirv1.TablePatterns {
	scope := nodewire.ToScope(given)
	if patterns := tablepattern.Among(task.GetTables(), result.GetTables()); len(patterns) > 0 {
		scope.Include = scope.Include.With(patterns...)
		scope.Exclude = scope.Exclude.With(task.GetExclude()...)
		// A table that the request also names would otherwise count as selected by the pattern, and leave when it is renamed.
		for _, t := range task.GetTables() {
			name := fsm.TableRef{Schema: cmp.Or(t.GetSchema(), "public"), Name: t.GetName()}
			if !tablepattern.IsPattern(name.String()) && tablepattern.MatchAny(patterns, name) {
				scope.Include = scope.Include.With(name.String())
			}
		}
	}
	return nodewire.FromScope(scope)
}

// patternsToCreate is patternsOf for a new changefeed. A changefeed that excludes tables, and names none or asks for all new ones, accepts
// all others. It stores the pattern *.*, because the state machine applies exclusions to renamed tables only if the changefeed has a pattern.
func patternsToCreate(given *weirv1.TablePatterns, task *weirv1.Task, result *weirv1.TaskResult) *weirv1.TablePatterns {
	patterns := patternsOf(given, task, result)
	acceptsOthers := len(task.GetTables()) == 0 || !fsm.NamesSelectOnlyThemselves(task.GetSource())
	if patterns == nil && acceptsOthers && feeduri.ExcludesTables(task.GetSource()) {
		return &weirv1.TablePatterns{Include: []string{"*.*"}}
	}
	return patterns
}
