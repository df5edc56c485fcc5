//go:build nightly

package replication

import (
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/internal/testing/process"
	"github.com/weir-project/weir/internal/testing/testflag"
)

// In each round of the random workload, three sessions change rows, one changes the schema, and one moves, splits and kills. From the
// second round on, some schema changes bypass the event triggers, and someone tampers with the sinks. The seed fixes each session's
// choices, but not their interleaving.
//
// After a round, an administrator follows the concerns until `changefeed wait` succeeds. Each sink must then have exactly the selected
// tables, with the source's columns and rows. The test decides that from the databases alone.

const randomRounds, roundLength = 3, 7 * time.Second

// randomRun is one seed.
type randomRun struct {
	t       *testing.T
	cluster *testCluster
	source  *db
	feeds   []*randomFeed
	// disturbed is set once the event triggers may be bypassed and the sinks tampered with.
	disturbed bool

	mu      sync.Mutex // guards the fields below
	serial  int
	counts  map[string]int
	actions []string
}

// randomFeed is a changefeed, and the test's own account of what it selects.
type randomFeed struct {
	*feed
	pattern *regexp.Regexp
	named   []string // oids
	unadded []string // oids of renamed tables that the administrator has yet to add again
}

// Whenever `weir changefeed wait` succeeds, each sink must have exactly the selected tables and rows, as read from the databases alone.
func TestRandomWorkload(t *testing.T) {
	for i := range uint64(testflag.Runs(20)) {
		seed := testflag.Seed() + i
		t.Run(fmt.Sprint("seed", seed), func(t *testing.T) {
			parallelWide(t)
			r := newRandomRun(t, seed)
			for round := range uint64(randomRounds) {
				r.disturbed = round > 0
				r.work(seed, round, r.allSessions())
				r.checkAll()
			}
			r.tamperAtRest(rand.New(rand.NewPCG(seed, 1)))
			r.checkAll()
		})
	}
}

func newRandomRun(t *testing.T, seed uint64) *randomRun {
	r := &randomRun{t: t, cluster: ownCluster(t, process.Weir(t)), counts: map[string]int{}}
	r.source, _ = ownServer(t, allSources[seed%2])
	r.source.exec(t, "ALTER DATABASE app SET deadlock_timeout = '200ms'", "SET deadlock_timeout = '200ms'")
	r.source.exec(t, initialSchema(rand.New(rand.NewPCG(seed, 0)))...)
	r.cluster.install(t, r.source)
	add := func(sink product, pattern string, named []string, flags ...string) {
		f := &randomFeed{pattern: regexp.MustCompile(pattern)}
		for _, name := range named {
			f.named = append(f.named, r.source.value(t, "SELECT '"+name+"'::regclass::oid::text"))
		}
		f.feed = r.cluster.create(t, r.source, newDB(t, sink), append(flags, tableFlags(named...)...)...)
		r.feeds = append(r.feeds, f)
	}
	add(postgres, `^[ab]\.[^x]`, nil, "--table", "a.*", "--table", "b.*", "--exclude", "*.x*")
	add(postgres, `^a\.`, []string{"n.t0", "n.t1"}, "--table", "a.*")
	add(sqlite, `^b\.[^x]`, nil, "--table", "b.*", "--exclude", "b.x*")
	add(mariadb, `^a\.[^x]`, nil, "--table", "a.*", "--exclude", "a.x*")
	for _, f := range r.feeds {
		f.wait(t)
	}
	t.Cleanup(r.report)
	return r
}

func (r *randomRun) report() {
	r.t.Log(r.source.product, r.counts)
	if r.t.Failed() {
		r.t.Log(strings.Join(r.actions, "\n"))
	}
}

func (r *randomRun) count(what string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.counts[what]++
}

func (r *randomRun) record(format string, args ...any) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.actions = append(r.actions, fmt.Sprintf("%s %.700s", time.Now().Format("15:04:05.000"), fmt.Sprintf(format, args...)))
}

func (r *randomRun) next() int {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.serial++
	return r.serial
}

// randomSession acts again and again, with pauses up to the given length.
type randomSession struct {
	pause time.Duration
	act   func(*rand.Rand)
}

