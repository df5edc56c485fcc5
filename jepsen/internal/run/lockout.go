package run

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/jepsen/cluster"
	"github.com/weir-project/weir/jepsen/database"
	"github.com/weir-project/weir/jepsen/history"
	"github.com/weir-project/weir/jepsen/internal/checker"
	"github.com/weir-project/weir/jepsen/internal/evidence"
	"github.com/weir-project/weir/jepsen/internal/fault"
	"github.com/weir-project/weir/jepsen/internal/link"
	"github.com/weir-project/weir/jepsen/internal/sleep"
)

// Lockout keeps one agent at a time from the source or the sink while it sends heartbeats. It checks that its work continues on the
// other agents, that none is moved back to it, and that the cluster names it.
func Lockout(ctx context.Context, o *Options) error { return compose(ctx, o, lockoutWorkload()) }

func lockoutWorkload() *Workload {
	return &Workload{
		Name: lockoutName, Does: "one agent sends heartbeats but cannot reach the source or the sink",
		New: func(env *Environment) Execution {
			return &lockout{Environment: env, seen: map[string]string{}, arrivals: map[string][]int64{}}
		},
		Checks: []Check{checkHashes, checkAvailability}, scripted: true,
	}
}

const (
	lockoutName = "lockout"
	// lockoutFor lasts beyond the time in which the work must leave the agent. The agent is then the least loaded, so the
	// scheduler has a reason to move work back to it, which it must not do.
	lockoutFor = checker.EscapeWithin + 15*time.Second
	// The load updates three rows of each table. Those of table s are in different spans.
	lockoutSchema = `CREATE TABLE a (id int PRIMARY KEY, v bigint); INSERT INTO a SELECT generate_series(1, 3000), 0;
		CREATE TABLE b (LIKE a INCLUDING ALL); INSERT INTO b TABLE a; CREATE TABLE s (LIKE a INCLUDING ALL); INSERT INTO s TABLE a; ANALYZE`
	lockoutRows   = " WHERE id IN (1, 1500, 3000)"
	lockoutUpdate = "UPDATE a SET v = v + 1" + lockoutRows + "; UPDATE b SET v = v + 1" + lockoutRows + "; UPDATE s SET v = v + 1" + lockoutRows
	lockoutSample = "SELECT concat(name, '/', id, '=', v) FROM (SELECT 'a' name, * FROM a UNION ALL SELECT 'b', * FROM b " +
		"UNION ALL SELECT 's', * FROM s) t" + lockoutRows
)

type lockout struct {
	*Environment
	source, sink guardedDatabase
	lockouts     []checker.Lockout

	mu       sync.Mutex
	seen     map[string]string  // each row's latest value at the sink
	arrivals map[string][]int64 // when it changed
	concerns []checker.NodeConcern
	named    bool // whether the latest sample of the concerns named a node
}

// guardedDatabase is a database that the agents reach at uri, through a link that can block one of them.
type guardedDatabase struct {
	testDatabase
	link *link.PerClient
	uri  string
}

func (l *lockout) startGuarded(ctx context.Context, kind database.Kind) (d guardedDatabase, err error) {
	d.testDatabase, err = l.startDatabase(ctx, kind)
	if err != nil {
		return d, err
	}
	d.link, err = link.NewPerClient(d.at.Address(), func(conn net.Conn) string { return cluster.Holder(conn, l.cluster.Agents) })
	if err != nil {
		return d, err
	}
	l.onClose(d.link.Close)
	relayed := d.at
	relayed.Port = d.link.Port()
	d.uri = relayed.URL()
	return d, nil
}

// Prepare creates one changefeed that fits on one agent, and one with a table that is split over all of them.
func (l *lockout) Prepare(ctx context.Context) (err error) {
	l.source, err = l.startGuarded(ctx, database.Logical)
	if err != nil {
		return err
	}
	l.sink, err = l.startGuarded(ctx, database.PostgreSQL)
	if err != nil {
		return err
	}
	if _, err := l.source.db.ExecContext(ctx, lockoutSchema); err != nil {
		return fmt.Errorf("create the tables: %w", err)
	}
	create := []string{"changefeed", "create", "--source", l.source.uri, "--sink", withLedger(l.sink.uri), "--new-tables", "ignore"}
	for _, args := range [][]string{
		{"source", "install", l.source.uri},
		slices.Concat(create, []string{"whole", "--table", "a", "--table", "b"}),
		slices.Concat(create, []string{"split", "--table", "s,split=3"}),
	} {
		if err := l.weir(ctx, args...); err != nil {
			return err
		}
	}
	return sleep.Until(ctx, time.Minute, func() error { return l.compare(ctx, nil) })
}

