package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/jackc/pgx/v5"
)

// rate is the steady load, in transactions per second.
const rate = 500

// insertSteadily commits single-row inserts with the ids from 1 to len(sent), to each table in turn, and records when it sent each.
func insertSteadily(ctx context.Context, conn *pgx.Conn, tables int, sent []time.Time) error {
	began := time.Now()
	for i := range sent {
		time.Sleep(time.Until(began.Add(time.Duration(i) * time.Second / rate)))
		sent[i] = time.Now()
		if _, err := conn.Exec(ctx, "INSERT INTO "+tableName(i%tables)+" VALUES ($1, 0, 'note of a new row')", i+1); err != nil {
			return fmt.Errorf("insert a row: %w", err)
		}
	}
	if took, planned := time.Since(began), time.Duration(len(sent))*time.Second/rate; took > planned+planned/10 {
		fmt.Printf("warning: the source took %v for the load of %v\n", took.Round(time.Millisecond), planned)
	}
	return nil
}

// announce makes the sink send a notification for each row. PostgreSQL delivers it when the row's transaction commits, so it
// marks when the row becomes visible. Polling instead would occupy a core.
var announce = []string{
	"CREATE FUNCTION announce(id bigint) RETURNS boolean LANGUAGE plpgsql AS $$ BEGIN PERFORM pg_notify('rows', id::text); RETURN true; END $$",
	"ALTER TABLE t0 ADD CHECK (announce(id)) NOT VALID",
}

// lag measures from the sending of a transaction to the source until its row is visible at the sink.
func lag(ctx context.Context, b *testbed, r replicator, sink role) (figures, error) {
	f := figures{}
	return f, b.streaming(ctx, r, sink, 1+b.options.idle, func(from, to *db) error {
		if err := to.exec(ctx, announce...); err != nil {
			return err
		}
		writer, err := pgx.Connect(ctx, from.URL())
		if err != nil {
			return err
		}
		defer func() { _ = writer.Close(ctx) }()
		listener, err := pgx.Connect(ctx, to.URL())
		if err != nil {
			return err
		}
		defer func() { _ = listener.Close(ctx) }()
		if _, err := listener.Exec(ctx, "LISTEN rows"); err != nil {
			return err
		}
		sent := make([]time.Time, b.options.transactions())
		seen, listened := make([]time.Time, len(sent)), make(chan error)
		go func() { listened <- listen(ctx, listener, seen) }()
		if err := errors.Join(insertSteadily(ctx, writer, 1, sent), <-listened); err != nil {
			return err
		}
		lags := make([]float64, len(sent))
		for i := range sent {
			lags[i] = seen[i].Sub(sent[i]).Seconds() * 1000
		}
		slices.Sort(lags)
		f["median"], f["p99"] = lags[len(lags)/2], lags[len(lags)*99/100]
		return nil
	})
}

// listen records when each id is announced.
func listen(ctx context.Context, conn *pgx.Conn, seen []time.Time) error {
	for missing := len(seen); missing > 0; {
		n, err := conn.WaitForNotification(ctx)
		if err != nil {
			return fmt.Errorf("wait for %d more rows: %w", missing, err)
		}
		if id, _ := strconv.Atoi(n.Payload); id >= 1 && id <= len(seen) && seen[id-1].IsZero() {
			seen[id-1] = time.Now()
			missing--
		}
	}
	return nil
}
