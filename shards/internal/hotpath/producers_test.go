//go:build full

package hotpath

import (
	"context"
	"database/sql"
	"errors"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/jepsen/database"
)

// BenchmarkProducers compares the two sources of a cursor's ids in docs/shards/cursors.md. With the counter, producers commit in turn, and
// each holds its lock for the round trips that remain.
func BenchmarkProducers(b *testing.B) {
	const producers = 8
	at := start(b, database.PostgreSQL)
	open := func(at database.Database) *sql.DB {
		db, err := at.Open()
		require.NoError(b, err)
		b.Cleanup(func() { _ = db.Close() })
		db.SetMaxIdleConns(producers)
		return db
	}
	near := open(at)
	_, err := near.Exec(`CREATE TABLE serial_events (id bigserial PRIMARY KEY, bucket int NOT NULL);
		CREATE TABLE counted_events (id bigint PRIMARY KEY, bucket int NOT NULL);
		CREATE INDEX ON serial_events (bucket, id);
		CREATE INDEX ON counted_events (bucket, id);
		CREATE TABLE event_counter (only_row int PRIMARY KEY, id bigint NOT NULL);
		INSERT INTO event_counter VALUES (1, 0)`)
	require.NoError(b, err)
	statements := func(list ...string) work {
		return func(ctx context.Context, tx *sql.Tx) (all error) {
			for _, statement := range list {
				_, err := tx.ExecContext(ctx, statement)
				all = errors.Join(all, err)
			}
			return all
		}
	}
	counted := statements("UPDATE event_counter SET id = id + 1", "INSERT INTO counted_events SELECT id, 0 FROM event_counter")
	serial := statements("INSERT INTO serial_events (bucket) VALUES (0)")
	row := func(title string, db *sql.DB) {
		compare(b, title, producers, unfenced(db, counted), variant{"without the counter", unfenced(db, serial)})
	}
	row("PostgreSQL, one event", near)
	row("PostgreSQL, one event, 1 ms away", open(distant(b, at)))
}