// compare fails unless the tables are equal. It passes the result for each table to record, if that is set.
func (l *lockout) compare(ctx context.Context, record func(...*checker.Report)) error {
	for _, table := range []string{"a", "b", "s"} {
		r, err := equal(ctx, l.source.db, l.sink.db, table)
		switch {
		case err != nil:
			return err
		case record != nil:
			record(r)
		case r.Count > 0:
			return fmt.Errorf("%d rows of table %s differ", r.Count, table)
		}
	}
	return nil
}

// Load updates the rows at the source, and watches the sink and the concerns.
func (l *lockout) Load(ctx context.Context) error {
	update := func(ctx context.Context) { _, _ = l.source.db.ExecContext(ctx, lockoutUpdate) } // a failure shows as a lack of progress
	return concurrently(ctx, every(100*time.Millisecond, update), every(100*time.Millisecond, l.sampleSink),
		every(500*time.Millisecond, l.sampleConcerns))
}

func (l *lockout) sampleSink(ctx context.Context) {
	rows, _ := lines(ctx, l.sink.db, lockoutSample) // a failure shows as a lack of progress
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, line := range rows {
		if row, value, _ := strings.Cut(line, "="); l.seen[row] != value {
			l.seen[row] = value
			l.arrivals[row] = append(l.arrivals[row], history.Now())
		}
	}
}

func (l *lockout) sampleConcerns(ctx context.Context) {
	list, err := l.admin.Concerns(ctx, &weirv1.ListConcernsRequest{})
	if err != nil {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.named = false
	for _, c := range list.GetConcerns() {
		if c.GetReason() == "NODE_CANNOT_CONNECT" || c.GetReason() == "NODE_SUSPECT" {
			l.named = true
			l.concerns = append(l.concerns, checker.NodeConcern{Node: c.GetNode(), At: history.Now()})
		}
	}
}

// victim returns the agent with the most dispatchers.
func (l *lockout) victim(ctx context.Context) (busiest string) {
	all, _ := l.Observer.dispatchers(ctx) // without a victim, the fault is tried again
	counts := map[string]int{}
	for _, d := range all {
		if d.GetPhase() != weirv1.Phase_PHASE_RUNNING {
			return ""
		}
		counts[d.GetNode()]++
		if counts[d.GetNode()] > counts[busiest] {
			busiest = d.GetNode()
		}
	}
	return busiest
}

func (l *lockout) inject(ctx context.Context, faults *fault.Scheduler) error {
	source := &fault.Lockout{Peer: "source", Link: l.source.link, Victim: l.victim, For: lockoutFor}
	sink := &fault.Lockout{Peer: "sink", Link: l.sink.link, Victim: l.victim, For: lockoutFor}
	kinds := slices.Concat(source.Kinds(), sink.Kinds())
	if l.options.Short {
		kinds = kinds[l.Seed%uint64(len(kinds)):][:1]
	}
	for _, kind := range kinds {
		records, ok := l.fill(ctx, faults, &fault.Quota{Goals: []fault.Goal{{Kind: kind, Count: 1, CountMisses: true}}}, 2*lockoutFor)
		if !ok || fault.Completed(records, kind.Name) == 0 {
			return fmt.Errorf("fault %s has failed", kind.Name)
		}
		last := records[len(records)-1]
		l.lockouts = append(l.lockouts, checker.Lockout{Kind: last.Kind, Agent: last.Targets[0], Begun: last.Begun, Mended: last.Mended})
		if err := sleep.Until(ctx, time.Minute, l.noneNamed); err != nil {
			l.summary.violate("after %s: %v", kind.Name, err)
		}
	}
	return nil
}

func (l *lockout) noneNamed() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.named {
		return errors.New("the concerns still name a node")
	}
	return nil
}

// Settle waits until the tables are equal.
func (l *lockout) Settle(ctx context.Context) error {
	if err := sleep.Until(ctx, time.Minute, func() error { return l.compare(ctx, nil) }); err != nil {
		l.summary.violate("replication did not catch up: %v", err)
	}
	return nil
}

// Collect runs the checkers that need the databases.
func (l *lockout) Collect(ctx context.Context) error {
	l.summary.count("rows that were watched", float64(len(l.arrivals)), 9)
	l.summary.add(checker.ProgressDuringLockouts(l.lockouts, l.arrivals), checker.LockoutsAreNamed(l.lockouts, l.concerns))
	return l.compare(ctx, l.summary.add)
}

// verify checks the order of tokens at the sink. Writes that a lockout held back arrive after their work has moved, and the
// sink must have rejected them.
func (l *lockout) verify(ctx context.Context, agents *evidence.Agents) error {
	entries, err := evidence.SinkOf(l.sink.db).Entries(ctx)
	l.summary.add(checker.SinkOrder(lockoutName, entries), checker.Starts(agents, nil, nil))
	return err
}
