// Programworker is the generated application of the workload shard-faults, and program.py is the same in Python. It uses Weir only as the
// manual shows. Its arguments are its name, the directory of the store's sockets, and the features of package program.
//
// It runs in the directory of the run, where the harness keeps a file for each trouble, such as fail-3 for the tenant with key 3, and the
// tenants' lags in lags.json.
package main

import (
	"context"
	"database/sql"
	"encoding/json"
	"errors"
	"fmt"
	"log"
	"os"
	"os/signal"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/weir-project/weir/shards"
	"github.com/weir-project/weir/shards/shardmysql"
	"github.com/weir-project/weir/shards/shardpgx"
	"github.com/weir-project/weir/shards/shardsql"
)

type app struct {
	name, sockets string
	features      []string
	db, second    *sql.DB
	// wasSlow has the loops that have had a slow transaction in this process.
	wasSlow sync.Map
}

func (a *app) has(feature string) bool { return slices.Contains(a.features, feature) }

func main() {
	ctx, _ := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	a := &app{name: os.Args[1], sockets: os.Args[2], features: os.Args[3:]}
	if err := a.run(ctx); err != nil {
		log.Fatal(err)
	}
}

func (a *app) run(ctx context.Context) error {
	var firstErr, secondErr error
	a.db, firstErr = a.open("app")
	a.second, secondErr = a.open("second")
	if err := errors.Join(firstErr, secondErr); err != nil {
		return err
	}
	config := shards.Config{Group: "jobs", Name: a.name, Lease: 2 * time.Second, Resizable: a.has("resizable"), ArrivalValue: a.value}
	if a.has("action") {
		config.OnBarrier, config.BarrierCommitted = a.action(false), shardsql.Committed(a.db)
	}
	if a.has("checkpoints") {
		config.OnCheckpoint, config.CheckpointEvery = a.action(true), time.Second
	}
	if a.has("deadline") {
		config.ProgressDeadline = 4 * time.Second
	}
	if a.has("lag") {
		config.Lag = shards.Lag{Limit: 5 * time.Second, Measure: measureLags}
	}
	return shards.Run(ctx, config, a.handle)
}

func (a *app) open(name string) (db *sql.DB, err error) {
	if a.has("mysql") || a.has("mariadb") {
		db, err = shardmysql.Open(fmt.Sprintf("weir@unix(%s/socket)/%s", a.sockets, name))
	} else {
		db, err = shardpgx.Open(fmt.Sprintf("host=%s user=weir dbname=%s connect_timeout=2", a.sockets, name))
	}
	if err != nil {
		return nil, err
	}
	size := 8
	if a.has("small-pool") {
		size = 2
	}
	db.SetMaxOpenConns(size)
	db.SetMaxIdleConns(size)
	return db, nil
}

// keysOf returns the number of a shard's first key, and a condition in SQL for all of them. A named shard is named by its only key.
func keysOf(name string, count int) (first int, condition string) {
	first, _ = strconv.Atoi(name)
	if count == 0 {
		return first, fmt.Sprintf("k = %d", first)
	}
	return first, fmt.Sprintf("k %% %d = %d", count, first)
}

func measureLags(_ context.Context, owned []shards.Assignment) (map[string]time.Duration, error) {
	var seconds map[int]float64
	text, err := os.ReadFile("lags.json")
	if err == nil {
		err = json.Unmarshal(text, &seconds)
	}
	lags := map[string]time.Duration{}
	for _, s := range owned {
		first, _ := keysOf(s.Name, s.Count)
		for key, lag := range seconds {
			if key == first || (s.Count > 0 && key%s.Count == first) {
				lags[s.Name] = max(lags[s.Name], time.Duration(lag*float64(time.Second)))
			}
		}
	}
	return lags, err
}

// value is the number of rows that the shard has committed.
func (a *app) value(ctx context.Context, s *shards.Shard) (rows string, err error) {
	_, mine := keysOf(s.Name(), s.Count())
	err = shardsql.Do(ctx, a.db, s, func(ctx context.Context, tx *sql.Tx) error {
		return tx.QueryRowContext(ctx, "SELECT count(*) FROM handled WHERE "+mine).Scan(&rows)
	}, shardsql.ReadOnly())
	return rows, err
}

func (a *app) action(isCheckpoint bool) func(context.Context, *shards.Shard, shards.Barrier) error {
	return func(ctx context.Context, s *shards.Shard, b shards.Barrier) error {
		return a.act(ctx, s, b, isCheckpoint)
	}
}

// act records the arrivals, and what the store has before and after a pause. Its tables have no unique key, so only Once prevents a repetition.
func (a *app) act(ctx context.Context, s *shards.Shard, b shards.Barrier, isCheckpoint bool) error {
	var values []string
	for _, arrival := range b.Arrivals {
		values = append(values, fmt.Sprintf("%s/%d=%s", arrival.Shard, arrival.Count, arrival.Value))
	}
	const look = "INSERT INTO seen SELECT '%s', %d, source, k, count(*) FROM handled GROUP BY source, k"
	return shardsql.Once(ctx, a.db, s, b, func(ctx context.Context, tx *sql.Tx) error {
		if err := execute(ctx, tx, look, b.Name, 0); err != nil {
			return err
		}
		if !a.has("bulk") {
			time.Sleep(300 * time.Millisecond)
		} else if err := execute(ctx, tx, "SELECT repeat('x', 1000000) FROM pg_sleep(0.3), generate_series(1, 16)"); err != nil {
			return err
		}
		if err := execute(ctx, tx, look, b.Name, 1); err != nil {
			return err
		}
		const record = "INSERT INTO actions (barrier, arrivals, is_checkpoint, token) VALUES ('%s', '%s', %t, %d)"
		return execute(ctx, tx, record, b.Name, strings.Join(values, " "), isCheckpoint, b.Token)
	})
}

// execute formats its arguments into the statement, because the databases differ in their placeholders. All come from the harness.
func execute(ctx context.Context, tx *sql.Tx, format string, args ...any) error {
	_, err := tx.ExecContext(ctx, fmt.Sprintf(format, args...))
	return err
}
