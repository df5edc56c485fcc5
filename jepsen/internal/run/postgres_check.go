package run

import (
	"context"
	"database/sql"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/jepsen/internal/checker"
	"github.com/weir-project/weir/jepsen/internal/evidence"
	"github.com/weir-project/weir/jepsen/internal/sleep"
)

// Settle waits until every dispatcher has passed the end of the source's WAL.
func (p *postgres) Settle(ctx context.Context) error {
	healed := time.Now()
	p.summary.note("watermark lag: %s", p.lag.text())
	p.reportReads()
	counts, err := p.counts(ctx)
	if err != nil {
		return err
	}
	p.summary.Counts = append(p.summary.Counts, counts...)
	var end uint64
	if err := p.upstream.db.QueryRowContext(ctx, logEnd).Scan(&end); err != nil {
		return fmt.Errorf("read the WAL position: %w", err)
	}
	if _, err := p.upstream.db.ExecContext(ctx, "CREATE TABLE the_end (id int PRIMARY KEY)"); err != nil {
		return fmt.Errorf("end the log: %w", err)
	}
	if err := p.Observer.awaitAll(ctx, p.plan.arrive, func(d *weirv1.Dispatcher) bool { return caughtUp(d, end) }); err != nil {
		p.summary.violate("replication did not catch up: %v", err)
	} else {
		p.summary.note("replication caught up %.1f s after the faults", time.Since(healed).Seconds())
	}
	if feed, err := p.admin.Changefeed(ctx, benchFeed, nil); err == nil && feed.GetReason() != "" {
		p.summary.violate("the changefeed has failed: %s: %s", feed.GetReason(), feed.GetDetail())
	}
	if err := sleep.Until(ctx, p.plan.arrive, func() error { return p.checkSkipped(ctx) }); err != nil {
		p.summary.violate("%v", err)
	}
	if err := p.execNumbered(ctx, "DROP TABLE "+keylessTable, 0); err != nil {
		return err
	}
	if _, err := p.awaitVerdict(ctx); err != nil {
		p.summary.violate("%v", err)
	}
	return nil
}

// checkSkipped fails unless the keyless table is the only one that is skipped, and every copy is complete.
func (p *postgres) checkSkipped(ctx context.Context) error {
	out, err := p.cluster.Offline(ctx, "changefeed", "get", benchFeed, "-o", "json", "--servers", strings.Join(p.cluster.Addresses(), ","))
	if err != nil {
		return err
	}
	var feed struct {
		Skipped []struct{ Table, Reason string } `json:"skipped_tables"`
		Copies  []struct{ Table string }
	}
	if err := json.Unmarshal(out, &feed); err != nil {
		return fmt.Errorf("read the changefeed: %w", err)
	}
	if len(feed.Skipped) != 1 || feed.Skipped[0].Table != "public."+keylessTable || len(feed.Copies) > 0 {
		return fmt.Errorf("only %s should be incomplete, but %v are skipped and %v are being copied", keylessTable, feed.Skipped, feed.Copies)
	}
	return nil
}

// Collect compares the databases.
func (p *postgres) Collect(ctx context.Context) error {
	tables, err := p.compare(ctx, "the last fault")
	if err != nil {
		return err
	}
	p.summary.add(checker.HealthyReplicas(p.comparisons))
	p.summary.add(tables...)
	p.summary.note("%d tables were compared at the end, and %d times before", len(tables), len(p.comparisons)-1)
	return nil
}

// verify checks the ledgers, and that killed agents have leaked no replication slot.
func (p *postgres) verify(ctx context.Context, agents *evidence.Agents) error {
	err := sleep.Until(ctx, 30*time.Second, func() error {
		slots, err := lines(ctx, p.upstream.db, "SELECT slot_name FROM pg_replication_slots")
		if err == nil && len(slots) != 1 {
			err = fmt.Errorf("the source has %q", slots)
		}
		return err
	})
	if err != nil {
		p.summary.violate("only the changefeed's replication slot should remain: %v", err)
	}
	entries, err := evidence.SinkOf(p.downstream.db).Entries(ctx)
	p.summary.add(checker.SinkOrder(benchFeed, entries), checker.Starts(agents, nil, nil))
	return err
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
	if e, ok := errors.AsType[*pgconn.PgError](err); ok && strings.HasPrefix(e.Code, "42") { // the table or a column is missing
		return checker.Lines(table, want, []string{e.Message}), nil
	}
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
