package run

import (
	"context"
	_ "embed" // the schema
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/weir-project/weir/jepsen/internal/sleep"
)

//go:embed postgres_shop.sql
var shopSchema string

// keylessTable is created after the changefeed, which must skip it.
const keylessTable = "request_log"

const keylessTraffic = "INSERT INTO " + keylessTable + " VALUES ('GET /#'); DELETE FROM " + keylessTable + " WHERE line = 'GET /' || # - 9"

// In these statements # stands for a sequence number.
var (
	shopTraffic = []string{
		`WITH o AS (INSERT INTO orders (customer, total) VALUES (# % 200 + 1, # / 7.0) RETURNING id)
			INSERT INTO shipments (order_id, region, label) SELECT id, # % 2, int8send(id) FROM o`,
		`UPDATE customers SET tags = tags[1:3] || 'tag #'::text, profile = profile || '{"order": #}' WHERE id = # % 200 + 1`,
		"UPDATE orders SET state = enum_last(state) WHERE id = # - 5",
		"UPDATE shipments SET region = 1 - region WHERE order_id = # - 10 AND region < 2",
		"DELETE FROM orders WHERE id = # - 20 AND id % 3 = 0",
	}
	shopMigrations = []string{
		"ALTER TABLE pgbench_tellers ADD COLUMN note_# text; UPDATE pgbench_tellers SET note_# = 'noted' WHERE tid % 3 = # % 3",
		"ALTER TABLE orders ADD COLUMN seen_# timestamptz NOT NULL DEFAULT now()",
		"CREATE TABLE notes_# (id int PRIMARY KEY, v text); INSERT INTO notes_# SELECT n, repeat('n', n) FROM generate_series(1, 100) n",
		"ALTER TABLE customers ADD COLUMN token_# uuid DEFAULT gen_random_uuid()",
		"ALTER TYPE order_state ADD VALUE 'step_#'",
		"ALTER TABLE shipments ADD COLUMN weight_# int DEFAULT #",
		"ALTER TABLE orders ALTER total TYPE numeric(12, 1); ALTER TABLE orders ALTER total TYPE numeric(12, 3)",
		"ALTER TYPE order_state RENAME VALUE 'step_#' TO 'stage_#'",
		"CREATE TABLE rebuilt (LIKE notes_# INCLUDING ALL); INSERT INTO rebuilt SELECT * FROM notes_# WHERE id % 7 > 0; " +
			"DROP TABLE notes_#; ALTER TABLE rebuilt RENAME TO notes_#",
		"CREATE TABLE shipments_1# PARTITION OF shipments FOR VALUES IN (1#); " +
			"INSERT INTO shipments (order_id, region) SELECT id, 1# FROM orders WHERE id % 30 = 1",
		"ALTER TABLE orders RENAME seen_# TO viewed_#; ALTER TABLE customers DROP COLUMN token_#",
	}
)

// runShop executes the application's statements, and up to two rounds of migrations during the planned load. One goroutine
// does both, so that they cannot deadlock.
func (p *postgres) runShop(ctx context.Context) error {
	interval, last := max(p.plan.minDuration/time.Duration(2*len(shopMigrations)), 1500*time.Millisecond), time.Now()
	for n := 1; ctx.Err() == nil; n++ {
		due := time.Since(last) > interval
		if err := p.shopRound(ctx, n, due); err != nil {
			return err
		}
		if due {
			last = time.Now()
		}
		sleep.For(ctx, 50*time.Millisecond)
	}
	return nil
}

func (p *postgres) shopRound(ctx context.Context, n int, migrate bool) error {
	p.writing.RLock()
	defer p.writing.RUnlock()
	statements := shopTraffic
	if p.sinkFaultsDone.Load() {
		statements = append(slices.Clip(statements), keylessTraffic)
	}
	for _, statement := range statements {
		if err := p.execNumbered(ctx, statement, n); err != nil {
			return err
		}
	}
	if !migrate || p.holdMigrations.Load() {
		return nil
	}
	done := int(p.migrated.Load())
	defer p.migrated.Add(1)
	return p.execNumbered(ctx, shopMigrations[done%len(shopMigrations)], done/len(shopMigrations))
}

func (p *postgres) execNumbered(ctx context.Context, statement string, n int) error {
	statement = strings.ReplaceAll(statement, "#", strconv.Itoa(n))
	if _, err := p.upstream.db.ExecContext(context.WithoutCancel(ctx), statement); err != nil {
		return fmt.Errorf("%s: %w", statement, err)
	}
	return nil
}
