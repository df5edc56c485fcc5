package shardworker

import (
	"context"
	"database/sql"
	"errors"
	"fmt"

	"github.com/weir-project/weir/shards"
	"github.com/weir-project/weir/shards/shardsql"
)

const (
	// EventSchema has the events that the resized groups consume, each with its key and the number of times that it was handled.
	// Events must be inserted in the order of their ids.
	EventSchema = "CREATE TABLE key_events (id BIGINT PRIMARY KEY, k INT NOT NULL, handled INT NOT NULL)"
	// idsPerSequence divides an event's id into the two parts of a position, so that both columns of a cursor's row matter.
	idsPerSequence = 10
)

type event struct {
	id  int64
	key uint64
}

// handleEvents relies on the cursor alone to skip the events that have been handled.
func handleEvents(ctx context.Context, tx *sql.Tx, s *shards.Shard, cursor *shardsql.Cursor) error {
	events, err := readEvents(ctx, tx, s, cursor.After())
	if err != nil {
		return err
	}
	for _, e := range events {
		if !cursor.Take(e.key, shardsql.Position{Sequence: e.id / idsPerSequence, ID: e.id % idsPerSequence}) {
			continue
		}
		if _, err := tx.ExecContext(ctx, fmt.Sprintf("UPDATE key_events SET handled = handled + 1 WHERE id = %d", e.id)); err != nil {
			return err
		}
	}
	return nil
}

func readEvents(ctx context.Context, tx *sql.Tx, s *shards.Shard, after shardsql.Position) (events []event, err error) {
	rows, err := tx.QueryContext(ctx, fmt.Sprintf("SELECT id, k FROM key_events WHERE k %% %d = %d AND id > %d ORDER BY id",
		s.Keys().Count, s.Keys().Number, after.Sequence*idsPerSequence+after.ID))
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, rows.Close()) }()
	for rows.Next() {
		var e event
		if err := rows.Scan(&e.id, &e.key); err != nil {
			return nil, err
		}
		events = append(events, e)
	}
	return events, rows.Err()
}
