package main

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"net/http"
	"sync"

	"github.com/weir-project/weir/shards"
	"github.com/weir-project/weir/shards/service"
	"github.com/weir-project/weir/shards/shardsql"
)

// tally holds the counts of one shard's candidates, so that reads need no database.
type tally struct {
	// mu also makes the shard's votes commit in the order of their ids, so a reader of the table misses none below the last that it saw.
	mu     sync.Mutex
	counts map[string]int
	last   int64 // the id of the last vote that was read
}

func candidate(r *http.Request) string { return r.URL.Path }

// load reads the shard's votes so far. Its previous owner may still be adding some.
func load(ctx context.Context, db *sql.DB, shard string) (*tally, error) {
	t := &tally{counts: map[string]int{}}
	return t, t.read(ctx, db.QueryContext, shard)
}

// catchUp reads the rest. Its transaction is fenced, so the previous owner can commit nothing after it.
func (t *tally) catchUp(ctx context.Context, db *sql.DB, s *shards.Shard) error {
	return shardsql.Do(ctx, db, s, func(ctx context.Context, tx *sql.Tx) error { return t.read(ctx, tx.QueryContext, s.Name()) })
}

func (t *tally) read(ctx context.Context, query func(context.Context, string, ...any) (*sql.Rows, error), shard string) error {
	rows, err := query(ctx, "SELECT id, candidate FROM votes WHERE shard = $1 AND id > $2 ORDER BY id", shard, t.last)
	if err != nil {
		return err
	}
	defer func() { _ = rows.Close() }()
	for rows.Next() {
		var name string
		if err := rows.Scan(&t.last, &name); err != nil {
			return err
		}
		t.counts[name]++
	}
	return rows.Err()
}

// serve responds with the candidate's count, after adding a vote if the request is a POST.
func serve(w http.ResponseWriter, r *http.Request, db *sql.DB, owned *service.Owned[*tally]) {
	t, name := owned.State, candidate(r)
	t.mu.Lock()
	defer t.mu.Unlock()
	if r.Method == http.MethodPost {
		// A caller that hangs up must not leave the commit in doubt.
		err := shardsql.Do(context.WithoutCancel(r.Context()), db, owned.Shard, func(ctx context.Context, tx *sql.Tx) error {
			_, err := tx.ExecContext(ctx, "INSERT INTO votes (shard, candidate) VALUES ($1, $2)", owned.Name(), name)
			return err
		})
		if errors.Is(err, shardsql.ErrCommitUnknown) {
			owned.Fail(err) // the counts may be wrong now
		}
		if err != nil {
			http.Error(w, err.Error(), http.StatusInternalServerError)
			return
		}
		t.counts[name]++
	}
	_, _ = fmt.Fprintln(w, t.counts[name]) // it fails only if the caller has gone
}
