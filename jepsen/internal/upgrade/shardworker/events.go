package shardworker

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"reflect"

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

// consume calls shardsql.Consume through reflection, because up to release 0.6.0 that has no parameter for the table.
func consume(
	ctx context.Context, db *sql.DB, s *shards.Shard, fn func(context.Context, *sql.Tx, *shardsql.Cursor) error, option shardsql.Option,
) error {
	function := reflect.ValueOf(shardsql.Consume)
	arguments := []reflect.Value{reflect.ValueOf(ctx), reflect.ValueOf(db), reflect.ValueOf(s), reflect.ValueOf("events")}
	if next := function.Type().In(len(arguments)); next.Kind() == reflect.Struct {
		events := reflect.New(next).Elem()
		events.FieldByName("Table").SetString("key_events")
		events.FieldByName("Column").SetString("id")
		if counter := events.FieldByName("Counter"); counter.IsValid() { // not up to release 0.7.0
			counter.SetString("key_events")
		}
		arguments = append(arguments, events)
	}
	err, _ := reflect.TypeAssert[error](function.Call(append(arguments, reflect.ValueOf(fn), reflect.ValueOf(option)))[0])
	return err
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
