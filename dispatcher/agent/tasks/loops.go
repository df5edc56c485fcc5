package tasks

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/dispatcher/changefeed/feeduri"
	"github.com/weir-project/weir/dispatcher/changefeed/tablepattern"
	"github.com/weir-project/weir/dispatcher/internal/preflight"
	pgsink "github.com/weir-project/weir/dispatcher/sink/postgres"
	"github.com/weir-project/weir/dispatcher/source/postgres"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/base/shellword"
)

// A changefeed must not write, directly or through other changefeeds, to the database that it reads. If its sink is its source, its first
// copy empties the source's tables. If other changefeeds lead from its sink back to its source, each change circulates forever.
//
// The check treats the changefeeds as the edges, or links, of a graph whose nodes are databases. URIs do not identify those nodes, since
// one database can have many addresses, so it has to ask the databases. It searches depth first from the checked changefeed's sink:
//
//  1. If the current sink is the first source, the path is a cycle. A cycle of one link means that the sink is the source.
//  2. Otherwise the path continues with each changefeed that reads the current sink, provided that some table, existing or new, would
//     be carried by every changefeed of the longer path.
//
// Two databases may thus replicate to each other as long as no table can go both ways. A database that does not respond ends its branch
// of the search, and the check then reports either that database or that it is incomplete. foreign.go covers a changefeed of another cluster.

// ReasonCycle rejects a changefeed whose changes other changefeeds would carry back to its source.
const ReasonCycle = "CHANGEFEED_CYCLE"

// checkLoops reports a sink that is the source, and a cycle of changefeeds. It returns true if it found the former.
func (c *check) checkLoops(ctx context.Context, sinkUnreachable, sinkDenied bool) (isSource bool) {
	if c.purpose == 0 || !feeduri.CanLoop(c.task.GetSource(), c.task.GetSink()) {
		return false
	}
	own := c.ownLink()
	search := cycleSearch{databases: &liveDatabases{skipSink: sinkUnreachable, skipSource: c.sourceFailed, own: own}, others: c.otherLinks()}
	cycle := search.extend(ctx, []*link{own})
	if cycle == nil {
		search.note(c.checkForeignReverse(ctx, own, search.databases))
	}
	switch {
	case len(cycle) == 1:
		c.problems = append(c.problems, preflight.Problem{
			Reason: dispatcher.ReasonSinkIsSource,
			Detail: fmt.Sprintf("the sink %s and the source %s are the same database, so a copy would empty the source's tables",
				own.sink, own.source),
			Remedy: "choose another database as the sink, which may be on the same server",
		})
		return true
	case len(cycle) > 1:
		p := cycleProblem(cycle)
		p.Warning = c.helpsToBreak(cycle)
		c.problems = append(c.problems, p)
	case search.failure != nil && !sinkDenied: // otherwise the cause has been reported
		c.warn(preflight.Problem{
			Reason: dispatcher.ReasonSink,
			Detail: "it could not be checked whether the sink leads back to the source (" + oneLine(search.failure.Error()) + ")",
			Remedy: "run weir changefeed check once that database responds",
		})
	}
	return false
}

// ownLink returns the checked changefeed as it will be after the request.
func (c *check) ownLink() *link {
	task, added := c.task, c.specs
	if task.GetKind() == weirv1.TaskKind_TASK_KIND_CHECK_SOURCE || c.sourceFailed { // no tables have been selected
		added = task.GetTables()
	}
	own := newLink("", task.GetSource(), task.GetSink(), slices.Concat(namesOf(task.GetExisting()), namesOf(added)))
	own.patterns = c.patterns()
	return own
}

// otherLinks returns the cluster's other changefeeds that could be part of a cycle.
func (c *check) otherLinks() (links []*link) {
	for _, o := range c.task.GetPreflight().GetOthers() {
		if feeduri.CanLoop(o.GetSource(), o.GetSink()) {
			other := newLink(o.GetName(), o.GetSource(), o.GetSink(), namesOf(o.GetTables()))
			other.slot, other.creating, other.patterns = o.GetSlot(), o.GetCreating(), o.GetPatterns()
			links = append(links, other)
		}
	}
	return links
}

