package shardsql

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/weir-project/weir/fence/clock"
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

// eviction takes rows of the fence from earlier owners, and ends the transactions that keep those rows locked.
type eviction struct {
	shard *worker.Shard
	began time.Duration
}

// advanceFunc changes the rows as far as it can without waiting, and returns those that are locked.
type advanceFunc func(sqlfence.Claimer) (locked []sqlfence.Row, err error)

func newEviction(shard *worker.Shard) eviction {
	return eviction{shard: shard, began: shard.Worker().Node.Elapsed()}
}

func (e *eviction) age() time.Duration { return e.shard.Worker().Node.Elapsed() - e.began }

// persist repeats the claim until nothing blocks it. It holds no connection while it waits.
func (e *eviction) persist(ctx context.Context, l *link, owner *sqlfence.Owner, advance advanceFunc) error {
	pause := backoff{shard: e.shard, limit: 500 * time.Millisecond}
	for deadline := e.age() + claimTimeout; ; {
		blocker, err := e.try(ctx, l, owner, advance)
		if blocker == "" && err == nil {
			e.shard.ClearStall(e)
			return nil
		}
		l.releaseAfter(err)
		switch {
		case l.dialect().Classify(err) == sqlfence.Conflict:
			blocker = fmt.Sprintf("another process holds a lock on %s (%v); resume or stop that process", sqlfence.Table, err)
		case err != nil:
			return err
		}
		if e.age() >= reportAfter {
			e.shard.SetStall(e, errClaimBlocked.Error(), blocker, e.began)
		}
		if e.age() >= deadline {
			return fmt.Errorf("%w: %s", errClaimBlocked, blocker)
		}
		if pause.wait(ctx) != nil {
			return fmt.Errorf("%w: %s: %w", errClaimBlocked, blocker, ctx.Err())
		}
	}
}

// try works on the claim with one connection, and describes what still blocks it.
func (e *eviction) try(ctx context.Context, l *link, owner *sqlfence.Owner, advance advanceFunc) (blocker string, err error) {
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
		for until := e.age() + keepConnection; ; {
			found, err := e.step(ctx, claimer, advance)
			blocker = found.Description
			if err != nil || !found.Ending || e.age() >= until {
				return err
			}
			_ = clock.Sleep(ctx, e.shard.Worker().Timers, recheckEvery) // the next step notices a cancellation
		}
	})
	return blocker, err
}

// step returns the zero Blocker once the claim is complete.
func (e *eviction) step(ctx context.Context, claimer sqlfence.Claimer, advance advanceFunc) (blocker sqlfence.Blocker, err error) {
	if err := e.shard.Check(); err != nil {
		return blocker, err
	}
	locked, err := advance(claimer)
	if err != nil || len(locked) == 0 {
		return blocker, err
	}
	if e.age() < preemptAfter {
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
