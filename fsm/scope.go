package fsm

import (
	"slices"
	"strconv"
	"strings"
)

// When a table is created or renamed at the source, a barrier announces it, whatever its name. The changefeed's scope, a set of
// name patterns, then decides whether the table is replicated.
//
// The state machine makes that decision when the barrier is written. The source cannot make it: a user may add patterns while the
// changefeed runs, so two dispatchers could filter the same schema change differently, and all participants must report the same
// spec for a barrier.

// Scope holds the patterns with which a changefeed's tables were selected. It needs [Level4]. With the zero Scope, every new
// table joins the changefeed, and a rename does not change whether a table is replicated.
type Scope struct {
	// Include lists the patterns that select tables. It also lists the names of tables that were added although no pattern
	// matched.
	Include PatternList
	// Exclude adds to the exclude options of the source URI.
	Exclude PatternList
}

// NoPattern begins the scope of a changefeed that has been given only names, or no table at all. It matches no table that can be
// replicated, and keeps that scope from being zero.
const NoPattern = reservedPrefix + "none"

// NamesSelectOnlyThemselves reports whether a changefeed without a pattern takes only the tables that the user names. That holds for the
// built-in sources, whose databases have other tables too, unless the URI asks for all. A custom source announces only what its program chooses.
func NamesSelectOnlyThemselves(source string) bool {
	isBuiltIn := HasSlot(source) || strings.HasPrefix(source, "wal2json:")
	return isBuiltIn && !slices.Contains(sourceOption(source, "new_tables"), "add")
}

// limitScopesToNames is called when the level rises to [Level8]. A barrier whose write is under way may leave an empty replica behind.
func (s *State) limitScopesToNames() {
	for _, feed := range slices.Collect(s.Changefeeds()) {
		if feed.Scope != (Scope{}) || !NamesSelectOnlyThemselves(feed.Source) {
			continue
		}
		var tables []TableSpec
		for t := range s.Tables(feed.ID) {
			if t.isLive() {
				tables = append(tables, TableSpec{Schema: t.Schema, Name: t.Name})
			}
		}
		feed.Scope.Include = NoPattern
		feed.Scope = s.extendedScope(feed, Scope{}, tables)
		s.setChangefeed(feed)
	}
}

// Joins reports whether a new table of this name would join the changefeed.
func (f *Changefeed) Joins(ref TableRef) bool { return f.selector().joins(ref) }

// Follows reports whether a table that the changefeed replicates would stay replicated after a rename. It goes by the names alone, and
// ignores [Identity.Named].
func (f *Changefeed) Follows(from, to TableRef) bool {
	scope := f.selector()
	return f.Scope == (Scope{}) || !scope.selectsByPattern(from) || scope.selects(to)
}

// Selection says how a changefeed's scope selects a name.
type Selection struct {
	// InScope is set if the name is within the scope, and ByPattern if that is not because the user gave that very name.
	InScope, ByPattern bool
	// Joins is set if a new table of that name joins.
	Joins bool
}

// Selector returns a function that classifies names. It is not safe for concurrent use.
func (f *Changefeed) Selector() func(TableRef) Selection {
	scope := f.selector()
	return func(ref TableRef) Selection {
		selects := !strings.HasPrefix(ref.Name, reservedPrefix) && scope.selects(ref)
		return Selection{InScope: selects, ByPattern: selects && !scope.names(ref), Joins: selects && !scope.ignoresNew}
	}
}

// selector is a changefeed's scope, parsed once for any number of tables.
type selector struct {
	include, exclude patternSet
	ignoresNew       bool
	// named holds the included patterns, for comparison with whole names.
	named map[string]bool
}

func (f *Changefeed) selector() *selector {
	include := f.Scope.Include.All()
	return &selector{
		include:    patternSet{patterns: include},
		exclude:    patternSet{patterns: slices.Concat(f.Scope.Exclude.All(), sourceOption(f.Source, "exclude"))},
		ignoresNew: slices.Contains(sourceOption(f.Source, "new_tables"), "ignore"),
		named:      setOf(include),
	}
}

func (s *selector) joins(ref TableRef) bool { return !s.ignoresNew && s.selects(ref) }

// selects reports whether the name is within the changefeed's scope.
func (s *selector) selects(ref TableRef) bool {
	if s.names(ref) {
		return true
	}
	included := len(s.include.patterns) == 0 || s.include.matches(ref)
	return included && !s.exclude.matches(ref)
}

// names reports whether the table is in the scope by its name, and not just by a pattern.
func (s *selector) names(ref TableRef) bool { return s.named[ref.String()] }

// selectsByPattern reports whether only a pattern keeps the table in the scope, so that a rename can take it out.
func (s *selector) selectsByPattern(ref TableRef) bool { return s.selects(ref) && !s.names(ref) }

// sourceOption returns the values of an option in a URI's query. It does not use net/url, whose rules can differ between the Go
// versions of two servers.
func sourceOption(uri, name string) (values []string) {
	_, query, _ := strings.Cut(uri, "?")
	for option := range strings.SplitSeq(query, "&") {
		if key, value, _ := strings.Cut(option, "="); unescape(key) == name {
			values = append(values, unescape(value))
		}
	}
	return values
}