// helpsToBreak reports whether the request is a step toward breaking the cycle, and must therefore not be rejected because of it. A cycle
// that only new tables could close is broken by making its changefeeds ignore new tables, one update at a time. It may still exist after
// the first of those updates.
func (c *check) helpsToBreak(cycle []*link) bool {
	updatesOnlyURIs := c.purpose == toUpdate && c.task.GetTables() == nil
	ignoresNewTables := !feeduri.AcceptsNewTables(c.task.GetSource())
	return updatesOnlyURIs && ignoresNewTables && !shareTable(cycle)
}

// patterns returns those that the changefeed will have after the request, or nil if every new table may join it. Exclusions that
// the request adds are left out, so the result may allow more tables than will join, but never fewer.
func (c *check) patterns() *weirv1.TablePatterns {
	stored := c.task.GetPreflight().GetPatterns()
	existsWithoutPattern := len(stored.GetInclude()) == 0 && len(c.task.GetExisting()) > 0
	if stored == nil || existsWithoutPattern {
		return nil
	}
	include := stored.GetInclude()
	if c.task.GetKind() != weirv1.TaskKind_TASK_KIND_CHECK_SOURCE { // the names of a request that is not planned are literal
		include = slices.Concat(include, tablepattern.Among(c.task.GetTables(), c.specs))
	}
	onlyExcludes := len(c.task.GetTables()) == 0 && feeduri.ExcludesTables(c.task.GetSource())
	asksForAll := onlyExcludes || !fsm.NamesSelectOnlyThemselves(c.task.GetSource())
	createdWithoutPattern := c.purpose == toCreate && len(feeduri.WithoutNoPattern(include)) == 0
	if createdWithoutPattern && asksForAll {
		return nil
	}
	return &weirv1.TablePatterns{Include: include, Exclude: stored.GetExclude()}
}

// link is a changefeed between two PostgreSQL databases.
type link struct {
	name, source, sink, slot string
	tables                   []dispatcher.TableName
	has                      map[dispatcher.TableName]bool
	patterns                 *weirv1.TablePatterns
	// creating means that its tables are unknown, and that its slot may not exist yet.
	creating bool
}

func newLink(name, source, sink string, tables []dispatcher.TableName) *link {
	l := &link{name: name, source: source, sink: sink, tables: tables, has: map[dispatcher.TableName]bool{}}
	for _, t := range tables {
		l.has[t] = true
	}
	return l
}

// carries reports whether the changefeed replicates a table, or would once the table is created at its source. The changefeed
// before it in a cycle does just that when it copies the table.
func (l *link) carries(table dispatcher.TableName) bool {
	return l.creating || l.has[table] || feeduri.WouldJoin(l.source, l.patterns, table.Ref())
}

// carried returns the known tables that every changefeed of a path carries, and whether one new table could join them all.
func carried(path []*link) (tables []dispatcher.TableName, anyNew bool) {
	seen := map[dispatcher.TableName]bool{}
	for _, l := range path {
		for _, t := range l.tables {
			if !seen[t] && !slices.ContainsFunc(path, func(other *link) bool { return !other.carries(t) }) {
				tables = append(tables, t)
			}
			seen[t] = true
		}
	}
	for _, l := range path {
		if slices.ContainsFunc(path, func(other *link) bool { return !l.sharesNewTables(other) }) {
			return tables, false
		}
	}
	return tables, true
}

// carriesAnything reports whether some table, existing or new, would pass through every changefeed of a path.
func carriesAnything(path []*link) bool {
	tables, anyNew := carried(path)
	return len(tables) > 0 || anyNew
}

// sharesNewTables reports whether some new table could join both changefeeds.
func (l *link) sharesNewTables(other *link) bool {
	for _, pattern := range l.newTables() {
		if slices.ContainsFunc(other.newTables(), func(p string) bool { return tablepattern.Overlap(pattern, p) }) {
			return true
		}
	}
	return false
}

// newTables returns the patterns of the tables that may join the changefeed.
func (l *link) newTables() []string {
	switch {
	case !l.creating && !feeduri.AcceptsNewTables(l.source):
		return nil
	case l.creating || len(l.patterns.GetInclude()) == 0:
		return []string{"*.*"}
	default:
		return feeduri.WithoutNoPattern(l.patterns.GetInclude())
	}
}

// shareTable reports whether every changefeed of a path already replicates one and the same table.
func shareTable(path []*link) bool {
	return slices.ContainsFunc(path[0].tables, func(t dispatcher.TableName) bool {
		return !slices.ContainsFunc(path, func(l *link) bool { return !l.has[t] })
	})
}

