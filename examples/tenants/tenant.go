package main

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"log"
	"time"

	"github.com/weir-project/weir/shards"
	"github.com/weir-project/weir/shards/shardsql"
)

const takeEvents = `WITH batch AS (
	UPDATE events SET delivered = true WHERE id IN (SELECT id FROM events WHERE tenant = $1 AND NOT delivered ORDER BY id LIMIT 100)
	RETURNING id, tenant, payload
) SELECT count(*), jsonb_agg(batch ORDER BY id) FROM batch`

// writeInvoice bills all events that no invoice has, so one that is delivered or committed after its own period is on a later invoice.
const writeInvoice = `WITH billed AS (
	UPDATE events SET invoiced_at = $3 WHERE tenant = $1 AND invoiced_at IS NULL AND delivered AND created < $3 RETURNING 1
) INSERT INTO invoices SELECT $1, $2, $3, count(*) FROM billed`

// tenant is the work of one shard.
type tenant struct {
	name     string
	signedUp time.Time
}

func newHandler(db *sql.DB, period time.Duration) shards.Handler {
	return func(ctx context.Context, s *shards.Shard) error {
		t := &tenant{name: s.Name()}
		if err := db.QueryRowContext(ctx, "SELECT signed_up FROM tenants WHERE name = $1 AND NOT departed", t.name).Scan(&t.signedUp); err != nil {
			return fmt.Errorf("read the tenant: %w", err)
		}
		schedule := shardsql.Schedule{Name: "invoices", Interval: period, Since: t.signedUp}
		err := shardsql.Together(ctx, s,
			func(ctx context.Context) error { return shardsql.Poll(ctx, db, s, t.deliver) },
			func(ctx context.Context) error { return shardsql.Every(ctx, db, s, schedule, t.invoice) })
		if errors.Is(context.Cause(ctx), shards.ErrShardRemoved) {
			log.Printf("tenant %s has left", t.name)
		}
		return err
	}
}

// deliver prints a batch, where an application would call the tenant's webhook. It repeats a batch whose transaction has not committed.
func (t *tenant) deliver(ctx context.Context, tx *sql.Tx) (count int, err error) {
	var events []byte
	if err := tx.QueryRowContext(ctx, takeEvents, t.name).Scan(&count, &events); err != nil || count == 0 {
		return 0, err
	}
	_, err = fmt.Printf("%s\n", events)
	return count, err
}

func (t *tenant) invoice(ctx context.Context, tx *sql.Tx, p shardsql.Period) error {
	_, err := tx.ExecContext(ctx, writeInvoice, t.name, p.Start, p.End)
	return err
}