// unescape decodes a query's text. It keeps malformed escapes, which the source rejects.
func unescape(text string) string {
	parts := strings.Split(strings.ReplaceAll(text, "+", " "), "%")
	decoded := []byte(parts[0])
	for _, part := range parts[1:] {
		b, err := strconv.ParseUint(part[:min(len(part), 2)], 16, 8)
		if err != nil || len(part) < 2 {
			decoded = append(decoded, "%"+part...)
			continue
		}
		decoded = append(append(decoded, byte(b)), part[2:]...)
	}
	return string(decoded)
}

// checkScope rejects a command's scope that cannot be stored.
func (d *data) checkScope(scope Scope) Verdict {
	switch {
	case scope == Scope{}:
		return accepted(Facts{})
	case scope.Include == "":
		return malformed("excluded patterns need a pattern to include")
	default:
		return d.RequireLevel(Level4)
	}
}

// extendedScope returns the changefeed's scope after a command has added the tables in specs, which it selected with the patterns
// in more. A changefeed that has tables but no scope accepts every new table. Storing the patterns would narrow that, so its
// scope stays zero.
func (d *data) extendedScope(feed Changefeed, more Scope, specs []TableSpec) Scope {
	if feed.Scope == (Scope{}) && (more == Scope{} || d.hasTables(feed)) {
		return feed.Scope
	}
	feed.Scope.Include = feed.Scope.Include.With(more.Include.All()...)
	feed.Scope.Exclude = feed.Scope.Exclude.With(more.Exclude.All()...)
	var names []string
	scope := feed.selector()
	for i := range specs {
		// A table that no pattern selects is listed by its name, unless that name contains characters that are special in a list
		// of patterns.
		if ref := (TableRef{specs[i].Schema, specs[i].Name}); !scope.selects(ref) && !strings.ContainsAny(ref.String(), "*\x00") {
			names = append(names, ref.String())
		}
	}
	feed.Scope.Include = feed.Scope.Include.With(names...)
	return feed.Scope
}

func (d *data) hasTables(feed Changefeed) bool {
	for t := range d.Tables(feed.ID) {
		if !t.Trigger && !t.Dropping {
			return true
		}
	}
	return false
}

// forgetNames removes the names of tables that the user has dropped from the scope. The last entry stays, because an empty scope
// would include everything.
func (s *State) forgetNames(id ChangefeedID, dropped []TableRef) {
	feed, _ := s.ChangefeedByID(id)
	include := feed.Scope.Include.All()
	kept := setOf(include)
	for _, ref := range dropped {
		if name := ref.String(); len(kept) > 1 && !strings.Contains(name, "*") {
			delete(kept, name)
		}
	}
	rest := slices.DeleteFunc(include, func(pattern string) bool { return !kept[pattern] })
	feed.Scope.Include = PatternList(strings.Join(rest, "\x00"))
	s.setChangefeed(feed)
}

// outOfScope lists the names that a barrier gives to tables and that the changefeed will not replicate: those of created tables
// outside its scope, and those of tables that a rename takes out of it. A table that the user added by name follows its renames.
func (d *data) outOfScope(b Barrier) (refs []TableRef) {
	feed, _ := d.ChangefeedByID(b.Key.Changefeed)
	if feed.Scope == (Scope{}) || len(b.Spec.Add)+len(b.Spec.Rename) == 0 {
		return nil
	}
	scope := feed.selector()
	for i := range b.Spec.Add {
		refs = append(refs, TableRef{b.Spec.Add[i].Schema, b.Spec.Add[i].Name})
	}
	for _, r := range b.Spec.Rename {
		if t, _ := d.tableAt(feed, r.From, b.Key); scope.selectsByPattern(r.From) && !t.Identity.Named {
			refs = append(refs, r.To)
		}
	}
	return slices.DeleteFunc(refs, func(ref TableRef) bool {
		_, replicated := d.TableNamed(feed, ref.Schema, ref.Name)
		return replicated || scope.selects(ref)
	})
}

// entering lists the new names of the tables that a barrier renames into the changefeed's scope. They need a copy, which only a
// database can supply. A rename within the scope does not bring back a table that the user has dropped.
func (d *data) entering(feed Changefeed, b Barrier) (refs []TableRef) {
	if feed.Scope == (Scope{}) || !HasSlot(feed.Source) || len(b.Spec.Rename) == 0 {
		return nil
	}
	scope := feed.selector()
	for _, r := range b.Spec.Rename {
		from, exists := d.TableNamed(feed, r.From.Schema, r.From.Name)
		// If the table with the old name starts after the barrier, it is a later table that reuses the name. The table that this
		// barrier renames is then an earlier one, which the changefeed has not replicated.
		wasOutside := (!exists && !scope.selects(r.From)) || (exists && from.startsAfter(b.Key))
		if wasOutside && scope.joins(r.To) && !strings.HasPrefix(r.To.Name, reservedPrefix) {
			refs = append(refs, r.To)
		}
	}
	return refs
}
