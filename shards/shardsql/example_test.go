package shardsql_test

import (
	"context"
	"database/sql"
	"log"

	"github.com/weir-project/weir/shards"
	"github.com/weir-project/weir/shards/shardsql"
)

// Start `weir dev`, and then several copies of this program. The tokens of each shard's rows never decrease.
func ExamplePoll() {
	db, err := sql.Open("sqlite", "file:ticks.db?_pragma=busy_timeout(5000)") // import _ "modernc.org/sqlite"
	if err != nil {
		log.Fatal(err)
	}
	if _, err := db.Exec("CREATE TABLE IF NOT EXISTS ticks (shard TEXT, token INTEGER)"); err != nil {
		log.Fatal(err)
	}
	log.Fatal(shards.Run(context.Background(), shards.Config{Group: "ticks", Count: 4}, func(ctx context.Context, s *shards.Shard) error {
		return shardsql.Poll(ctx, db, s, func(ctx context.Context, tx *sql.Tx) (int, error) {
			_, err := tx.ExecContext(ctx, "INSERT INTO ticks VALUES (?, ?)", s.Name(), s.Token())
			return 0, err // there is no backlog, so Poll waits for up to a second
		})
	}))
}
