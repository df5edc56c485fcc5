//go:build full

package shardsql_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/shards"
	"github.com/weir-project/weir/shards/shardpgx"
	"github.com/weir-project/weir/shards/shardsql"
)

var (
	cursorTargets = []target{sqliteFile, postgres15, pooled, mysql8, mariadb}

	// madeUp is the table for tests that invent their events. All of those are below its one id.
	madeUp = shardsql.Events{Table: "made_up", Column: "id", Counter: "made_up"}
	// madeUpTables has a function for each database, which creates that table once.
	madeUpTables sync.Map

	errConsumed = errors.New("the test has ended the consumer")
)

func (r *rig) createMadeUp() {
	create, _ := madeUpTables.LoadOrStore([2]any{r.t, r.file}, sync.OnceFunc(func() {
		r.exec("CREATE TABLE IF NOT EXISTS made_up (id BIGINT)")
		r.exec("INSERT INTO made_up VALUES (1000000)")
	}))
	create.(func())()
}

// consume runs until fn returns an error, which rolls its last transaction back.
func (r *rig) consume(db *sql.DB, s *shards.Shard, fn func(*sql.Tx, *shardsql.Cursor) error, options ...shardsql.Option) error {
	r.createMadeUp()
	err := shardsql.Consume(r.t.Context(), db, s, "c", madeUp, func(_ context.Context, tx *sql.Tx, c *shardsql.Cursor) error { return fn(tx, c) }, options...)
	return unlessConsumed(err)
}

// takeUpTo reads the next few of the events 1 to last, whose hashes are their ids, and records those that it handles in writes.
func takeUpTo(last int64, s *shards.Shard, c *shardsql.Cursor, exec func(string) error) error {
	var taken []string
	read := 0
	for id := c.After().ID + 1; id <= last && read < 7; id++ {
		if int(id)%max(s.Count(), 1) != s.Keys().Number {
			continue
		}
		read++
		if c.Take(uint64(id), shardsql.Position{ID: id}) {
			taken = append(taken, fmt.Sprintf("(%d)", id))
		}
	}
	if read == 0 {
		return errConsumed
	}
	if len(taken) == 0 {
		return nil
	}
	return exec("INSERT INTO writes VALUES " + strings.Join(taken, ", "))
}

func execIn(tx *sql.Tx) func(string) error {
	return func(statement string) error {
		_, err := tx.Exec(statement)
		return err
	}
}

func (r *rig) consumeUpTo(last int64, s *shards.Shard) error {
	return r.consume(r.db, s, func(tx *sql.Tx, c *shardsql.Cursor) error { return takeUpTo(last, s, c, execIn(tx)) })
}

func (r *rig) requireEachOnce(events int) {
	require.Equal(r.t, events, r.number("SELECT count(DISTINCT token) FROM writes"), "events were skipped")
	require.Equal(r.t, events, r.writes(), "events were repeated")
}

func TestCursorOfANamedShardResumes(t *testing.T) {
	each(t, cursorTargets, func(t *testing.T, r *rig) {
		r.CreateGroup("g", "Zürich's ${id}")
		next, _ := r.worker("w", 0)
		s := next()
		require.NoError(t, r.consumeUpTo(10, s))
		require.NoError(t, r.consumeUpTo(20, s))
		r.requireEachOnce(20)
	})
}

func TestCursorCommitsOnlyOneOfTwoConcurrentTransactions(t *testing.T) {
	each(t, []target{postgres15, mysql8, mariadb}, func(t *testing.T, r *rig) {
		owned, _ := r.own("w", 1)
		for i, level := range []sql.IsolationLevel{sql.LevelReadCommitted, sql.LevelRepeatableRead, sql.LevelSerializable} {
			if r.isMySQL() && level == sql.LevelSerializable { // the first would lock the second out
				continue
			}
			last := int64(10 * (i + 1))
			overtake := sync.OnceValue(func() error {
				return r.consume(r.db, owned[0], func(tx *sql.Tx, c *shardsql.Cursor) error { return takeUpTo(last-5, owned[0], c, execIn(tx)) })
			})
			require.NoError(t, r.consume(r.pool(1), owned[0], func(tx *sql.Tx, c *shardsql.Cursor) error {
				return errors.Join(overtake(), takeUpTo(last, owned[0], c, execIn(tx)))
			}, shardsql.Isolation(level)))
			r.requireEachOnce(int(last))
		}
	})
}

