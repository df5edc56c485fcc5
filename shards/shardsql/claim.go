package shardsql

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/weir-project/weir/fence/clock"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/shards/internal/sqlfence"
	"github.com/weir-project/weir/shards/internal/worker"
)

const (
	// preemptAfter is how long a claim lets an earlier owner's transaction run. That owner has already lost the shard, so this only
	// needs to cover a commit that is under way.
	preemptAfter = 100 * time.Millisecond
	// A claim keeps its connection for up to keepConnection while it expects the row to become free, and looks every recheckEvery.
	// In a saturated pool, queueing for a connection again would take longer.
	keepConnection = 300 * time.Millisecond
	recheckEvery   = 10 * time.Millisecond
	// reportAfter is how long a claim may be blocked before the group's health says so.
	reportAfter = time.Second
	// claimTimeout fails a claim that stays blocked. The shard then moves to another worker, whose account may have more privileges.
	claimTimeout = 30 * time.Second
)

var errClaimBlocked = errors.New("SHARD_CLAIM_BLOCKED")

// claim is one owner's claim at one database. It outlives a call, so a handler with short timeouts still preempts and reports a blocker.
type claim struct {
	shard *worker.Shard
	began time.Duration
	lock  *semaphore.Weighted            // held by the call that advances the claim
	owner atomic.Pointer[sqlfence.Owner] // nil until the claim is complete

	outage, rollbacks failedCalls
	runners           runners
}

func claimOf(db *sql.DB, shard *worker.Shard) *claim {
	c, _ := loadOrCreate(shard.Claims(), db, func() *claim {
		return &claim{
			shard: shard, began: shard.Worker().Node.Elapsed(), lock: semaphore.NewWeighted(1),
			outage: failedCalls{shard: shard}, rollbacks: failedCalls{shard: shard},
			runners: runners{jobs: make(chan func()), ended: shard.Owned().Done()},
		}
	})
	return c
}

func (c *claim) age() time.Duration { return c.shard.Worker().Node.Elapsed() - c.began }

// complete claims the shard on first use. It leaves its connection in the link, so that the first transaction need not queue again.
func (c *claim) complete(ctx context.Context, l *link) error {
	if err := c.lock.Acquire(ctx, 1); err != nil {
		return err
	}
	defer c.lock.Release(1)
	if c.owner.Load() != nil {
		return nil
	}
	if err := l.detect(ctx, l.db); err != nil {
		return err
	}
	work := c.shard.Work()
	owner := &sqlfence.Owner{
		Keys: sqlfence.Keys{Shard: work.Shard, Modulus: uint64(work.ShardCount)}, Token: uint64(c.shard.Epoch()), Dialect: l.dialect(),
		Cluster: c.shard.Incarnation().Cluster, Group: work.Group, Worker: string(c.shard.Worker().Name),
		ForbidDDL: c.shard.Worker().ForbidDDL, Notes: c.shard.Notes(),
	}
	type slotsKey struct{}
	owner.Slots, _ = loadOrCreate(c.shard.Claims(), slotsKey{}, func() *sqlfence.Slots { return &sqlfence.Slots{} })
	if err := c.persist(ctx, l, owner); err != nil {
		return fmt.Errorf("claim shard %q: %w", work.Shard, err)
	}
	c.shard.NoteClaim()
	c.owner.Store(owner)
	c.shard.ClearStall(c)
	return nil
}

// persist repeats the claim until nothing blocks it. It holds no connection while it waits.
func (c *claim) persist(ctx context.Context, l *link, owner *sqlfence.Owner) error {
	pause := backoff{timers: c.shard.Worker().Timers, limit: 500 * time.Millisecond}
	for deadline := c.age() + claimTimeout; ; {
		blocker, err := c.try(ctx, l, owner)
		if blocker == "" && err == nil {
			return nil
		}
		l.releaseAfter(err)
		switch {
		case l.dialect().Classify(err) == sqlfence.Conflict:
			blocker = fmt.Sprintf("another process holds a lock on %s (%v); resume or stop that process", sqlfence.Table, err)
		case err != nil:
			return err
		}
		if c.age() >= reportAfter {
			c.shard.SetStall(c, errClaimBlocked.Error(), blocker, c.began)
		}
		if c.age() >= deadline {
			return fmt.Errorf("%w: %s", errClaimBlocked, blocker)
		}
		if pause.wait(ctx) != nil {
			return fmt.Errorf("%w: %s: %w", errClaimBlocked, blocker, ctx.Err())
		}
	}
}

