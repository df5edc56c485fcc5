// Shardworker is the application of the workloads shard-faults and shard-resize. It is a worker that uses package shards or, under
// `weir run`, the command for one shard. It writes to PostgreSQL without a break, and records each write in a ledger like that of an agent.
//
// It runs in the directory of the run. The harness provides the file database.url there, NAME.broken while the worker is to
// fail all its shards, and the file flaky while all workers are to fail some writes at random.
package main

import (
	"context"
	"database/sql"
	"encoding/json"
	"errors"
	"flag"
	"log"
	"math/rand/v2"
	"os"
	"os/signal"
	"strconv"
	"strings"
	"syscall"
	"time"

	_ "github.com/jackc/pgx/v5/stdlib" // the driver "pgx"

	"github.com/weir-project/weir/jepsen/history"
	"github.com/weir-project/weir/shards"
	"github.com/weir-project/weir/shards/shardsql"
)

const (
	// workTime separates the lease check from the write. Most pauses begin in that time, so that only the token stops the write.
	workTime = 100 * time.Millisecond
	// writesAfterStop makes the application slow to stop, so that a successor that starts too early overlaps it.
	writesAfterStop = 2
	// stopGrace outlasts a write that a partition has blocked.
	stopGrace = time.Minute
	// flakyShare is the share of the writes that fail while the application is flaky.
	flakyShare = 0.02
)

var (
	group   = flag.String("group", "", "the shard group")
	name    = flag.String("name", "", "the worker's name")
	leaseMS = flag.Int("lease-ms", 0, "the lease")
	control = flag.Bool("control", false, "write the shards with even numbers without checking tokens")
	outbox  = flag.Int("outbox", 0, "relay the outbox in a resizable group, and create that with this count")
	warms   = flag.Bool("warm-up", false, "warm up before owning a shard")

	errBroken = errors.New("this worker is broken")
	errFlaky  = errors.New("this write fails at random")
	// errFenced is the reason code with which shardsql reports a rejected token.
	errFenced = errors.New("FENCED")
)

func main() {
	flag.Parse()
	ctx, _ := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	if err := run(ctx); err != nil {
		log.Fatal(err)
	}
}

func run(ctx context.Context) error {
	ledger, err := os.OpenFile(*name+".ledger.jsonl", os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o600)
	if err != nil {
		return err
	}
	if os.Getenv("WEIR_SHARD") == "" {
		config := shards.Config{Group: *group, Name: *name, Lease: time.Duration(*leaseMS) * time.Millisecond, StopGrace: stopGrace}
		config.Count, config.Resizable = *outbox, *outbox > 0
		if *warms {
			config.WarmUp, config.WarmUpTimeout = warmUp, 2*time.Second
		}
		return shards.Run(ctx, config, func(ctx context.Context, s *shards.Shard) error {
			o := &owner{ledger: ledger, shard: s.Name(), token: s.Token(), handle: s}
			if config.Resizable {
				o.shard, o.batch = s.Keys().String(), "[]"
			}
			return o.work(ctx)
		})
	}
	token, err := strconv.ParseUint(os.Getenv("WEIR_TOKEN"), 10, 64)
	if err != nil {
		return err
	}
	if token%3 == 0 { // these commands ignore SIGTERM, so that `weir run` has to kill them
		ctx = context.WithoutCancel(ctx)
	}
	return (&owner{ledger: ledger, shard: os.Getenv("WEIR_SHARD"), token: token}).work(ctx)
}

func warmUp(ctx context.Context, _ shards.Assignment) (any, error) {
	time.Sleep(2 * workTime)
	return struct{}{}, ctx.Err()
}

// owner is one placement.
type owner struct {
	ledger *os.File
	db     *sql.DB
	shard  string
	token  uint64
	// handle is nil under `weir run`. A command has no lease check, so it counts as an owner for as long as it runs.
	handle *shards.Shard
	// batch holds the events that the next write delivers, in JSON. It is empty unless the worker relays the outbox.
	batch string
}