// After a failover, the database can have the owner's claim, and yet lack its last commits.
func TestCursorOnNativePgxFollowsADatabaseThatHasGoneBack(t *testing.T) {
	each(t, []target{postgres15}, func(t *testing.T, r *rig) {
		native, err := shardpgx.NewPool(t.Context(), r.at.URL())
		require.NoError(t, err)
		defer native.Close()
		owned, _ := r.own("w", 1)
		r.createMadeUp()
		rewound := false
		err = shardsql.Pgx(r.db, native.Begin).Consume(t.Context(), owned[0], "c", madeUp, func(ctx context.Context, tx pgx.Tx, c *shardsql.Cursor) error {
			if c.After().ID == 20 && !rewound {
				rewound = true
				_, err := r.db.ExecContext(ctx, "DELETE FROM writes WHERE token > 7; UPDATE weir_shard_cursor SET last_id = 7")
				return err
			}
			return takeUpTo(20, owned[0], c, func(statement string) error {
				_, err := tx.Exec(ctx, statement)
				return err
			})
		})
		require.ErrorIs(t, err, errConsumed)
		require.True(t, rewound)
		r.requireEachOnce(20)
	})
}

func TestCursorMisuseCommitsNothing(t *testing.T) {
	each(t, []target{sqliteFile}, func(t *testing.T, r *rig) {
		owned, _ := r.own("w", 2)
		for name, second := range map[string]struct {
			hash uint64
			id   int64
		}{"repeated": {0, 5}, "descending": {0, 4}, "foreign": {1, 6}} {
			var kept *shardsql.Cursor
			err := r.consume(r.db, owned[0], func(tx *sql.Tx, c *shardsql.Cursor) error {
				kept = c
				c.Take(0, shardsql.Position{ID: 5})
				c.Take(second.hash, shardsql.Position{ID: second.id})
				return insert(tx, owned[0])
			})
			require.ErrorContains(t, err, "SHARD_CURSOR_MISUSED", name)
			require.Zero(t, r.writes(), name)
			require.Panics(t, func() { kept.Take(0, shardsql.Position{ID: 9}) })
		}
		require.ErrorContains(t, shardsql.Consume(t.Context(), r.db, owned[0], "", madeUp, nil), "SHARD_CURSOR_MISUSED")
		require.ErrorContains(t, shardsql.Consume(t.Context(), r.db, owned[0], "d", shardsql.Events{}, nil), "SHARD_CURSOR_MISUSED")
		require.Regexp(t, "SHARD_CURSOR_MISUSED.*already follows",
			shardsql.Consume(t.Context(), r.db, owned[0], "c", shardsql.Events{Table: "writes", Column: "token"}, nil))
	})
}

func TestCursorAddsOnePlainReadToAnIdlePoll(t *testing.T) {
	each(t, []target{sqliteFile, postgres15, mariadb}, func(t *testing.T, r *rig) {
		owned, _ := r.own("w", 1)
		var polls atomic.Int32
		var sent []string
		db := r.intercepted(func(statement string, send func() error) error {
			if polls.Load() > 0 && (strings.Contains(statement, "weir_shard_cursor") || strings.Contains(statement, "made_up")) {
				sent = append(sent, statement)
			}
			return send()
		})
		require.NoError(t, r.consume(db, owned[0], func(*sql.Tx, *shardsql.Cursor) error {
			if polls.Add(1) == 2 {
				return errConsumed
			}
			return nil
		}))
		require.Len(t, sent, 1)
		require.Regexp(t, "^SELECT ", sent[0])
		require.NotRegexp(t, "FOR |LOCK", sent[0])
	})
}
