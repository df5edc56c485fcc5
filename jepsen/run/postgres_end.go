package run

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/jepsen/checker"
	"github.com/weir-project/weir/jepsen/evidence"
	"github.com/weir-project/weir/jepsen/nemesis"
)

// lag measures the watermark's lag in time, using samples of the source's WAL position.
type lag struct {
	mu      sync.Mutex
	begun   time.Time
	start   uint64    // the watermark while the tables are copied
	copied  time.Time // when it moved first
	passed  []moment  // WAL position samples, oldest first
	figures []time.Duration
}

type moment struct {
	at  time.Time
	end uint64
}

const logEnd = "SELECT (pg_current_wal_insert_lsn() - '0/0')::bigint"

// watch measures the lag until the context ends.
func (p *postgres) watch(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-time.After(250 * time.Millisecond):
		}
		var end uint64
		if p.upstream.db.QueryRowContext(ctx, logEnd).Scan(&end) != nil {
			continue
		}
		asked, cancel := context.WithTimeout(ctx, time.Second)
		feed, err := p.admin.Changefeed(asked, benchFeed, &weirv1.ReadOptions{Consistency: weirv1.Consistency_CONSISTENCY_STALE})
		cancel()
		if err == nil {
			p.lag.add(time.Now(), end, feed.GetWatermark().GetTs())
		}
	}
}

func (l *lag) add(now time.Time, end, watermark uint64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.passed = append(l.passed, moment{now, end})
	switch {
	case l.begun.IsZero():
		l.begun, l.start = now, watermark
		return
	case watermark == l.start:
		return
	case l.copied.IsZero():
		l.copied = now
	}
	at := slices.IndexFunc(l.passed, func(m moment) bool { return m.end > watermark })
	if at < 0 {
		l.figures = append(l.figures, 0)
		return
	}
	l.figures = append(l.figures, now.Sub(l.passed[at].at))
	l.passed = l.passed[at:]
}

// hasCopied reports whether the first copies are complete: the watermark has moved.
func (l *lag) hasCopied() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return !l.copied.IsZero()
}

// text formats the lag statistics.
func (l *lag) text() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.figures) == 0 {
		return "it never moved"
	}
	all := slices.Sorted(slices.Values(l.figures))
	of := func(share float64) time.Duration {
		return all[int(share*float64(len(all)-1))].Round(10 * time.Millisecond)
	}
	return fmt.Sprintf("%.1f s for the copy of all tables, then median %v, 95%% of the time below %v, at most %v (%d looks)", l.copied.Sub(l.begun).Seconds(), of(0.5), of(0.95), of(1), len(all))
}

// settle waits until everything runs and has passed the end of the upstream's log.
func (p *postgres) settle(ctx context.Context, found []nemesis.Fault) error {
	healed := time.Now()
	hits := map[nemesis.Class]int{}
	for _, f := range found {
		hits[f.Class]++
	}
	for _, c := range []struct {
		class nemesis.Class
		name  string
	}{
		{nemesis.Owner, "kill -9 of an agent"},
		{nemesis.Leader, "kill -9 of the leader"},
		{nemesis.Pause, "an agent stood still"},
		{nemesis.SourceCut, "the network to the source was cut"},
		{nemesis.SinkCut, "the network to the sink was cut"},
	} {
		p.summary.count(c.name+" while a write was in flight", float64(hits[c.class]), float64(p.plan.faults[c.class]))
	}
	p.summary.note("lag of the watermark: %s", p.lag.text())
	commits, err := p.commits(ctx)
	if err != nil {
		return err
	}
	p.summary.count("transactions of pgbench", float64(commits), float64(p.plan.commits))
	var end uint64
	if err := p.upstream.db.QueryRowContext(ctx, logEnd).Scan(&end); err != nil {
		return fmt.Errorf("ask for the end of the log: %w", err)
	}
	if _, err := p.upstream.db.ExecContext(ctx, "CREATE TABLE the_end (id int PRIMARY KEY)"); err != nil {
		return fmt.Errorf("end the log: %w", err)
	}
	for {
		waits := p.waitsFor(ctx, end)
		if waits == "" {
			p.summary.note("everything ran and had arrived %.1f s after the faults", time.Since(healed).Seconds())
			return nil
		}
		if time.Since(healed) > p.plan.arrive {
			p.summary.violate("after %v not everything runs and has arrived: %s", p.plan.arrive, waits)
			return nil
		}
		time.Sleep(200 * time.Millisecond)
	}
}

