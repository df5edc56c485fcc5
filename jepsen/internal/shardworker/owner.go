package main

import (
	"context"
	"database/sql"
	"math/rand/v2"
	"os"
	"strconv"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/weir-project/weir/shards"
	"github.com/weir-project/weir/shards/shardsql"
)

const writeQuery = "SELECT write($1, $2, $3, $4, $5)"

// owner is one placement.
type owner struct {
	file  *os.File
	shard string
	token uint64
	// handle is nil under `weir run`. A command has no lease check, so it counts as an owner for as long as it runs.
	handle *shards.Shard
	// batch holds the events that the next write delivers, in JSON. It is empty unless the worker relays the outbox. A transaction can be
	// retried, so the events that it reads stay in nextBatch until it has committed.
	batch, nextBatch string
}

// scanFunc runs a query that returns one value.
type scanFunc func(result any, query string, args ...any) error

// work writes in one of the ways that the manual recommends, Do, Poll and Consume, unless the owner does not use package shardsql.
func (o *owner) work(ctx context.Context) error {
	db, err := awaitDatabase(ctx)
	if err != nil {
		return err
	}
	ledger := newLedger(o)
	if consumes := o.consumes(); o.usesShardSQL() && (consumes || o.token%2 == 0) {
		return o.poll(ctx, ledger, db, consumes)
	}
	for left := writesAfterStop; left > 0 && err == nil; {
		if ctx.Err() != nil {
			left--
		}
		err = ledger.record(func() error { return o.write(ctx, db.standard) })
	}
	return err
}

func (o *owner) checksTokens() bool {
	number, _ := strconv.Atoi(o.shard)
	return !*control || number%2 == 1 || *outbox > 0
}

func (o *owner) usesShardSQL() bool { return o.handle != nil && o.checksTokens() }

// consumes chooses two thirds of the owners that would otherwise poll.
func (o *owner) consumes() bool {
	_, err := os.Stat("catch-up")
	chosen := o.token%2 == 0 && o.token%3 != 0
	return *consumes && (chosen || err == nil)
}

func (o *owner) write(ctx context.Context, db *sql.DB) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), writeTimeout)
	defer cancel()
	if !o.usesShardSQL() {
		return o.writeDirectly(ctx, db)
	}
	time.Sleep(workTime / 2)
	err := shardsql.Do(ctx, db, o.handle, func(ctx context.Context, tx *sql.Tx) error {
		return o.transact(func(result any, query string, args ...any) error {
			return tx.QueryRowContext(ctx, query, args...).Scan(result)
		})
	})
	if err == nil {
		o.batch = o.nextBatch
		o.handle.AddLoad(1)
	}
	return err
}

func (o *owner) writeDirectly(ctx context.Context, db *sql.DB) error {
	if err := injectedError(); err != nil {
		return err
	}
	time.Sleep(workTime)
	var accepted bool
	err := db.QueryRowContext(ctx, writeQuery, *group, o.shard, o.token, *name, o.checksTokens()).Scan(&accepted)
	if err == nil && !accepted {
		return errFenced
	}
	return err
}

// poll records each write from the previous commit to its own. Poll does not tell its caller of a commit, so the transactions do.
func (o *owner) poll(ctx context.Context, ledger *ledger, db database, consumes bool) error {
	committed := func() {
		o.batch = o.nextBatch
		ledger.finish(nil)
		_ = ledger.begin() // Poll notices the end of the lease too, and begins no further write
	}
	pool := shardsql.Pgx(db.standard, func(ctx context.Context) (reportingTx, error) {
		tx, err := db.native.Begin(ctx)
		return reportingTx{Tx: tx, committed: committed}, err
	})
	if err := ledger.begin(); err != nil {
		return err
	}
	write := func(ctx context.Context, tx reportingTx) (int, error) {
		return 1, o.transact(func(result any, query string, args ...any) error {
			return tx.QueryRow(ctx, query, args...).Scan(result)
		})
	}
	var err error
	if consumes {
		err = o.consume(ctx, pool, write)
	} else {
		err = pool.Poll(ctx, o.handle, write)
	}
	if err == nil {
		ledger.finish(errStopped)
		return nil
	}
	ledger.finish(err)
	return err
}

// consume writes in every transaction, with or without events, and so hardly pauses.
func (o *owner) consume(ctx context.Context, pool *shardsql.Pool[reportingTx], write func(context.Context, reportingTx) (int, error)) error {
	own, events := o.handle.Keys(), shardsql.Events{Table: "events", Column: "id"}
	return pool.Consume(ctx, o.handle, "events", events, func(ctx context.Context, tx reportingTx, cursor *shardsql.Cursor) error {
		if _, err := write(ctx, tx); err != nil {
			return err
		}
		var read, keys, taken []int64
		err := tx.QueryRow(ctx, "SELECT * FROM next_events($1, $2, $3)", own.Number, own.Count, cursor.After().ID).Scan(&read, &keys)
		if err != nil || len(read) == 0 {
			return err
		}
		for i, id := range read {
			if cursor.Take(uint64(keys[i]), shardsql.Position{ID: id}) {
				taken = append(taken, id)
			}
		}
		_, err = tx.Exec(ctx, "SELECT handle($1, $2, $3)", *name, taken, len(taken) < len(read))
		return err
	}, shardsql.PollInterval(10*time.Millisecond))
}

// reportingTx calls committed after a successful commit.
type reportingTx struct {
	pgx.Tx
	committed func()
}

func (t reportingTx) Commit(ctx context.Context) error {
	time.Sleep(workTime / 2) // so that pauses also fall after the last lease check, where only the fence helps
	err := t.Tx.Commit(ctx)
	if err == nil {
		t.committed()
	}
	return err
}

// transact is the body of a fenced transaction, which scan runs the queries of.
func (o *owner) transact(scan scanFunc) error {
	if err := injectedError(); err != nil {
		return err
	}
	time.Sleep(workTime / 4) // so that faults hit a function whose hold has not been sent
	err := scan(new(bool), writeQuery, *group, o.shard, o.token, *name, false)
	time.Sleep(workTime / 4) // and an open transaction
	if keys := o.handle.Keys(); err == nil && *outbox > 0 {
		return scan(&o.nextBatch, "SELECT relay($1, $2, $3)", o.batch, keys.Number, keys.Count)
	}
	return err
}

func injectedError() error {
	if _, err := os.Stat(*name + ".broken"); err == nil {
		return errBroken
	}
	if _, err := os.Stat("flaky"); err == nil && rand.Float64() < flakyShare {
		return errFlaky
	}
	return nil
}
