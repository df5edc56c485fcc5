package sqltoken_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"log"

	_ "modernc.org/sqlite" // the example's database

	"github.com/weir-project/weir/fence/sqltoken"
)

// A second owner claims a range with a higher token. It resumes where the first one stopped, and the first can no longer write.
func Example() {
	if err := replaceOwner(context.Background()); err != nil {
		log.Fatal(err)
	}
	// Output:
	// the new owner resumes at 42
	// the old owner is stale: true
}

func replaceOwner(ctx context.Context) error {
	db, err := sql.Open("sqlite", ":memory:")
	if err != nil {
		return err
	}
	defer func() { _ = db.Close() }()
	db.SetMaxOpenConns(1) // each connection would get its own in-memory database

	allow := func() error { return nil } // a real sink checks its lease here
	claim := func(epoch uint64) (*sqltoken.Guard, sqltoken.Position, error) {
		guard, err := sqltoken.New(sqltoken.Config{
			DB: db, Dialect: sqltoken.SQLite(), Table: "orders", Owner: sqltoken.Owner{Cluster: "example", Changefeed: "shop", Run: 1},
		})
		if err != nil {
			return nil, sqltoken.Position{}, err
		}
		resume, err := guard.Claim(ctx, sqltoken.Token{Epoch: epoch, Claim: 1}, sqltoken.Position{}, allow)
		return guard, resume, err
	}
	// The statements of a write commit together with its resume position.
	write := func(ctx context.Context, tx sqltoken.Tx) (sqltoken.Effect, error) {
		_, err := tx.ExecContext(ctx, "CREATE TABLE IF NOT EXISTS orders (id INTEGER PRIMARY KEY)")
		return sqltoken.Effect{Resume: &sqltoken.Position{TS: 42}}, err
	}

	oldOwner, _, err := claim(1)
	if err != nil {
		return err
	}
	if err := oldOwner.Guarded(ctx, allow, write); err != nil {
		return err
	}
	_, resume, err := claim(2)
	if err != nil {
		return err
	}
	fmt.Println("the new owner resumes at", resume.TS)

	_, stale := errors.AsType[*sqltoken.StaleError](oldOwner.Guarded(ctx, allow, write))
	fmt.Println("the old owner is stale:", stale)
	return nil
}
