package shardsql

import (
	"context"
	"database/sql"
	"fmt"
	"time"

	"github.com/weir-project/weir/fence/clock"
	"github.com/weir-project/weir/shards/internal/sqlfence"
	"github.com/weir-project/weir/shards/internal/worker"
)

const (
	// ownProbeAfter is how long a shard that is held back may rely on the probes of others. Only its own can explain the wait.
	ownProbeAfter = time.Second
	// blockedAfter is how long a writer may hold a cursor back before the group's health names it.
	blockedAfter = 5 * time.Second
)

// onConnection runs statements outside a transaction, after the shard's claim.
type onConnection func(context.Context, func(context.Context, *sqlfence.Owner, *sql.Conn) error) error

// lookout finds the horizon for the transactions of one consumer; see [sqlfence.Horizons]. It probes only after a batch has met an event
// above the horizon, so neither an idle shard nor one with a backlog reads pg_locks.
type lookout struct {
	shard   *worker.Shard
	cursor  string
	events  sqlfence.Events
	db      *sql.DB
	connect onConnection

	inspected bool
	horizons  *sqlfence.Horizons // nil if the database needs none
	// held is the id at which the latest batch was held back, or 0. The cursor has not advanced since heldSince.
	held      int64
	heldSince time.Duration
	// missing means that the latest probe has found no id as high as held.
	missing bool
}

// horizon must be called before the transaction begins, whose snapshot could otherwise be older than the probe.
func (l *lookout) horizon(ctx context.Context) (sqlfence.Horizon, error) {
	first := !l.inspected
	if first {
		if err := l.inspect(ctx); err != nil {
			return sqlfence.Horizon{}, err
		}
	}
	if l.horizons == nil {
		return sqlfence.NoHorizon(), nil
	}
	if first {
		l.horizons.Join(clock.Wall())
	}
	l.missing = false
	if first || l.needsProbe() {
		if err := l.probe(ctx); err != nil {
			return sqlfence.Horizon{}, err
		}
	}
	return l.horizons.Current(), nil
}

func (l *lookout) now() time.Duration { return l.shard.Worker().Node.Elapsed() }

func (l *lookout) needsProbe() bool {
	if l.held <= l.horizons.Current().ID {
		return false
	}
	return l.horizons.TakeTurn(clock.Wall()) || l.now()-l.heldSince >= ownProbeAfter
}

func (l *lookout) inspect(ctx context.Context) error {
	var obstacle string
	err := l.connect(ctx, func(ctx context.Context, owner *sqlfence.Owner, conn *sql.Conn) (err error) {
		obstacle, err = owner.Inspect(ctx, conn, l.events)
		return err
	})
	if err != nil {
		return fmt.Errorf("inspect the table %q: %w", l.events.Table, err)
	}
	if d := databaseOf(l.db); d.dialect() == sqlfence.PostgreSQL {
		l.horizons, _ = loadOrCreate(&d.horizons, l.events, func() *sqlfence.Horizons { return &sqlfence.Horizons{} })
	}
	l.inspected = true
	return l.events.Refusal(obstacle)
}

func (l *lookout) probe(ctx context.Context) error {
	var maximum int64
	var obstacle, writer string
	blocked := l.held != 0 && l.now()-l.heldSince >= blockedAfter
	err := l.connect(ctx, func(ctx context.Context, owner *sqlfence.Owner, conn *sql.Conn) (err error) {
		maximum, obstacle, err = owner.Probe(ctx, conn, l.events, l.horizons)
		if err == nil && blocked {
			writer, err = owner.DescribeWriter(ctx, conn, l.horizons)
		}
		return err
	})
	if err != nil {
		return fmt.Errorf("find the writers of the table %q: %w", l.events.Table, err)
	}
	l.missing = maximum < l.held
	if writer != "" && l.held > l.horizons.Current().ID {
		detail := fmt.Sprintf("cursor %q waits for %s, which may still commit a lower id in %q; end that transaction", l.cursor, writer, l.events.Table)
		l.shard.SetStall(l, "SHARD_CURSOR_BLOCKED", detail, l.heldSince)
	}
	return l.events.Refusal(obstacle)
}

// noteBatch follows a commit. It reports whether a wait has just begun, whose pauses then start again from the shortest.
func (l *lookout) noteBatch(c *Cursor) (began bool, err error) {
	if l.missing && c.held == l.held { // the batches before and after the probe have both read the event, so it was not deleted
		return false, fmt.Errorf("%w: Take was given the id %d, but the column %q of %q has none as high; name the table that the function reads, "+
			"and the column that leads its positions", errCursorMisused, c.held, l.events.Column, l.events.Table)
	}
	continues := l.held != 0 && c.held != 0 && !c.advanced()
	if !continues {
		l.endWait()
		l.heldSince = l.now()
	}
	l.held = c.held
	return c.held != 0 && !continues, nil
}

func (l *lookout) endWait() {
	if l.held != 0 {
		l.shard.ClearStall(l)
	}
}

func (l *lookout) forget() {
	if l.horizons != nil {
		l.horizons.Forget()
	}
}
