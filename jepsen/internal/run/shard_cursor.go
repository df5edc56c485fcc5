package run

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"strconv"
	"time"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/jepsen/internal/sleep"
)

// In shard-fencing and shard-resize, some owners also read a table with serial ids through a cursor. Its producers commit out of order on purpose, so a cursor
// that did not wait for them would skip events. Handled events are deleted, which the cursor must not take for a sign of skipped ones.

const (
	producers = 4
	// A producer keeps its transaction open for up to longestProducer, which is several of an owner's transactions.
	longestProducer = 500 * time.Millisecond
	cursorFile      = "cursor.json"
)

func (f *shardFencing) producerTasks() (tasks []task) {
	if !f.consumes {
		return nil
	}
	f.store.db.SetMaxIdleConns(2 * producers)
	for i := range uint64(producers) {
		r := rand.New(rand.NewPCG(f.Seed, 0xe0+i))
		tasks = append(tasks, every(10*time.Millisecond, func(ctx context.Context) {
			// The checker reads what was committed, and requires enough of each kind. No commit may outlast the load.
			_ = f.produce(context.WithoutCancel(ctx), r)
		}))
	}
	if f.control {
		return append(tasks, every(time.Second, f.resumeParked))
	}
	return append(tasks, every(time.Second, func(ctx context.Context) {
		_, _ = f.store.db.ExecContext(ctx, "SELECT delete_handled(0.1)") // the checker requires enough deletions
	}))
}

// resumeParked keeps the control run going when a cursor has noticed that it skips events.
func (f *shardFencing) resumeParked(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	_, _ = weirv1.NewGroupsClient(f.admin).ResumeGroup(ctx, &weirv1.ResumeGroupRequest{Name: shardGroup, Failed: true}) // it is repeated
}

// produce draws an id, lets a higher one of the same shard commit, and then commits or rolls back. Half of the producers insert their row
// only at the end, so that until then only the sequence shows them.
func (f *shardFencing) produce(ctx context.Context, r *rand.Rand) error {
	tx, err := f.store.db.BeginTx(ctx, nil)
	if err != nil {
		return err
	}
	defer func() { _ = tx.Rollback() }()
	shard, rollsBack := r.IntN(f.keys), r.IntN(4) == 0
	first, last := fmt.Sprintf("INSERT INTO events (shard, late) VALUES (%d, true)", shard), "SELECT"
	if r.IntN(2) == 0 {
		first, last = "SELECT nextval('events_id_seq')", fmt.Sprintf("INSERT INTO events VALUES (lastval(), %d, true)", shard)
	}
	if _, err := tx.ExecContext(ctx, first); err != nil {
		return err
	}
	if _, err := f.store.db.ExecContext(ctx, "INSERT INTO events (shard, late) VALUES ($1, false)", shard); err != nil {
		return err
	}
	sleep.For(ctx, time.Duration(r.Int64N(int64(longestProducer))))
	if _, err := tx.ExecContext(ctx, last); err != nil || rollsBack {
		return err
	}
	return tx.Commit()
}

// catchUp makes every new owner in Go and Python consume, and moves the shards with unhandled events to those. An event that was skipped stays
// unhandled, so this gives up after a while, and leaves the verdict to the checker.
func (f *shardFencing) catchUp(ctx context.Context) error {
	if !f.consumes || f.control {
		return nil
	}
	if err := os.WriteFile(f.path("catch-up"), nil, 0o600); err != nil {
		return err
	}
	var consumers []string
	for _, p := range f.cluster.Agents {
		if f.kindOf[p.Name] != wrappedWorker {
			consumers = append(consumers, f.cluster.Node(p.Name))
		}
	}
	for turn := 0; turn < 30 && ctx.Err() == nil; turn++ {
		shards, _ := f.shards(ctx) // the next turn repeats a read or a move that has failed
		done := len(shards) > 0
		for _, s := range shards {
			number, _ := strconv.Atoi(s.GetName())
			var behind bool
			const query = "SELECT EXISTS (SELECT id FROM events WHERE shard % $2 = $1 EXCEPT SELECT id FROM handled)"
			if err := f.store.db.QueryRowContext(ctx, query, number, s.GetCount()).Scan(&behind); err != nil {
				return err
			}
			if behind {
				done = false
				_, _ = f.admin.AdmitOperator(ctx, &weirv1.OperatorSpec{
					Kind: weirv1.OperatorKind_OPERATOR_KIND_MOVE, Dispatcher: s.GetDispatcher(), FromAny: true, To: consumers[(number+turn)%len(consumers)],
				})
			}
		}
		if done {
			break
		}
		sleep.For(ctx, shardLease)
	}
	return nil
}

// events returns the evidence of the cursors in JSON. Each id that the sequence has issued and the table lacks was rolled back.
func (f *shardFencing) events(ctx context.Context) (text []byte, err error) {
	err = f.store.db.QueryRowContext(ctx, `SELECT json_build_object(
		'committed', (SELECT json_agg(all_events ORDER BY id) FROM all_events),
		'rolled_back', (SELECT max(id) - count(*) FROM all_events),
		'deleted', (SELECT count(*) FROM deleted_events),
		'handled', (SELECT json_agg(handled) FROM handled),
		'waits', (SELECT json_object_agg(worker, n) FROM (SELECT worker, count(*) n FROM waits GROUP BY worker) w))`).Scan(&text)
	return text, err
}

func (f *shardFencing) saveEvents(ctx context.Context) error {
	text, err := f.events(ctx)
	return errors.Join(err, os.WriteFile(f.path(cursorFile), text, 0o600))
}
