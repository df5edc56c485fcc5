package main

import (
	"context"
	"database/sql"
	"encoding/json"
	"errors"
	"flag"
	"math/rand/v2"
	"os"
	"time"

	"github.com/weir-project/weir/jepsen/history"
	"github.com/weir-project/weir/shards"
	"github.com/weir-project/weir/shards/shardpgx"
	"github.com/weir-project/weir/shards/shardsql"
)

const (
	// lease is the default of package shards, which the workers do not change.
	lease = 10 * time.Second
	// stepTime is how long a step of work takes.
	stepTime = 100 * time.Millisecond
	// poisonShard kills its process after poisonDelay, in the applications that have a poison shard.
	poisonShard = "7"
	poisonDelay = 500 * time.Millisecond
	poisonExit  = 3
)

// application says what the handlers of a group do. The zero value works in steps that always succeed.
type application struct {
	// FailShare is the share of the steps that fail. The handler returns that error.
	FailShare float64
	Poison    bool
	// StopTakes is how long a handler takes to return once it is canceled.
	StopTakes time.Duration
	// Database, if set, is the URL at which each step commits a row. Poll leaves the loop, and so the retries, to shardsql.Poll.
	Database string
	Poll     bool
}

// record is a line of a worker's file. Times are CLOCK_BOOTTIME.
type record struct {
	Shard string
	Token uint64
	// From and To enclose a step that has succeeded. They are equal for the start and the end of a handler.
	From, To time.Duration
	PID      int
}

func now() time.Duration { return time.Duration(history.Now()) }

// worker is an ordinary application, which takes every default of packages shards and shardsql.
type worker struct {
	application
	records *os.File
	db      *sql.DB
}

func work(ctx context.Context, args []string) (err error) {
	w := &worker{}
	flags := flag.NewFlagSet("worker", flag.ExitOnError)
	group, count := flags.String("group", "", "the group"), flags.Int("shards", 0, "its number of shards")
	host := flags.String("host", "", "the label host, which also names the file of records")
	flags.Func("application", "the application, as JSON", func(s string) error { return json.Unmarshal([]byte(s), &w.application) })
	if err := flags.Parse(args); err != nil {
		return err
	}
	w.records, err = os.OpenFile(recordsFile(*host), os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o600)
	if err != nil {
		return err
	}
	if w.Database != "" {
		w.db, err = shardpgx.Open(w.Database)
		if err != nil {
			return err
		}
		w.db.SetMaxIdleConns(*count)
	}
	// The workers stand for separate machines, so none may prove another's exit.
	config := shards.Config{Group: *group, Count: *count, Labels: map[string]string{"host": *host}, LockDir: shards.NoLockDir}
	return shards.Run(ctx, config, w.handle)
}

func recordsFile(host string) string { return host + ".jsonl" }

// record needs no lock, because each line is one write to a file in append mode.
func (w *worker) record(s *shards.Shard, from, to time.Duration) {
	if err := json.NewEncoder(w.records).Encode(record{s.Name(), s.Token(), from, to, os.Getpid()}); err != nil {
		panic(err)
	}
}

func (w *worker) handle(ctx context.Context, s *shards.Shard) error {
	mark := func() {
		at := now()
		w.record(s, at, at)
	}
	mark()
	defer mark()
	if w.Poison && s.Name() == poisonShard {
		time.Sleep(poisonDelay)
		os.Exit(poisonExit) //nolint:gocritic // a crash runs no deferred function
	}
	if w.Poll {
		return w.poll(ctx, s)
	}
	for {
		from := now()
		sleep(ctx, stepTime)
		if ctx.Err() != nil {
			time.Sleep(w.StopTakes)
			return nil
		}
		if err := w.finishStep(ctx, s); err != nil {
			return err
		}
		w.record(s, from, now())
	}
}

func (w *worker) finishStep(ctx context.Context, s *shards.Shard) error {
	switch {
	case rand.Float64() < w.FailShare:
		return errors.New("a transient error")
	case w.db == nil:
		return s.Check()
	default:
		return shardsql.Tx(ctx, w.db, s, func(tx *sql.Tx) error { return insert(ctx, tx, s) })
	}
}

// poll records a step before its commit, of which Poll tells it nothing. The fence and the insert have reached the database by then.
func (w *worker) poll(ctx context.Context, s *shards.Shard) error {
	return shardsql.Poll(ctx, w.db, s, func(ctx context.Context, tx *sql.Tx) (int, error) {
		from := now()
		time.Sleep(stepTime)
		if err := insert(ctx, tx, s); err != nil {
			return 0, err
		}
		w.record(s, from, now())
		return 1, nil
	})
}

func insert(ctx context.Context, tx *sql.Tx, s *shards.Shard) error {
	_, err := tx.ExecContext(ctx, "INSERT INTO steps VALUES ($1)", s.Name())
	return err
}
