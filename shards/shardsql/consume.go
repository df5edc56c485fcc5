package shardsql

import (
	"cmp"
	"context"
	"database/sql"
	"fmt"
	"regexp"

	"github.com/weir-project/weir/shards"
	"github.com/weir-project/weir/shards/internal/sqlfence"
	"github.com/weir-project/weir/shards/internal/worker"
)

var cursorName = regexp.MustCompile(`^[A-Za-z0-9_.-]{1,64}$`)

// Events names the table that a cursor reads, and the column by which its events are ordered. Spell all names as the database stores
// them, without quotes.
type Events struct {
	// Table may have a schema, as in "billing.events".
	Table string
	// Column has an integer, which is the leading part of each [Position].
	Column string
	// Counter names the table from which producers take the ids, if the column has no sequence. It has the last id in a column of the same
	// name, and each producer must update that in the transaction that inserts the event.
	Counter string
}

// Consume is [Poll] with a cursor, which commits together with fn's work. fn reads a batch of the shard's events after [Cursor.After],
// and handles those for which [Cursor.Take] returns true. Each event is then handled in exactly one committed transaction, whatever
// splits, merges and restores occur. The taken events count as the shard's load.
//
// name identifies the cursor within the group. If the database loses a cursor that the shard has used, Consume fails with
// SHARD_CURSOR_LOST instead of starting over.
//
// An id can commit after a higher one, so the cursor accepts only ids for which it can tell when that is over: those of a sequence on
// PostgreSQL, of SQLite's AUTOINCREMENT, or of [Events.Counter]. For any others, Consume fails with SHARD_CURSOR_UNSAFE. The shard is parked
// if the ids start again, or an event appears behind the cursor; see docs/shards/cursors.md.
func Consume(
	ctx context.Context, db *sql.DB, s *shards.Shard, name string, events Events, fn func(context.Context, *sql.Tx, *Cursor) error,
	options ...Option,
) error {
	return standardPool(db).Consume(ctx, s, name, events, fn, options...)
}

// Consume is the function [Consume] for the pool's transactions.
func (p *Pool[T]) Consume(
	ctx context.Context, s *shards.Shard, name string, events Events, fn func(context.Context, T, *Cursor) error, options ...Option,
) error {
	suggestLoopName(ctx, name)
	if !cursorName.MatchString(name) {
		return fmt.Errorf("%w: %q cannot name a cursor; use 1 to 64 letters, digits, dots, hyphens or underscores", errCursorMisused, name)
	}
	if events.Table == "" || events.Column == "" {
		return fmt.Errorf(`%w: name the table of events and its column of ids, as in shardsql.Events{Table: "events", Column: "id"}`, errCursorMisused)
	}
	type cursorKey string
	shard := (*worker.Shard)(s)
	if first, _ := loadOrCreate(shard.Claims(), cursorKey(name), func() Events { return events }); first != events {
		return fmt.Errorf("%w: the cursor %q already follows the column %q of %q; give each table its own name", errCursorMisused, name, first.Column, first.Table)
	}
	c := &consumer[T]{pool: p, shard: s, options: options, name: name, suffix: "." + name, fn: fn}
	c.lookout = newLookout(p.db, shard, name, sqlfence.Events(events), c.onConnection)
	defer c.lookout.endWait()
	return p.repeat(ctx, s, options, c.step, idleBackoff(shard, options))
}

// consumer is the state of one call of Consume.
type consumer[T any] struct {
	storedCursor[T]

	fn      func(context.Context, T, *Cursor) error
	lookout *lookout
}

func (c *consumer[T]) step(ctx context.Context) (busy bool, err error) {
	if err := c.open(ctx); err != nil {
		return false, err
	}
	c.noteUse()
	horizon, err := c.lookout.horizon(ctx, c.rows)
	if err != nil {
		return false, err
	}
	var cursor *Cursor
	var taken int
	committed, err := c.transact(ctx, label{kind: "consume", name: c.name, items: &taken}, func(ctx context.Context, tx T, own sqlfence.Tx) error {
		start := c.rows.Start()
		cursor = &Cursor{
			keys: c.shard.Keys(), inherited: c.rows.Inherited, horizon: horizon, exhausted: c.lookout.exhausted, start: start, last: start, offered: start,
		}
		err := c.fn(ctx, tx, cursor)
		cursor.ended, taken = true, cursor.taken
		if err := cmp.Or(cursor.misuse, err); err != nil || !cursor.advanced() {
			return err
		}
		return c.rows.Advance(ctx, own, cursor.last, cursor.horizon)
	})
	if err != nil {
		return false, err
	}
	if !committed {
		c.lookout.checkAgain()
		return false, nil
	}
	if cursor.advanced() {
		c.rows.Committed(cursor.last)
		c.shard.AddLoad(taken)
	}
	beganToWait, err := c.lookout.noteBatch(cursor)
	return cursor.advanced() || beganToWait, err
}
