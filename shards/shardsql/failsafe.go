package shardsql

import (
	"context"
	"database/sql"
	"fmt"
	"sync"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/weir-project/weir/fence/clock"
	"github.com/weir-project/weir/shards"
	"github.com/weir-project/weir/shards/internal/sqlfence"
	"github.com/weir-project/weir/shards/internal/worker"
)

// Failsafe returns the setting with which a worker's transactions continue for up to limit without the cluster:
//
//	config.Failsafe = shardsql.Failsafe(db, time.Hour)
//
// db must lead to the database that the handlers write. Confirmations use one of its connections at a time, so give them a pool of their own
// if the handlers can occupy all connections for seconds.
func Failsafe(db *sql.DB, limit time.Duration) shards.Failsafe {
	c := &confirmer{db: db, open: map[layoutID]*confirmation{}, asked: map[*sqlfence.Owner]time.Time{}, turn: semaphore.NewWeighted(1)}
	return shards.Failsafe{
		Limit:   limit,
		Claim:   func(ctx context.Context, s *shards.Shard) error { return standardPool(db).Claim(ctx, s) },
		Confirm: c.confirm,
	}
}

const (
	// gatherFor lets the shards of a worker, which ask at the same instant, join one query.
	gatherFor = 5 * time.Millisecond
	// includeFor keeps a shard in the queries after it has asked. Their text then does not depend on which shards were late, which matters
	// because drivers such as pgx prepare and keep each different text.
	includeFor = 2 * time.Second
)

// confirmer confirms the claims of many shards with one query.
type confirmer struct {
	db   *sql.DB
	turn *semaphore.Weighted

	mu    sync.Mutex
	open  map[layoutID]*confirmation // the queries that have not begun. One that has could be older than a shard's question.
	asked map[*sqlfence.Owner]time.Time
}

type layoutID struct {
	group   string
	modulus uint64
}

type confirmation struct {
	asking  []*sqlfence.Owner
	done    chan struct{} // closed when results or err is set
	results map[*sqlfence.Owner]error
	err     error
}

func (c *confirmer) confirm(ctx context.Context, s *shards.Shard) error {
	shard := (*worker.Shard)(s)
	owner := claimOf(c.db, shard).owner.Load()
	if owner == nil {
		return fmt.Errorf("%w: the shard is not claimed; use Claim and Confirm from the same call of shardsql.Failsafe", sqlfence.ErrUnavailable)
	}
	id := layoutID{owner.Group, owner.Modulus}
	c.mu.Lock()
	query := c.open[id]
	if query == nil {
		query = &confirmation{done: make(chan struct{})}
		c.open[id] = query
		go c.run(context.WithoutCancel(ctx), shard.Worker(), id, query) // the end of this shard must not fail the others
	}
	query.asking = append(query.asking, owner)
	c.mu.Unlock()
	select {
	case <-ctx.Done():
		return fmt.Errorf("wait for a connection and for the database's response: %w", ctx.Err())
	case <-query.done:
	}
	if query.err != nil {
		return query.err
	}
	return loseIfRejected(shard, query.results[owner])
}

func (c *confirmer) run(ctx context.Context, w *worker.Worker, id layoutID, query *confirmation) {
	defer close(query.done)
	ctx, cancel := context.WithTimeout(ctx, w.Lease/2)
	defer cancel()
	l := link{database: databaseOf(c.db), db: c.db}
	defer func() { l.releaseAfter(query.err) }()
	_ = clock.Sleep(ctx, w.Timers, gatherFor)
	query.err = c.turn.Acquire(ctx, 1)
	if query.err == nil {
		context.AfterFunc(ctx, func() { c.turn.Release(1) }) // also if the driver blocks beyond the deadline
		query.err = l.connect(ctx)
	}
	owners := c.begin(id, query)
	if query.err == nil {
		query.results, query.err = sqlfence.Confirm(ctx, l.conn, owners)
	}
}

// begin closes a query to further shards, and returns the owners that it confirms.
func (c *confirmer) begin(id layoutID, query *confirmation) (owners []*sqlfence.Owner) {
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.open, id)
	now := clock.Wall()
	for _, owner := range query.asking {
		c.asked[owner] = now
	}
	for owner, at := range c.asked {
		if now.Sub(at) > includeFor {
			delete(c.asked, owner)
		} else if id == (layoutID{owner.Group, owner.Modulus}) {
			owners = append(owners, owner)
		}
	}
	return owners
}