func (r *randomRun) allSessions() []randomSession {
	return []randomSession{
		{80 * time.Millisecond, r.writeRows},
		{80 * time.Millisecond, r.writeRows},
		{80 * time.Millisecond, r.writeRows},
		{400 * time.Millisecond, r.changeSchema},
		{1500 * time.Millisecond, r.injectFault},
		{800 * time.Millisecond, r.tamper},
		{300 * time.Millisecond, r.lookForSecrets},
	}
}

// work runs the sessions for one round.
func (r *randomRun) work(seed, round uint64, sessions []randomSession) {
	ctx, cancel := context.WithTimeout(r.t.Context(), roundLength)
	defer cancel()
	var group sync.WaitGroup
	for i, s := range sessions {
		random := rand.New(rand.NewPCG(seed, 100*(round+1)+uint64(i)))
		group.Go(func() {
			for ctx.Err() == nil {
				s.act(random)
				time.Sleep(time.Duration(random.Int64N(int64(s.pause))))
			}
		})
	}
	group.Wait()
	r.record("end of round %d", round+1)
}

// lookForSecrets fails if a sink has, at any moment, the column of the tables that nobody has selected.
func (r *randomRun) lookForSecrets(*rand.Rand) {
	for _, f := range r.feeds {
		tables, _ := f.sink.layouts() // a concurrent schema change can fail the query, and the next one will tell
		for name, l := range tables {
			if slices.Contains(l.columns(), "secret") {
				r.t.Errorf("%s has replicated a table that was not selected, as %s", f.name, name)
			}
		}
	}
}

func (r *randomRun) checkAll() {
	for _, f := range r.feeds {
		r.check(f)
	}
}

// check waits for a changefeed, and then compares its sink with the source.
func (r *randomRun) check(f *randomFeed) {
	for attempt := 1; ; attempt++ {
		r.addRenamed(f)
		_, err := f.try(r.t, "changefeed", "wait", f.name, "--for", "90s")
		if err == nil {
			break
		}
		r.record("%s: %s", f.name, err.Error()[max(0, strings.LastIndex(err.Error(), "weir: ")):])
		require.Less(r.t, attempt, 15, "%v", err)
		eventually(r.t, time.Minute, func() error {
			if !r.followConcerns(f) && f.status(r.t).Health != "ok" {
				return fmt.Errorf("no concern has a next step, after: %w", err)
			}
			return nil
		})
	}
	require.Empty(r.t, r.differences(f), "%s, into %s", f.name, f.sink.product)
	f.requireVerified(r.t)
	eventually(r.t, time.Minute, func() error {
		if s := f.status(r.t); s.Health != "ok" {
			r.followConcerns(f)
			return fmt.Errorf("%s is equal, but its health is %s", f.name, s.Health)
		}
		return nil
	})
}

// followConcerns acts as an administrator, and reports whether there was anything to do. Unless someone has bypassed or disturbed
// Weir, the only question may be whether to replicate a table that has taken a named table's name, or what to do with one that
// has lost its name in the WAL that a recopy has skipped.
func (r *randomRun) followConcerns(f *randomFeed) (acted bool) {
	for _, c := range f.concerns(r.t) {
		if c.Table == "" || c.Command+c.Statement == "" || strings.Contains(c.Command, " explain ") || (r.disturbed && c.Reason == "REPLICA_UNVERIFIED") {
			continue
		}
		if c.Reason == "UNKNOWN_TABLE" && strings.HasPrefix(c.Command, "weir table drop ") && !lostName.MatchString(c.Cause) {
			continue // a reconciliation is about to say whether the table has another name
		}
		r.record("%s: following %+v", f.name, c)
		r.count("concerns " + c.Reason)
		acted = true
		if _, selected := r.selected(f)[c.Table]; c.Reason == "TABLE_NOT_REPLICATED" {
			require.False(r.t, selected, "%s has not added %s by itself", f.name, c.Table)
			_, _ = f.try(r.t, "table", "drop", f.name, "--table", c.Table) // the concern may be outdated
			continue
		}
		lostWAL := c.Reason == "UNKNOWN_TABLE" && r.counts["recopy"] > 0
		require.True(r.t, r.disturbed || lostWAL, "%s needs an administrator: %+v", f.name, c)
		if f.sink.product == postgres {
			f.sink.exec(r.t, "DROP SCHEMA IF EXISTS reports CASCADE")
		}
		if c.Statement != "" {
			_, err := f.sink.pool.Exec(c.Statement)
			r.record("%v", err)
		}
		if c.Command != "" {
			out, _ := f.command("bash", "-c", c.Command).CombinedOutput()
			r.record("%s", out)
		}
		if c.Reason == "UNKNOWN_TABLE" && strings.HasPrefix(c.Command, "weir table drop ") {
			r.replaceMissing(f, c)
		}
	}
	if acted {
		time.Sleep(time.Second)
	}
	return acted
}

