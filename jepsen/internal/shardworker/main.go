// Shardworker is the application of the workloads for shard groups. It is a worker that uses package shards or, under
// `weir run`, the command for one shard. It writes to PostgreSQL without a break, and records each write in a ledger like that of an agent.
//
// It runs in the directory of the run. The harness provides the file database.url there, NAME.broken while the worker is to
// fail all its shards, the file flaky while all workers are to fail some writes at random, and the file catch-up once all new owners
// are to consume events.
package main

import (
	"context"
	"errors"
	"flag"
	"log"
	"os"
	"os/signal"
	"strconv"
	"syscall"
	"time"

	"github.com/weir-project/weir/shards"
)

const (
	// workTime separates the lease check from the write. Most pauses begin in that time, so that only the token stops the write.
	workTime = 100 * time.Millisecond
	// writesAfterStop makes the application slow to stop, so that a successor that starts too early overlaps it.
	writesAfterStop = 2
	// writeTimeout limits each write, except under Poll, which sets no deadline for a transaction.
	writeTimeout = 8 * time.Second
	// stopGrace outlasts a write that a partition has blocked.
	stopGrace = time.Minute
	// flakyShare is the share of the writes that fail while the application is flaky.
	flakyShare = 0.02
)

var (
	group    = flag.String("group", "", "the shard group")
	name     = flag.String("name", "", "the worker's name")
	leaseMS  = flag.Int("lease-ms", 0, "the lease")
	control  = flag.Bool("control", false, "write the shards with even numbers without checking tokens")
	outbox   = flag.Int("outbox", 0, "relay the outbox in a resizable group, and create that with this count")
	consumes = flag.Bool("consume", false, "let some owners read the table events with a cursor")
	warms    = flag.Bool("warm-up", false, "warm up before owning a shard")
	failsafe = flag.Bool("failsafe", false, "keep working without the cluster")

	errBroken  = errors.New("this worker is broken")
	errFlaky   = errors.New("this write fails at random")
	errStopped = errors.New("the handler was stopped before this write")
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
	file, err := os.OpenFile(*name+".ledger.jsonl", os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o600)
	if err != nil {
		return err
	}
	if os.Getenv("WEIR_SHARD") == "" {
		config := shards.Config{Group: *group, Name: *name, Lease: time.Duration(*leaseMS) * time.Millisecond, StopGrace: stopGrace}
		config.Count, config.Resizable = *outbox, *outbox > 0
		if *failsafe {
			config.Failsafe = deferredFailsafe()
		}
		if *warms {
			config.WarmUp, config.WarmUpTimeout = warmUp, 2*time.Second
		}
		return shards.Run(ctx, config, func(ctx context.Context, s *shards.Shard) error {
			o := &owner{file: file, shard: s.Name(), token: s.Token(), handle: s}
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
	return (&owner{file: file, shard: os.Getenv("WEIR_SHARD"), token: token}).work(ctx)
}

func warmUp(ctx context.Context, _ shards.Assignment) (any, error) {
	time.Sleep(2 * workTime)
	return struct{}{}, ctx.Err()
}
