package feeduri

import (
	"cmp"
	"slices"
	"strconv"

	"github.com/weir-project/weir/fsm"
)

// A changefeed's scope decides which tables join it when they are created at the source. One part of the scope is stored in
// the changefeed, as patterns. The other part is stored in these options of a PostgreSQL source URI, where the agents read it.
const optionNewTables, optionExclude = "new_tables", "exclude"

// Patterns are the table patterns that a changefeed stores. The API's message implements the interface, even if it is nil.
type Patterns interface {
	GetInclude() []string
	GetExclude() []string
}

// AcceptsNewTables reports whether tables that are created at a PostgreSQL source may join its changefeed.
func AcceptsNewTables(source string) bool { return optionsOf(source).Get(optionNewTables) != "ignore" }

// AnnouncesTables reports whether a changefeed learns that tables are created or renamed. At a PostgreSQL source, it does so only
// if it uses the event triggers.
func AnnouncesTables(source string) bool {
	usesTriggers, _ := strconv.ParseBool(cmp.Or(optionsOf(source).Get("ddl"), "true"))
	return usesTriggers || !fsm.HasSlot(source)
}

// AltersSinkByHand reports whether the user applies the schema changes of a PostgreSQL source to the sink.
func AltersSinkByHand(source string) bool {
	return !AnnouncesTables(source) && optionsOf(source).Get("ddl") != "recopy"
}

// ExcludesTables reports whether a source URI has patterns of tables to leave out.
func ExcludesTables(source string) bool { return optionsOf(source).Has(optionExclude) }

// WouldJoin reports whether a table that is created at a PostgreSQL source may join its changefeed.
func WouldJoin(source string, patterns Patterns, table fsm.TableRef) bool {
	return changefeedWith(source, patterns).Joins(table)
}

// WouldFollow reports whether a replicated table whose id is unknown stays in its changefeed when it is renamed.
func WouldFollow(source string, patterns Patterns, from, to fsm.TableRef) bool {
	return changefeedWith(source, patterns).Follows(from, to)
}

// Selector returns a function that says how a changefeed's scope selects a name.
func Selector(source string, patterns Patterns) func(fsm.TableRef) fsm.Selection {
	return changefeedWith(source, patterns).Selector()
}

func changefeedWith(source string, patterns Patterns) *fsm.Changefeed {
	feed := &fsm.Changefeed{Source: source}
	feed.Scope.Include = feed.Scope.Include.With(patterns.GetInclude()...)
	feed.Scope.Exclude = feed.Scope.Exclude.With(patterns.GetExclude()...)
	return feed
}

// DescribeNewTables returns the patterns that a table must match, and must not match, to join a changefeed when it is
// created at the source. Both are empty if no table joins.
func DescribeNewTables(source string, patterns Patterns) (include, exclude []string) {
	if !AcceptsNewTables(source) || !AnnouncesTables(source) {
		return nil, nil
	}
	include = patterns.GetInclude()
	if len(include) == 0 {
		include = []string{"*.*"}
	}
	include = WithoutNoPattern(include)
	return include, slices.Concat(optionsOf(source)[optionExclude], patterns.GetExclude())
}

// WithoutNoPattern returns the patterns that can match a table.
func WithoutNoPattern(patterns []string) []string {
	return slices.DeleteFunc(slices.Clone(patterns), func(pattern string) bool { return pattern == fsm.NoPattern })
}
