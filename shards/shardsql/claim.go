package shardsql

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"

	"golang.org/x/sync/semaphore"

	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/shards/internal/sqlfence"
	"github.com/weir-project/weir/shards/internal/worker"
)

// claim is one owner's claim at one database. It outlives a call, so a handler with short timeouts still preempts and reports a blocker.
type claim struct {
	eviction

	lock  *semaphore.Weighted            // held by the call that advances the claim
	owner atomic.Pointer[sqlfence.Owner] // nil until the claim is complete
	// cleared is the latest attempt of a barrier's action for which the former owners of all shards have been revoked.
	cleared atomic.Pointer[worker.Action]

	outage, rollbacks failedCalls
	runners           runners
}

func claimOf(db *sql.DB, shard *worker.Shard) *claim {
	c, _ := loadOrCreate(shard.Claims(), db, func() *claim {
		return &claim{
			eviction: newEviction(shard), lock: semaphore.NewWeighted(1),
			outage: failedCalls{shard: shard}, rollbacks: failedCalls{shard: shard},
			runners: runners{jobs: make(chan func()), ended: shard.Owned().Done()},
		}
	})
	return c
}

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
		Shard: work.Shard, Modulus: uint64(work.ShardCount), Token: uint64(c.shard.Epoch()), Dialect: l.dialect(),
		Cluster: c.shard.Incarnation().Cluster, Group: work.Group, Worker: string(c.shard.Worker().Name),
		ForbidDDL: c.shard.Worker().ForbidDDL, Notes: c.shard,
	}
	type slotsKey struct{}
	owner.Slots, _ = loadOrCreate(c.shard.Claims(), slotsKey{}, func() *sqlfence.Slots { return &sqlfence.Slots{} })
	err := c.persist(ctx, l, owner, func(claimer sqlfence.Claimer) ([]sqlfence.Row, error) {
		if locked, err := claimer.Claim(ctx); err != nil || len(locked) > 0 {
			return locked, err
		}
		run, err := claimer.ServerRun(ctx)
		if err != nil {
			return nil, err
		}
		c.shard.NoteServerRun(run.ID)
		return nil, c.prepareHolds(ctx, l, claimer)
	})
	if err != nil {
		return fmt.Errorf("claim shard %q: %w", work.Shard, err)
	}
	c.shard.NoteClaim()
	c.owner.Store(owner)
	return nil
}

// clearFor shuts the former owners of all shards out of the database, once for each attempt of a barrier's action. It does nothing outside
// an action. The claim must be complete.
func (c *claim) clearFor(ctx context.Context, l *link) error {
	action := worker.ActionOf(ctx)
	if action == nil || action.Owners.Newest == 0 || c.cleared.Load() == action {
		return nil
	}
	e := newEviction(c.shard)
	defer c.shard.ClearStall(&e)
	err := e.persist(ctx, l, c.owner.Load(), func(claimer sqlfence.Claimer) ([]sqlfence.Row, error) {
		return claimer.RevokeFormerOwners(ctx, func(token uint64) bool { return action.Owners.HasEnded(fsm.Epoch(token)) })
	})
	if err != nil {
		return fmt.Errorf("revoke the former owners of the group's shards: %w", err)
	}
	c.cleared.Store(action)
	return nil
}

func (c *claim) prepareHolds(ctx context.Context, l *link, claimer sqlfence.Claimer) error {
	obstacle, err := claimer.PrepareHolds(ctx)
	if obstacle != "" && !l.warned.Swap(true) {
		c.shard.Log().Warn("the fence's functions are missing or outdated, so each transaction locks a row and writes WAL; "+
			"apply the output of: weir sql ddl postgresql", "table", sqlfence.Table, "cause", obstacle)
	}
	return err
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
	case errors.Is(err, sqlfence.ErrCursorAhead):
		return park(shard, sqlfence.ErrCursorAhead, err)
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