// try works on the claim with one connection, and describes what still blocks it.
func (c *claim) try(ctx context.Context, l *link, owner *sqlfence.Owner) (blocker string, err error) {
	if l.db.Stats().MaxOpenConnections == 0 {
		if err := l.claims.Acquire(ctx, 1); err != nil {
			return "", err
		}
		defer l.claims.Release(1)
	}
	if err := l.connect(ctx); err != nil {
		return "", err
	}
	err = owner.WithClaimer(ctx, l.conn, func(claimer sqlfence.Claimer) error {
		for until := c.age() + keepConnection; ; {
			found, err := c.step(ctx, claimer)
			blocker = found.Description
			if err == nil && blocker == "" {
				return c.prepareHolds(ctx, l, claimer)
			}
			if err != nil || !found.Ending || c.age() >= until {
				return err
			}
			_ = clock.Sleep(ctx, c.shard.Worker().Timers, recheckEvery) // the next step notices a cancellation
		}
	})
	return blocker, err
}

func (c *claim) prepareHolds(ctx context.Context, l *link, claimer sqlfence.Claimer) error {
	obstacle, err := claimer.PrepareHolds(ctx)
	if obstacle != "" && !l.warned.Swap(true) {
		c.shard.Log().Warn("the fence's functions are missing or outdated, so each transaction locks a row and writes WAL; "+
			"apply the output of: weir sql ddl postgresql", "table", sqlfence.Table, "cause", obstacle)
	}
	return err
}

// step returns the zero Blocker once the claim is complete.
func (c *claim) step(ctx context.Context, claimer sqlfence.Claimer) (blocker sqlfence.Blocker, err error) {
	if err := c.shard.Check(); err != nil {
		return blocker, err
	}
	locked, err := claimer.Claim(ctx)
	if err != nil || len(locked) == 0 {
		return blocker, err
	}
	if c.age() < preemptAfter {
		return sqlfence.Blocker{Description: "the earlier owner " + locked[0].Worker + " has an open transaction", Ending: true}, nil
	}
	for _, row := range locked {
		blocker, err = claimer.Preempt(ctx, row)
		if err != nil || !blocker.Ending {
			break
		}
	}
	return blocker, err
}

// loseIfRejected ends the ownership if err shows that the database will not accept its token. A handler that only logs its errors
// would otherwise keep a shard for which it can do nothing.
func loseIfRejected(shard *worker.Shard, err error) error {
	rejected, ok := errors.AsType[*sqlfence.RejectedError](err)
	switch {
	case errors.Is(err, sqlfence.ErrTableReplaced):
		return park(shard, sqlfence.ErrTableReplaced, err)
	case errors.Is(err, sqlfence.ErrCursorLost):
		return park(shard, sqlfence.ErrCursorLost, err)
	case errors.Is(err, sqlfence.ErrClaimLost):
		return shard.Lose("SHARD_CLAIM_LOST", "the database no longer has this owner's claim, as after a failover; "+
			"the shard starts again with a new token")
	case errors.Is(err, sqlfence.ErrObjectMissing):
		return shard.Lose("SHARD_CLAIM_LOST", fmt.Sprintf("%v; the shard starts again with a new token", err))
	case !ok:
		return err
	case rejected.By.Cluster != shard.Incarnation().Cluster:
		return shard.Lose("SHARD_CLAIMED_BY_OTHER", fmt.Sprintf("a worker of cluster %q has claimed the shard in this database; "+
			"if that cluster is gone for good, run: DELETE FROM %s WHERE changefeed = '%s'", rejected.By.Cluster, sqlfence.Table, shard.Work().Group))
	case rejected.By.Token == uint64(shard.Epoch()):
		return shard.Lose("FENCED", fmt.Sprintf("the database rejected token %v: a later owner of its keys has revoked it", shard.Epoch()))
	default:
		found := fsm.Epoch(rejected.By.Token)
		shard.Worker().Node.ObserveGeneration(found.Generation())
		detail := fmt.Sprintf("the database rejected token %v: token %v#0 of %q is newer", shard.Epoch(), found, rejected.By.Worker)
		return shard.LoseBy(&worker.LostError{Reason: "FENCED", Detail: detail, NewerToken: found})
	}
}

// park ends the ownership until a person resumes the shard, whatever the handler does with the error. Only a person knows when a restore
// has ended. reason is the sentinel in err.
func park(shard *worker.Shard, reason, err error) error {
	_, detail, _ := strings.Cut(err.Error(), reason.Error()+": ")
	return shard.LoseBy(&worker.LostError{Reason: reason.Error(), Detail: detail, Parks: true})
}
