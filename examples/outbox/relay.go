package main

import (
	"bytes"
	"context"
	"database/sql"
	"fmt"
	"log"
	"net/http"
	"os"
	"time"
)

const (
	batchSize = 100
	pollEvery = 200 * time.Millisecond
	// publishTimeout is below half of the stop grace, so that a batch that is under way during a move can still commit.
	publishTimeout = 4 * time.Second
)

// takeBatch deletes events instead of remembering the last id, because a transaction with a lower id can commit later.
const takeBatch = `WITH batch AS (
	DELETE FROM outbox WHERE id IN (SELECT id FROM outbox WHERE hash % $2 = $1 ORDER BY id LIMIT $3) RETURNING id, key, payload
) SELECT count(*), jsonb_agg(batch ORDER BY id) FROM batch`

// openDatabase exits the process if the outbox cannot be read.
func openDatabase(ctx context.Context, open func(url string) (*sql.DB, error)) *sql.DB {
	url := os.Getenv("DATABASE_URL")
	if url == "" {
		log.Fatal("set DATABASE_URL to a PostgreSQL database with the table of schema.sql")
	}
	db, err := open(url)
	if err != nil {
		log.Fatal(err)
	}
	if _, err := db.ExecContext(ctx, "SELECT FROM outbox LIMIT 0"); err != nil {
		log.Fatalf("read the table of schema.sql: %v", err)
	}
	return db
}

// relay publishes the oldest events of a shard, if allow succeeds. They leave the outbox only when tx commits.
func relay(ctx context.Context, tx *sql.Tx, shard, count int, allow func() error) (sent int, err error) {
	var events []byte
	if err := tx.QueryRowContext(ctx, takeBatch, shard, count, batchSize).Scan(&sent, &events); err != nil || sent == 0 {
		return 0, err
	}
	if err := allow(); err != nil {
		return 0, err
	}
	ctx, cancel := context.WithTimeout(ctx, publishTimeout)
	defer cancel()
	return sent, publish(ctx, events)
}

// publish posts a JSON array to WEBHOOK_URL, or prints it if that is not set.
func publish(ctx context.Context, events []byte) error {
	url := os.Getenv("WEBHOOK_URL")
	if url == "" {
		_, err := fmt.Printf("%s\n", events)
		return err
	}
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, url, bytes.NewReader(events)) //nolint:gosec // the operator sets the URL
	if err != nil {
		return err
	}
	request.Header.Set("Content-Type", "application/json")
	// A client would follow a redirect with an empty GET, and take its success for a delivery.
	response, err := http.DefaultTransport.RoundTrip(request)
	if err != nil {
		return err
	}
	defer func() { _ = response.Body.Close() }()
	if response.StatusCode/100 != 2 {
		return fmt.Errorf("the webhook responded with %s", response.Status)
	}
	return nil
}