func (o *owner) work(ctx context.Context) error {
	url, err := os.ReadFile("database.url")
	for errors.Is(err, os.ErrNotExist) && ctx.Err() == nil {
		time.Sleep(workTime)
		url, err = os.ReadFile("database.url")
	}
	if err != nil {
		return err
	}
	o.db, err = sql.Open("pgx", string(url))
	if err != nil {
		return err
	}
	for left := writesAfterStop; left > 0 && err == nil; {
		if ctx.Err() != nil {
			left--
		}
		err = o.recordedWrite(ctx)
	}
	return errors.Join(err, o.db.Close())
}

// line has the fields of evidence.Line that apply to a shard.
type line struct {
	Event       string `json:"event"`
	At          int64  `json:"at"`
	Node        string `json:"node"`
	Incarnation int    `json:"incarnation,string"`
	Call        string `json:"call"`
	Sink        string `json:"sink"`
	Table       string `json:"table"`
	Epoch       uint64 `json:"epoch,string"`
	Begun       int64  `json:"begun"`
	Allowed     int64  `json:"allowed"`
	Returned    int64  `json:"returned,omitempty"`
	Outcome     string `json:"outcome,omitempty"`
}

func (o *owner) recordedWrite(ctx context.Context) error {
	// The clock is read before the check. After it, a pause in between would record a time at which the lease had already ended.
	begun := history.Now()
	if o.handle != nil {
		if err := o.handle.Check(); err != nil {
			return err
		}
	}
	l := line{
		Event: "attempt", At: begun, Node: *name, Incarnation: os.Getpid(), Call: "write", Sink: "PostgreSQL",
		Table: o.shard, Epoch: o.token, Begun: begun, Allowed: begun,
	}
	if err := json.NewEncoder(o.ledger).Encode(l); err != nil {
		return err
	}
	err := o.awaitWrite(ctx, l)
	l.Event, l.Outcome = "outcome", outcomeOf(err)
	l.Returned = history.Now()
	l.At = l.Returned
	return errors.Join(err, json.NewEncoder(o.ledger).Encode(l))
}

// awaitWrite records that a slow write is still in flight. `weir run` may kill the command meanwhile, and nothing else would then
// show for how long the shard had waited for the database.
func (o *owner) awaitWrite(ctx context.Context, attempt line) error {
	written := make(chan error, 1)
	go func() { written <- o.write(ctx) }()
	attempt.Event = "waiting"
	for {
		select {
		case err := <-written:
			return err
		case <-time.After(3 * workTime):
			attempt.At = history.Now()
			_ = json.NewEncoder(o.ledger).Encode(attempt) // recording the outcome reports a ledger that has failed
		}
	}
}

func outcomeOf(err error) string {
	switch {
	case err == nil:
		return "accepted"
	case strings.Contains(err.Error(), errFenced.Error()):
		return "fenced"
	case errors.Is(err, errBroken):
		return "broken"
	default:
		return "failed"
	}
}

func (o *owner) write(ctx context.Context) error {
	const query = "SELECT write($1, $2, $3, $4, $5)"
	if _, err := os.Stat(*name + ".broken"); err == nil {
		return errBroken
	}
	if _, err := os.Stat("flaky"); err == nil && rand.Float64() < flakyShare {
		return errFlaky
	}
	number, _ := strconv.Atoi(o.shard)
	fenced := !*control || number%2 == 1 || o.batch != ""
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 8*time.Second)
	defer cancel()
	if o.handle != nil && fenced {
		time.Sleep(workTime / 2)
		return shardsql.Tx(ctx, o.db, o.handle, func(tx *sql.Tx) error {
			time.Sleep(workTime / 2) // so that faults also hit open transactions
			o.handle.AddLoad(1)
			_, err := tx.ExecContext(ctx, query, *group, o.shard, o.token, *name, false)
			if keys := o.handle.Keys(); err == nil && o.batch != "" { // any error ends the ownership, so the batch is never stale
				err = tx.QueryRowContext(ctx, "SELECT relay($1, $2, $3)", o.batch, keys.Number, keys.Count).Scan(&o.batch)
			}
			return err
		})
	}
	time.Sleep(workTime)
	var accepted bool
	err := o.db.QueryRowContext(ctx, query, *group, o.shard, o.token, *name, fenced).Scan(&accepted)
	if err == nil && !accepted {
		return errFenced
	}
	return err
}
