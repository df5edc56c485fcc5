package main

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"log"
	"net/http"
	"os"
	"strconv"
	"sync"
	"time"

	"github.com/weir-project/weir/shards"
	"github.com/weir-project/weir/shards/service"
	"github.com/weir-project/weir/shards/shardpgx"
	"github.com/weir-project/weir/shards/shardsql"
)

const (
	readVotes = "SELECT candidate, count FROM votes WHERE hash % $1 = $2 AND changed_in >= $3::text::xid8"
	addVote   = `INSERT INTO votes VALUES ($1, $2::text::numeric, 1, pg_current_xact_id())
		ON CONFLICT (candidate) DO UPDATE SET count = votes.count + 1, changed_in = pg_current_xact_id()`
)

// store is the database of votes.
type store struct {
	*sql.DB

	// loadTime stands in for a state that is slow to load.
	loadTime time.Duration
	// failsafe keeps the service running without the cluster, if FAILSAFE_LIMIT is set.
	failsafe shards.Failsafe
}

// tally holds the counts of one shard's candidates, so that reads need no database.
type tally struct {
	mu     sync.Mutex
	counts map[string]int
	// since is the oldest transaction whose votes may be missing. A last id would not do: before a merge, several owners commit at once.
	since string
}

func candidate(r *http.Request) string { return r.URL.Path }

// openStore exits the process if the settings are invalid.
func openStore() *store {
	db, openErr := shardpgx.Open(os.Getenv("DATABASE_URL"))
	loadTime, timeErr := time.ParseDuration(cmp.Or(os.Getenv("LOAD_TIME"), "0s"))
	limit, limitErr := time.ParseDuration(cmp.Or(os.Getenv("FAILSAFE_LIMIT"), "0s"))
	if err := errors.Join(openErr, timeErr, limitErr); err != nil {
		log.Fatal(err)
	}
	return &store{db, loadTime, shardsql.Failsafe(db, limit)}
}

// load reads the votes so far. The previous owners of the keys may still be adding some.
func (db *store) load(ctx context.Context, a shards.Assignment) (*tally, error) {
	t := &tally{counts: map[string]int{}}
	if err := db.QueryRowContext(ctx, "SELECT pg_snapshot_xmin(pg_current_snapshot())::text").Scan(&t.since); err != nil {
		return nil, err
	}
	if err := t.read(db.QueryContext(ctx, readVotes, a.Keys().Count, a.Keys().Number, "0")); err != nil {
		return nil, err
	}
	select {
	case <-time.After(db.loadTime):
	case <-ctx.Done():
	}
	return t, ctx.Err()
}

// catchUp reads the rest. Its transaction is fenced, so no previous owner can commit anything after it.
func (db *store) catchUp(ctx context.Context, s *shards.Shard, t *tally) error {
	return shardsql.Do(ctx, db.DB, s, func(ctx context.Context, tx *sql.Tx) error {
		return t.read(tx.QueryContext(ctx, readVotes, s.Keys().Count, s.Keys().Number, t.since))
	})
}

func (t *tally) read(rows *sql.Rows, err error) error {
	if err != nil {
		return err
	}
	defer func() { _ = rows.Close() }()
	for rows.Next() {
		name, count := "", 0
		if err := rows.Scan(&name, &count); err != nil {
			return err
		}
		t.counts[name] = count
	}
	return rows.Err()
}

// serve responds with the candidate's count, after adding a vote if the request is a POST.
func (db *store) serve(w http.ResponseWriter, r *http.Request, owned *service.Owned[*tally]) {
	t, name := owned.State, candidate(r)
	t.mu.Lock()
	defer t.mu.Unlock()
	if r.Method == http.MethodPost {
		// A caller that hangs up must not leave the commit in doubt.
		err := shardsql.Do(context.WithoutCancel(r.Context()), db.DB, owned.Shard, func(ctx context.Context, tx *sql.Tx) error {
			_, err := tx.ExecContext(ctx, addVote, name, strconv.FormatUint(shards.Hash(name), 10))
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