// lostName matches the cause that a reconciliation gives for UNKNOWN_TABLE.
var lostName = regexp.MustCompile(`no longer has the table|table is named (\S+) at the source`)

// replaceMissing takes the remaining steps for a table that has left the changefeed because it had lost its name.
func (r *randomRun) replaceMissing(f *randomFeed, c concern) {
	replica := c.Table
	if f.sink.product != postgres {
		replica = "`" + replica + "`"
	}
	_, err := f.sink.pool.Exec("DROP TABLE IF EXISTS " + replica)
	r.record("drop %s: %v", replica, err)
	if table, selected := r.selected(f)[lostName.FindStringSubmatch(c.Cause)[1]]; selected {
		f.unadded = append(f.unadded, table.oid)
	}
}

// addRenamed adds the tables that replaceMissing has noted. One may have to wait until another has given up its name.
func (r *randomRun) addRenamed(f *randomFeed) {
	for _, table := range r.tables() {
		if !slices.Contains(f.unadded, table.oid) {
			continue
		}
		_, err := f.try(r.t, "table", "add", f.name, "--table", table.name, "--existing-rows", "replace")
		r.record("%s: add %s: %v", f.name, table.name, err)
		if err == nil { // a table that is added by name stays under any name
			f.named = append(f.named, table.oid)
			f.unadded = slices.DeleteFunc(f.unadded, func(oid string) bool { return oid == table.oid })
		}
	}
}

// selected returns the source's tables that a changefeed has to replicate, including partitioned ones.
func (r *randomRun) selected(f *randomFeed) map[string]sourceTable {
	selected := map[string]sourceTable{}
	for _, table := range r.tables() {
		if f.pattern.MatchString(table.name) || slices.Contains(f.named, table.oid) {
			selected[table.name] = table
		}
	}
	return selected
}

// differences compares the tables, their columns, keys and rows, and the rows that each partitioned table returns.
func (r *randomRun) differences(f *randomFeed) (found []string) {
	want, err := r.source.layouts()
	require.NoError(r.t, err)
	got, err := f.sink.layouts()
	require.NoError(r.t, err)
	for name, table := range r.selected(f) {
		r.count("comparisons")
		if table.partitioned {
			found = append(found, r.parentDifferences(f, name)...)
			continue
		}
		if l := got[name]; l != nil {
			delete(l.types, ownColumn)
		}
		if err := compareTable(r.source, f.sink, name, want[name], got[name]); err != nil {
			found = append(found, fmt.Sprintf("table %s: %v", name, err))
		}
		delete(got, name)
	}
	for _, name := range slices.Sorted(maps.Keys(got)) {
		found = append(found, "table "+name+" is left over")
	}
	return found
}

func (r *randomRun) parentDifferences(f *randomFeed, name string) []string {
	query := "SELECT tableoid::regclass::text, id, k FROM " + name + " ORDER BY 1, 2, 3"
	want := r.source.rows(r.t, query)
	got, err := f.sink.query(query)
	if f.sink.product != postgres || slices.EqualFunc(want, got, slices.Equal) {
		return nil
	}
	return []string{fmt.Sprintf("parent %s has %d rows, want %d (%v)", name, len(got), len(want), err)}
}
