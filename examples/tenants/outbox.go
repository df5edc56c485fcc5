package main

import (
	"bytes"
	"context"
	"database/sql"
	"encoding/json"
	"fmt"
	"net/http"
)

const takeEvents = `SELECT coalesce(json_agg(batch ORDER BY id), '[]') FROM (
	SELECT id, tenant, payload FROM events WHERE tenant = $1 AND NOT delivered ORDER BY id LIMIT 100
) batch`

type event struct {
	ID      int64  `json:"id"`
	Tenant  string `json:"tenant"`
	Payload string `json:"payload"`
}

func (t *tenant) take(ctx context.Context, tx *sql.Tx) (events []event, err error) {
	var array []byte
	if err := tx.QueryRowContext(ctx, takeEvents, t.name).Scan(&array); err != nil {
		return nil, err
	}
	err = json.Unmarshal(array, &events)
	return events, err
}

// send posts a batch to the tenant's webhook, or prints it. It holds no connection to the database, so it can hang without harm to others.
func (t *tenant) send(ctx context.Context, events []event) error {
	body, err := json.Marshal(events)
	if err != nil {
		return err
	}
	if t.webhooks == "" {
		_, err := fmt.Printf("%s\n", body)
		return err
	}
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, t.webhooks+"/"+t.name, bytes.NewReader(body))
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

// mark names each event, because one with a lower id may have committed since the take.
func mark(ctx context.Context, tx *sql.Tx, events []event) error {
	var ids []int64
	for _, e := range events {
		ids = append(ids, e.ID)
	}
	_, err := tx.ExecContext(ctx, "UPDATE events SET delivered = true WHERE id = ANY($1)", ids)
	return err
}
