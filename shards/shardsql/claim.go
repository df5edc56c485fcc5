package shardsql

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"time"

	"github.com/weir-project/weir/fence/sqltoken"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/shards/internal/worker"
)

const (
	fenceTable = "weir_shard_fence"
	// preemptAfter is how long a claim waits for an earlier owner's transaction. That owner has already lost the shard, so the wait
	// does not depend on its lease.
	preemptAfter = 500 * time.Millisecond
	// claimTimeout turns a claim that stays blocked into a failure of the shard, which would otherwise look healthy.
	claimTimeout = 30 * time.Second
)

// claim is one owner's claim at one database.
type claim struct {
	lock  semaphore
	guard *sqltoken.Guard // nil until the claim has succeeded
}

// guardOf returns the shard's guard, and claims the shard on first use.
func (d *database) guardOf(ctx context.Context, db *sql.DB, shard *worker.Shard) (*sqltoken.Guard, error) {
	stored, _ := shard.Claims().LoadOrStore(db, &claim{lock: make(semaphore, 1)})
	c, _ := stored.(*claim)
	if err := c.lock.acquire(ctx); err != nil {
		return nil, err
	}
	defer c.lock.release()
	var err error
	if c.guard == nil {
		c.guard, err = d.claim(ctx, db, shard)
	}
	return c.guard, err
}

func (d *database) claim(ctx context.Context, db *sql.DB, shard *worker.Shard) (*sqltoken.Guard, error) {
	if err := d.slots.acquire(ctx); err != nil {
		return nil, err
	}
	defer d.slots.release()
	ctx, cancel := context.WithTimeout(ctx, claimTimeout)
	defer cancel()
	work := shard.Work()
	config := d.kind.guardConfig()
	config.DB, config.Lease = db, 4*preemptAfter
	// A group's name has no slash, so the key is unique. It has no id, so a group that is created again fences its predecessor.
	config.Table = work.Group + "/" + work.Shard
	config.Owner = sqltoken.Owner{Cluster: shard.Incarnation().Cluster, Changefeed: work.Group, Session: string(shard.Worker().Name)}
	guard, err := sqltoken.New(config)
	if err != nil {
		return nil, err
	}
	if _, err := guard.Claim(ctx, sqltoken.Token{Epoch: uint64(shard.Epoch())}, sqltoken.Position{}, shard.Check); err != nil {
		return nil, err
	}
	return guard, nil
}

// loseIfRejected ends the ownership if err shows that the database will not accept its token. A handler that only logs its errors
// would otherwise keep a shard for which it can do nothing.
func loseIfRejected(shard *worker.Shard, err error) error {
	if stale, ok := errors.AsType[*sqltoken.StaleError](err); ok {
		found := fsm.Epoch(stale.Found.Epoch)
		shard.Worker().Node.ObserveGeneration(found.Generation())
		// The leader parses this text, to detect that its own state was rolled back.
		return shard.Lose("FENCED", fmt.Sprintf("the database rejected token %v: token %v#0 of %q is newer", shard.Epoch(), found, stale.Holder))
	}
	if other, ok := errors.AsType[*sqltoken.OtherOwnerError](err); ok {
		return shard.Lose("SHARD_CLAIMED_BY_OTHER", fmt.Sprintf("a worker of cluster %q has claimed the shard in this database; "+
			"if that cluster is gone for good, run: DELETE FROM %s WHERE changefeed = '%s'", other.Owner.Cluster, fenceTable, shard.Work().Group))
	}
	if _, ok := errors.AsType[*sqltoken.LostError](err); ok {
		return shard.Lose("SHARD_CLAIM_LOST", "the database no longer has this owner's claim, as after a restore or a failover; "+
			"the shard starts again with a new token")
	}
	return err
}
