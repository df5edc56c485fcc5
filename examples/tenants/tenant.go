package main

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"log"
	"time"
	_ "time/tzdata" // a container may have no time zones

	"github.com/weir-project/weir/shards"
	"github.com/weir-project/weir/shards/shardsql"
)

// pollEvery only covers lost notifications, so it can be long, and an idle tenant costs next to nothing.
const pollEvery = 2 * time.Minute

// writeInvoice bills all events that no invoice has, so one that is delivered or committed after its own period is on a later invoice.
const writeInvoice = `WITH billed AS (
	UPDATE events SET invoiced_at = $3 WHERE tenant = $1 AND invoiced_at IS NULL AND delivered AND created < $3 RETURNING 1
) INSERT INTO invoices SELECT $1, $2, $3, count(*) FROM billed`

// service is what all tenants of a process share.
type service struct {
	db    *sql.DB
	waker shardsql.Waker
	// webhooks is the URL below which each tenant has its webhook. period replaces the months unless it is zero.
	webhooks string
	period   time.Duration
}

// tenant is the work of one shard.
type tenant struct {
	*service

	name string
}

func (app *service) handle(ctx context.Context, s *shards.Shard) error {
	t := &tenant{service: app, name: s.Name()}
	schedule, err := t.schedule(ctx)
	if err != nil {
		return fmt.Errorf("read the tenant: %w", err)
	}
	deliver := func(ctx context.Context) error {
		return shardsql.Deliver(ctx, app.db, s, t.take, t.send, mark, shardsql.WakeOn(&app.waker), shardsql.PollInterval(pollEvery))
	}
	bill := func(ctx context.Context) error { return shardsql.Every(ctx, app.db, s, schedule, t.invoice) }
	err = shardsql.Together(ctx, s, shardsql.Named("outbox", deliver), shardsql.Named("billing", bill))
	if errors.Is(context.Cause(ctx), shards.ErrShardRemoved) {
		log.Printf("tenant %s has left", t.name)
	}
	return err
}

// schedule ends a period whenever a month begins in the tenant's time zone.
func (t *tenant) schedule(ctx context.Context) (shardsql.Schedule, error) {
	schedule := shardsql.Schedule{Name: "invoices", Interval: t.period}
	var zoneName string
	row := t.db.QueryRowContext(ctx, "SELECT signed_up, zone FROM tenants WHERE name = $1", t.name)
	if err := row.Scan(&schedule.Since, &zoneName); err != nil || t.period != 0 {
		return schedule, err
	}
	zone, err := time.LoadLocation(zoneName)
	schedule.Calendar = shardsql.Monthly(zone, 1)
	return schedule, err
}

func (t *tenant) invoice(ctx context.Context, tx *sql.Tx, p shardsql.Period) error {
	_, err := tx.ExecContext(ctx, writeInvoice, t.name, p.Start, p.End)
	return err
}
