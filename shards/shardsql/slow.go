package shardsql

import (
	"cmp"
	"context"
	"sync/atomic"
	"time"

	lru "github.com/hashicorp/golang-lru/v2"

	"github.com/weir-project/weir/shards"
	"github.com/weir-project/weir/shards/internal/worker"
)

// A few shards whose transactions take seconds, or hang until a timeout, would keep all connections busy, and every other shard would wait
// behind them. Work whose last transaction was slow therefore queues for half of the pool first, as jobs do for another half. A job counts
// as slow only if it also takes half of its period. It would then be in its share most of the time, and the other jobs would fall behind.
//
// One slow transaction may have been chance, and those that have the turns may hang. Work therefore insists on a turn only for as long after
// that transaction as it took. This patience more than doubles with each further slow one, so work that stays slow soon outlasts any queue.
//
// Nothing tells beforehand that a transaction will be the first slow one, so enough of those at once can still fill the pool.
// weir/_sql/slow.py has the same rules.

const (
	// slowAfter is for how long a slow transaction keeps its connection, from the call of its function.
	slowAfter = time.Second
	// quickRuns is the number of quick transactions in a row that end the queueing. One may only be an empty poll between two batches.
	quickRuns = 2
	// slowRemembered bounds the memory for shards that have left the worker.
	slowRemembered = 1 << 16
	// longestPatience keeps the doubling from overflowing.
	longestPatience = 24 * time.Hour
)

// slowWork remembers which work is slow. That outlasts an ownership, because a handler that hangs is started again.
type slowWork struct {
	share share
	// records is nil until there is a slow transaction.
	records atomic.Pointer[lru.Cache[workID, slowRecord]]
}

type slowRecord struct {
	// owed is the number of quick transactions that are still needed.
	owed int
	// until is the node's elapsed time at which the patience ends.
	patience, until time.Duration
}

// workID tells the loops of a shard apart, so that a quick one neither hides a slow one nor waits because of it.
type workID struct{ group, shard, kind, name string }

func workOf(shard *worker.Shard, l label) workID {
	return workID{shard.Work().Group, shard.Work().Shard, l.kind, l.name}
}

// recordOf returns the zero value unless the work has been slow.
func (w *slowWork) recordOf(id workID) (record slowRecord) {
	if records := w.records.Load(); records != nil {
		record, _ = records.Peek(id)
	}
	return record
}

func (w *slowWork) noteSlow(id workID, took, now time.Duration) {
	if w.records.Load() == nil {
		records, _ := lru.New[workID, slowRecord](slowRemembered) // fails only for a size below 1
		w.records.CompareAndSwap(nil, records)
	}
	patience := min(2*w.recordOf(id).patience+took, longestPatience)
	w.records.Load().Add(id, slowRecord{owed: quickRuns, patience: patience, until: now + patience})
}

func (w *slowWork) noteQuick(id workID) {
	if record := w.recordOf(id); record.owed > 1 {
		record.owed--
		w.records.Load().Add(id, record)
	} else if record.owed == 1 {
		w.records.Load().Remove(id)
	}
}

// takingTurns calls transact, after a wait for its turn if the work has been slow. Jobs have taken theirs, and a request has a client who waits.
func (p *Pool[T]) takingTurns(ctx context.Context, c *call, l label, options []Option, transact func() error) error {
	if beginsSchedule := l.kind == "every" && l.period == 0; beginsSchedule || worker.ActionOf(ctx) != nil || inRequest(ctx) {
		return transact()
	}
	slow, id := &c.link.slow, workOf(c.shard, l)
	if record := slow.recordOf(id); record.owed > 0 && l.kind != "every" && p.db.Stats().MaxOpenConnections > 0 {
		t, inLoop := &turn{share: &slow.share, until: record.until}, l.kind != "do"
		if !inLoop { // it is awake while it has the turn, or a call that waits beside it would hide that it hangs
			defer c.shard.BeginLoop()()
		}
		if err := p.awaitTurn(ctx, c, t, inLoop, options); err != nil {
			return err
		}
		defer t.release()
	}
	err := transact()
	switch took := time.Duration(c.held.Load()); {
	case took == 0:
	case took < max(slowAfter, l.period/2):
		slow.noteQuick(id)
	case c.shard.Check() == nil: // a pause that has cost the lease says nothing about the work
		slow.noteSlow(id, took, c.shard.Worker().Node.Elapsed())
	}
	return err
}

// awaitTurn counts as sleep, and is reported as a wait for a connection is. A loop arrives at barriers meanwhile. A handler
// that calls Do can arrive only after that call, which therefore takes no turn while a barrier stops the other shards. The shard's stop ends the
// wait without a turn, because a last transaction has only the stop grace.
func (p *Pool[T]) awaitTurn(ctx context.Context, c *call, t *turn, inLoop bool, options []Option) error {
	waiting, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(c.shard.Stopping(), cancel)()
	since := c.shard.Worker().Node.Elapsed()
	defer c.shard.ClearStall(t)
	defer reportUnlessStopped(stallAfter, func() {
		const detail = "its transactions have been slow, so it waits with other such shards for half of the pool; move slow calls out of them"
		c.shard.SetStall(t, errDatabaseWait.Error(), detail, since)
	})()
	for waiting.Err() == nil {
		switch asked, barrier := c.shard.Asked(); {
		case asked && inLoop && !c.noArrival:
			if err := p.arrive(ctx, (*shards.Shard)(c.shard), options); err != nil {
				return err
			}
		case !inLoop && c.shard.HoldsUpOthers(), t.take(waiting, c.shard, halfOf(p.db, c.link.dialect()), barrier):
			return nil
		}
	}
	return cmp.Or(c.shard.Check(), ctx.Err())
}