func cycleProblem(cycle []*link) preflight.Problem {
	var names []string
	for _, l := range cycle[1:] {
		names = append(names, l.name)
	}
	tables, _ := carried(cycle)
	subject := "each new table"
	if len(tables) > 0 {
		subject = listOf(tables)
	}
	p := preflight.Problem{
		Reason: ReasonCycle,
		Detail: fmt.Sprintf("the sink is replicated back to the source by changefeed %s, so changes would circulate forever in %s",
			strings.Join(names, ", then "), subject),
		Remedy: "remove a changefeed of the cycle first, for example with weir changefeed remove " + shellword.Quote(names[0]),
	}
	if !shareTable(cycle) {
		p.Detail += ", because a table that one changefeed creates joins the next"
		p.Remedy = "use --new-tables ignore, and add new_tables=ignore to the other source URIs with weir changefeed update --source; or " + p.Remedy
	}
	return p
}

// databases identifies the databases behind URIs.
type databases interface {
	// same reports whether a sink URI and a source URI name one database.
	same(ctx context.Context, sink, source string) (bool, error)
	// slots lists the replication slots in the database of a sink URI.
	slots(ctx context.Context, sink string) ([]string, error)
}

// cycleSearch is the search that the top of this file describes.
type cycleSearch struct {
	databases databases
	others    []*link
	// failure is the first error that kept the search from following a path.
	failure error
}

// extend returns a continuation of the path that ends at the path's source and carries a table all the way, or nil.
func (s *cycleSearch) extend(ctx context.Context, path []*link) []*link {
	sink := path[len(path)-1].sink
	if s.same(ctx, sink, path[0].source) {
		return path
	}
	var slots []string
	listed := false
	for _, next := range s.others {
		longer := append(slices.Clone(path), next)
		if slices.Contains(path, next) || !carriesAnything(longer) {
			continue
		}
		if !listed {
			var err error
			slots, err = s.databases.slots(ctx, sink)
			s.note(err)
			listed = true
		}
		// Comparing the sink with every other changefeed's source would take a connection to each. So only a changefeed
		// whose slot exists in the sink's database is compared. The slot alone proves nothing, because a clone of a server's
		// files has it too.
		candidate := next.creating || slices.Contains(slots, next.slot) || sameAddress(sink, next.source)
		if !candidate || !s.same(ctx, sink, next.source) {
			continue
		}
		if cycle := s.extend(ctx, longer); cycle != nil {
			return cycle
		}
	}
	return nil
}

func (s *cycleSearch) same(ctx context.Context, sink, source string) bool {
	if sameAddress(sink, source) {
		return true
	}
	same, err := s.databases.same(ctx, sink, source)
	s.note(err)
	return same
}

func (s *cycleSearch) note(err error) {
	if s.failure == nil {
		s.failure = err
	}
}

// sameAddress reports whether two URIs differ at most in their users and options. That is known even if the database is down.
// A list of hosts does not count, because options choose among them.
func sameAddress(a, b string) bool {
	address := func(uri string) string {
		place, _, _ := strings.Cut(uri, "?")
		_, place, _ = strings.Cut(place, "://")
		return place[strings.LastIndexByte(place, '@')+1:]
	}
	namesOneHost := !strings.HasPrefix(address(a), "/") && !strings.Contains(address(a), ",")
	return namesOneHost && address(a) == address(b)
}

// liveDatabases connects to the databases, except to those of the checked changefeed that are known to be unavailable. That
// has been reported, and waiting for them again could exceed the request's timeout.
type liveDatabases struct {
	own                  *link
	skipSink, skipSource bool
}

func (d *liveDatabases) skipsSink(uri string) bool   { return d.skipSink && uri == d.own.sink }
func (d *liveDatabases) skipsSource(uri string) bool { return d.skipSource && uri == d.own.source }

func (d *liveDatabases) same(ctx context.Context, sink, source string) (bool, error) {
	if d.skipsSink(sink) || d.skipsSource(source) {
		return false, nil
	}
	ctx, cancel := checkContext(ctx)
	defer cancel()
	return pgsink.IsSource(ctx, sink, source, &postgres.Source{})
}

func (d *liveDatabases) slots(ctx context.Context, sink string) ([]string, error) {
	if d.skipsSink(sink) {
		return nil, nil
	}
	ctx, cancel := checkContext(ctx)
	defer cancel()
	return pgsink.SlotNames(ctx, sink)
}
