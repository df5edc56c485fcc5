package shardsql

import (
	"context"
	"database/sql"
	"fmt"

	"github.com/weir-project/weir/shards"
	"github.com/weir-project/weir/shards/internal/sqlfence"
	"github.com/weir-project/weir/shards/internal/worker"
)

// Pool fences transactions of type T. Create one with [Pgx] or [Adapt], and share it among all shards.
type Pool[T any] struct {
	db *sql.DB
	// beginsOnConn is set if begin needs a connection of db. Otherwise it gets nil, and takes one by itself.
	beginsOnConn bool
	begin        func(context.Context, *sql.Conn, sql.TxOptions) (T, error)
	adapt        func(T, *sql.Conn) sqlfence.Tx
}

// Do is the function [Do] for the pool's transactions.
func (p *Pool[T]) Do(ctx context.Context, s *shards.Shard, fn func(context.Context, T) error, options ...Option) error {
	return p.do(ctx, s, label{kind: "do"}, options, fn)
}

func (p *Pool[T]) do(ctx context.Context, s *shards.Shard, l label, options []Option, fn func(context.Context, T) error) error {
	c := newCall(p.db, s, options)
	return p.takingTurns(ctx, c, l, options, func() error {
		return c.between(ctx, func(ctx context.Context) error { return p.transact(ctx, c, l, fn) })
	})
}

// transact runs a transaction without regard to barriers.
func (p *Pool[T]) transact(ctx context.Context, c *call, l label, fn func(context.Context, T) error) error {
	if err := p.check(c.settings); err != nil {
		return err
	}
	begin := func(ctx context.Context, conn *sql.Conn) (transaction, error) {
		tx, err := p.begin(ctx, conn, sql.TxOptions{Isolation: c.isolation, ReadOnly: c.mode.ReadOnly && c.link.dialect() != sqlfence.SQLite})
		if err != nil {
			return transaction{}, err
		}
		return p.bind(tx, conn, fn), nil
	}
	return l.trace(ctx, c.shard, func(ctx context.Context) error {
		return c.run(ctx, func() error {
			return c.retry(func() error { return c.attempt(p.beginsOnConn, begin) })
		})
	})
}

// Poll is the function [Poll] for the pool's transactions.
func (p *Pool[T]) Poll(ctx context.Context, s *shards.Shard, fn func(context.Context, T) (int, error), options ...Option) error {
	return p.repeat(ctx, s, options, func(ctx context.Context) (bool, error) {
		var items int
		err := p.do(ctx, s, label{kind: "poll", items: &items}, options, func(ctx context.Context, tx T) (err error) {
			items, err = fn(ctx, tx)
			return err
		})
		if err != nil {
			return false, err
		}
		s.AddLoad(items)
		return items > 0, nil
	}, idleBackoff((*worker.Shard)(s), options))
}

// Claim shuts out the earlier owners of the shard's keys, as the first [Pool.Do] would. Only [Pool.Commit] needs it. After its first
// success for a shard, it sends no statement.
func (p *Pool[T]) Claim(ctx context.Context, s *shards.Shard, options ...Option) error {
	c := newCall(p.db, s, options)
	return c.run(ctx, func() error {
		return c.retry(func() error {
			defer c.link.release()
			return c.prepare()
		})
	})
}

// Commit is like [Pool.Do], for a transaction that the caller has begun and not yet used. It cannot retry. It always ends the
// transaction, perhaps only after it has returned, so the caller must not use that afterwards, not even to roll back.
//
// Call [Pool.Claim] before you begin: a claim must commit by itself, and open transactions may hold all connections. Begin with a
// context that a planned stop does not cancel, because database/sql rolls back as soon as that context ends.
func (p *Pool[T]) Commit(ctx context.Context, s *shards.Shard, tx T, fn func(context.Context, T) error, options ...Option) error {
	c, t, admitted := newCall(p.db, s, options), p.bind(tx, nil, fn), false
	err := c.between(ctx, func(ctx context.Context) error {
		admitted = true
		return label{kind: "do"}.trace(ctx, c.shard, func(ctx context.Context) error { return p.commit(ctx, c, t) })
	})
	if !admitted {
		_ = t.Rollback(context.WithoutCancel(ctx))
	}
	return err
}

func (p *Pool[T]) commit(ctx context.Context, c *call, t transaction) error {
	return c.run(ctx, func() error {
		err := p.check(c.settings)
		if c.claim.owner.Load() == nil {
			err = fmt.Errorf("%w: the shard is not claimed; call Claim before you begin the transaction", sqlfence.ErrUnavailable)
		}
		if err != nil {
			_ = t.Rollback(c.supervisor.working)
			return err
		}
		defer c.link.release()
		return c.fenced(t)
	})
}

func (p *Pool[T]) check(s settings) error {
	if (s.isolation != sql.LevelDefault || s.mode.ReadOnly) && !p.beginsOnConn {
		return fmt.Errorf("%w: the options Isolation and ReadOnly do not apply to a Pool; set them where you begin the transaction", sqlfence.ErrUnavailable)
	}
	return nil
}

func (p *Pool[T]) bind(tx T, conn *sql.Conn, fn func(context.Context, T) error) transaction {
	return transaction{Tx: p.adapt(tx, conn), fn: func(ctx context.Context) error { return fn(ctx, tx) }}
}