// waitsFor describes the dispatchers that are not running or have not reached end. It returns "" if there are none.
func (p *postgres) waitsFor(ctx context.Context, end uint64) string {
	ctx, cancel := context.WithTimeout(ctx, 3*time.Second)
	defer cancel()
	var waits []string
	for d, err := range p.admin.Dispatchers(ctx, &weirv1.ListDispatchersRequest{PageSize: 500}) {
		if err != nil {
			return err.Error()
		}
		if d.GetPhase() != weirv1.Phase_PHASE_RUNNING || d.GetOperator() != 0 || d.GetProgress().GetEpoch() != d.GetEpoch() || d.GetProgress().GetPosition().GetTs() < end {
			waits = append(waits, fmt.Sprintf("dispatcher %d of %s is %s on %q at %d of %d", d.GetId(), d.GetTable(),
				enumName(d.GetPhase().String(), "PHASE_"), d.GetNode(), d.GetProgress().GetPosition().GetTs(), end))
		}
	}
	if feed, err := p.admin.Changefeed(ctx, benchFeed, nil); err == nil && feed.GetReason() != "" {
		return "the changefeed has failed: " + feed.GetReason() + ": " + feed.GetDetail()
	}
	return strings.Join(waits, "; ")
}

// check compares the databases and checks the sink and agent ledgers.
func (p *postgres) check(ctx context.Context) error {
	tables, err := tablesOf(ctx, p.upstream.db)
	if err != nil {
		return err
	}
	for _, table := range tables {
		r, err := equal(ctx, p.upstream.db, p.downstream.db, table)
		if err != nil {
			return err
		}
		p.summary.add(r)
	}
	p.summary.note("tables: %s", strings.Join(tables, ", "))
	p.stop()
	if err := p.leftSlots(ctx); err != nil {
		return err
	}
	entries, err := evidence.SinkOf(p.downstream.db).Entries(ctx)
	if err != nil {
		return err
	}
	p.summary.add(checker.SinkOrder(benchFeed, entries))
	agents, err := p.ledgers()
	if err != nil {
		return err
	}
	p.summary.add(checker.Starts(agents, nil, nil))
	return nil
}

// leftSlots checks that killed agents have left no replication slot behind.
func (p *postgres) leftSlots(ctx context.Context) error {
	const timeout = 30 * time.Second
	for begun := time.Now(); ; time.Sleep(100 * time.Millisecond) {
		var n int
		if err := p.upstream.db.QueryRowContext(ctx, "SELECT count(*) FROM pg_replication_slots").Scan(&n); err != nil {
			return fmt.Errorf("count replication slots: %w", err)
		}
		if n == 1 {
			return nil
		}
		if time.Since(begun) > timeout {
			p.summary.violate("%d replication slots are left at the upstream, not the changefeed's one", n)
			return nil
		}
	}
}

func tablesOf(ctx context.Context, db *sql.DB) (names []string, err error) {
	rows, err := db.QueryContext(ctx, "SELECT table_name FROM information_schema.tables WHERE table_schema = 'public' ORDER BY 1")
	if err != nil {
		return nil, fmt.Errorf("list tables: %w", err)
	}
	defer func() { err = errors.Join(err, rows.Close()) }()
	for rows.Next() {
		var name string
		if err := rows.Scan(&name); err != nil {
			return nil, fmt.Errorf("list tables: %w", err)
		}
		names = append(names, name)
	}
	return names, rows.Err()
}

// equal compares a table row by row, each as the text of all its columns.
func equal(ctx context.Context, upstream, downstream *sql.DB, table string) (*checker.Report, error) {
	var columns string
	err := upstream.QueryRowContext(ctx, "SELECT string_agg(format('quote_nullable(%I::text)', column_name), ', ' ORDER BY column_name) "+
		"FROM information_schema.columns WHERE table_schema = 'public' AND table_name = $1", table).Scan(&columns)
	if err != nil {
		return nil, fmt.Errorf("list columns of %s: %w", table, err)
	}
	query := fmt.Sprintf(`SELECT concat_ws(', ', %s) COLLATE "C" AS line FROM public.%q ORDER BY line`, columns, table)
	want, err := lines(ctx, upstream, query)
	if err != nil {
		return nil, err
	}
	got, err := lines(ctx, downstream, query)
	if err != nil {
		return nil, fmt.Errorf("replica of %s: %w", table, err)
	}
	return checker.Lines(table, want, got), nil
}

func lines(ctx context.Context, db *sql.DB, query string) (all []string, err error) {
	rows, err := db.QueryContext(ctx, query)
	if err != nil {
		return nil, fmt.Errorf("read rows: %w", err)
	}
	defer func() { err = errors.Join(err, rows.Close()) }()
	for rows.Next() {
		var line string
		if err := rows.Scan(&line); err != nil {
			return nil, fmt.Errorf("read rows: %w", err)
		}
		all = append(all, line)
	}
	return all, rows.Err()
}
