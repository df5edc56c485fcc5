//go:build full

package cli

import (
	"context"
	"database/sql"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/jepsen/database"
	"github.com/weir-project/weir/shards"
	"github.com/weir-project/weir/shards/shardmysql"
	"github.com/weir-project/weir/shards/shardpgx"
	"github.com/weir-project/weir/shards/shardsql"
	"github.com/weir-project/weir/shards/shardstest"
)

func TestReferenceOfTroubleshootingWithPostgreSQL(t *testing.T) {
	incidents := map[string]func(*stage, *sql.DB){
		"SHARD_TX_ENDED":       func(s *stage, db *sql.DB) { s.work("w1", polling(db, "COMMIT")) },
		"SHARD_TX_ROLLED_BACK": func(s *stage, db *sql.DB) { s.work("w1", polling(db, "SELECT 1/0")) },
		"SHARD_CONNECTION_UNSUPPORTED": func(s *stage, _ *sql.DB) {
			db := s.closing(database.New(s.t, database.Logical).Open())
			s.work("w1", polling(db))
		},
		"SHARD_STATEMENT_REFUSED": func(s *stage, _ *sql.DB) {
			at := database.New(s.t, database.MariaDB)
			db := s.closing(shardmysql.Open(at.User + "@tcp(" + at.Address() + ")/" + at.Name))
			s.work("w1", polling(db, "TRUNCATE scratch"))
		},
		"SHARD_TX_IDLE": func(s *stage, db *sql.DB) {
			s.work("w1", inShard2(func(ctx context.Context, shard *shards.Shard) error {
				return shardsql.Do(ctx, db, shard, func(ctx context.Context, tx *sql.Tx) error {
					_, _ = tx.ExecContext(ctx, "SELECT 1")
					time.Sleep(2 * time.Second)
					_, err := tx.ExecContext(ctx, "SELECT 1")
					return err
				}, shardsql.IdleTimeout(time.Second))
			}))
		},
		"SHARD_COMMIT_UNKNOWN": func(s *stage, db *sql.DB) {
			s.exec(db, `CREATE TABLE orders (id int);
				CREATE FUNCTION disconnect() RETURNS trigger LANGUAGE plpgsql
					AS 'BEGIN PERFORM pg_terminate_backend(pg_backend_pid()), pg_sleep(5); RETURN NULL; END';
				CREATE CONSTRAINT TRIGGER at_commit AFTER INSERT ON orders INITIALLY DEFERRED FOR EACH ROW EXECUTE FUNCTION disconnect()`)
			s.work("w1", polling(db, "INSERT INTO orders VALUES (1)"))
		},
		"SHARD_CURSOR_BLOCKED": func(s *stage, db *sql.DB) {
			importer, err := s.withEvents(db, "bigserial PRIMARY KEY").BeginTx(s.t.Context(), nil)
			require.NoError(s.t, err)
			_, err = importer.Exec("SET LOCAL application_name = importer; INSERT INTO events DEFAULT VALUES")
			require.NoError(s.t, err)
			s.exec(db, "INSERT INTO events DEFAULT VALUES")
			s.work("w1", consuming(db, 2))
		},
		"SHARD_CLAIM_BLOCKED": func(s *stage, db *sql.DB) {
			s.work("w1", polling(db))
			require.Eventually(s.t, func() bool { return db.QueryRow("SELECT 1 FROM weir_shard_fence").Scan(new(int)) == nil }, time.Minute, time.Second/10)
			s.must("group pause orders")
			blocker, err := db.BeginTx(s.t.Context(), nil)
			require.NoError(s.t, err)
			_, err = blocker.Exec("SELECT 1 FROM weir_shard_fence FOR UPDATE")
			require.NoError(s.t, err)
			s.must("group resume orders")
		},
	}
	for _, code := range serverIncidents {
		t.Run(code, func(t *testing.T) {
			t.Parallel()
			db, err := shardpgx.Open(database.New(t, database.Logical).URL())
			require.NoError(t, err)
			t.Cleanup(func() { _ = db.Close() })
			config := shardstest.New(t).Config(shards.Config{Lease: shards.DefaultLease})
			s := &stage{rig: &rig{t: t, timeout: "1m", dial: config.Dial}, connect: func(string) shards.Config { return config }}
			s.must("group create orders --shards 4")
			incidents[code](s, db)
			requireOnPage(t, code, s.awaitProblem(code))
		})
	}
}

func (s *stage) closing(db *sql.DB, err error) *sql.DB {
	require.NoError(s.t, err)
	s.t.Cleanup(func() { _ = db.Close() })
	return db
}
