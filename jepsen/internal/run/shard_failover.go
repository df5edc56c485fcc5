package run

import (
	"context"
	"database/sql"
	"errors"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/weir-project/weir/jepsen/cluster"
	"github.com/weir-project/weir/jepsen/history"
	"github.com/weir-project/weir/jepsen/internal/checker"
	"github.com/weir-project/weir/jepsen/internal/evidence"
	"github.com/weir-project/weir/jepsen/internal/fault"
	"github.com/weir-project/weir/jepsen/internal/hosts"
	"github.com/weir-project/weir/jepsen/internal/sleep"
	"github.com/weir-project/weir/jepsen/internal/standby"
)

// A failover at a random time would rarely test anything: an owner stops as soon as it sees its successor's claim, or after a lease
// without the database. These faults therefore stage the worst case, in which the old owner returns to a database that still has its token.

const (
	failoverPrefix = "database-failover"
	failoversFile  = "database-failovers.jsonl"
)

// startPair starts a database that can fail over, and returns its URL. The harness uses the workers' address, and so follows the primary.
func (f *shardFencing) startPair(ctx context.Context) (url string, err error) {
	f.pair, err = standby.Start(ctx, f.net.Address(hosts.Own))
	if err != nil {
		return "", err
	}
	f.onClose(f.pair.Stop)
	f.store.db, err = sql.Open("pgx", f.pair.URL())
	if err == nil {
		f.onClose(f.store.db.Close)
	}
	return f.pair.URL(), err
}

// failoverKinds includes a failover with which the servers die. No new token then settles which of the two owners goes on.
func (f *shardFencing) failoverKinds() (kinds []*fault.Kind) {
	for _, kind := range f.kinds() {
		kinds = append(kinds, f.failoverKind(kind, failoverPrefix, nil), f.failoverKind(kind, failoverPrefix+"-in-outage", f.cluster.Servers))
	}
	return kinds
}

func (f *shardFencing) failoverKind(kind workerKind, name string, killed []*cluster.Process) *fault.Kind {
	k := f.against(kind, name, &fault.Kind{Family: fault.Network})
	f.recoverBefore(k)
	k.Begin = func(_ context.Context, _ *fault.Environment, targets []*cluster.Process, _ *rand.Rand) (fault.Injection, error) {
		return fault.Injection{
			Detail: k.Name + ": PostgreSQL loses the claims of the successors of " + targets[0].Name,
			Mend:   func(ctx context.Context) error { return f.loseClaims(ctx, targets[0], killed) },
		}, nil
	}
	return k
}

func (f *shardFencing) loseClaims(ctx context.Context, owner *cluster.Process, killed []*cluster.Process) error {
	f.holdMoves.Store(true)
	defer f.holdMoves.Store(false)
	if err := f.pair.Follow(ctx); err != nil {
		return err
	}
	var before int64
	if err := f.store.db.QueryRowContext(ctx, "SELECT max(id) - 1000 FROM commits").Scan(&before); err != nil { // far beyond the standby's lag
		return err
	}
	heal := f.cutFromServers(owner)
	defer heal()
	beforeExpiry := time.Now().Add(shardLease * 3 / 4)
	failover := checker.StoreFailover{Lagging: checker.Window{From: history.Now()}}
	promoted, promoteErr := f.pair.Promote(ctx)
	kept, err := readCommits(ctx, promoted, before)
	if err := errors.Join(promoteErr, err); err != nil {
		return err
	}
	sleep.For(ctx, time.Until(beforeExpiry))
	f.pair.Block(f.net.Address(owner.Name))
	f.awaitSuccessor(ctx, owner.Name)
	for _, p := range killed {
		_, _ = p.Kill() // fails only if the process is already down
	}
	failover.Lagging.To = history.Now()
	err = f.pair.Switch(ctx, func(old *sql.DB) error {
		all, err := readCommits(ctx, old, before)
		failover.Kept, failover.Lost = losses(all, kept)
		return err
	})
	f.failovers = append(f.failovers, failover)
	sleep.For(ctx, 2*shardLease)
	for _, p := range killed {
		err = errors.Join(err, p.Start())
	}
	return err
}

// awaitSuccessor waits until another worker has claimed one of the owner's shards, but not for so long that the owner's permit runs out.
// A minimum count shows that this succeeds often enough.
func (f *shardFencing) awaitSuccessor(ctx context.Context, owner string) {
	claims := func() (n int) {
		_ = f.store.db.QueryRowContext(ctx, "SELECT count(*) FROM weir_shard_fence WHERE session = $1 AND claim = 0", f.cluster.Node(owner)).Scan(&n)
		return n
	}
	for had, end := claims(), time.Now().Add(shardLease/2); claims() >= had && time.Now().Before(end); {
		sleep.For(ctx, 20*time.Millisecond)
	}
	sleep.For(ctx, 250*time.Millisecond) // for the rest of the claim, and a first write
}

// losses returns the highest id that was kept, and the writes that were not.
func losses(all, kept []evidence.Entry) (highest int64, lost []evidence.Entry) {
	ids := map[int64]bool{}
	for _, e := range kept {
		ids[e.ID], highest = true, e.ID
	}
	return highest, slices.DeleteFunc(all, func(e evidence.Entry) bool { return ids[e.ID] })
}
