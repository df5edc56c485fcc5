package main

import (
	"bytes"
	"context"
	"database/sql"
	"encoding/json"
	"fmt"
	"log"
	"net/http"
	"os"
	"time"
)

const (
	batchSize = 100
	pollEvery = 200 * time.Millisecond
)

// takeBatch does not remember the last id, because a transaction with a lower id can commit later.
const takeBatch = `SELECT coalesce(jsonb_agg(batch ORDER BY id), '[]') FROM (
	SELECT id, key, payload FROM outbox WHERE hash % $2 = $1 ORDER BY id LIMIT $3
) batch`

type event struct {
	ID      int64           `json:"id"`
	Key     string          `json:"key"`
	Payload json.RawMessage `json:"payload"`
}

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

// oldest returns the function that reads a shard's next batch.
func oldest(shard, count int) func(context.Context, *sql.Tx) ([]event, error) {
	return func(ctx context.Context, tx *sql.Tx) (events []event, err error) {
		var array []byte
		if err := tx.QueryRowContext(ctx, takeBatch, shard, count, batchSize).Scan(&array); err != nil {
			return nil, err
		}
		err = json.Unmarshal(array, &events)
		return events, err
	}
}

// remove deletes events that have been published.
func remove(ctx context.Context, tx *sql.Tx, events []event) error {
	var ids []int64
	for _, e := range events {
		ids = append(ids, e.ID)
	}
	_, err := tx.ExecContext(ctx, "DELETE FROM outbox WHERE id = ANY($1)", ids)
	return err
}

// publish posts a JSON array to WEBHOOK_URL, or prints it if that is not set.
func publish(ctx context.Context, batch []event) error {
	events, err := json.Marshal(batch)
	if err != nil {
		return err
	}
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
