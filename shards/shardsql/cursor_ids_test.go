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
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/jepsen/database"
	"github.com/weir-project/weir/shards"
	"github.com/weir-project/weir/shards/shardsql"
)

const serialTable = "CREATE TABLE events (id bigserial PRIMARY KEY)"

var counted = shardsql.Events{Table: "events", Column: "id", Counter: "event_counter"}

func produceMany(n int) string {
	return fmt.Sprintf("INSERT INTO events SELECT FROM generate_series(1, %d)", n)
}

// copyNext copies the id of the shard's next event to writes. It returns errConsumed if there is none.
func copyNext(ctx context.Context, tx *sql.Tx, s *shards.Shard, events shardsql.Events, c *shardsql.Cursor) error {
	var id sql.NullInt64
	query := fmt.Sprintf("SELECT min(id) FROM %s WHERE id %% %d = %d AND id > %d", events.Table, s.Count(), s.Keys().Number, c.After().ID)
	if err := tx.QueryRowContext(ctx, query).Scan(&id); err != nil {
		return err
	}
	if !id.Valid {
		return errConsumed
	}
	if !c.Take(uint64(id.Int64), shardsql.Position{ID: id.Int64}) {
		return nil
	}
	return execIn(tx)(fmt.Sprintf("INSERT INTO writes VALUES (%d)", id.Int64))
}

func unlessConsumed(err error) error {
	if errors.Is(err, errConsumed) {
		return nil
	}
	return err
}

// drain handles all events, and then returns.
func (r *rig) drain(s *shards.Shard, events shardsql.Events) error {
	return unlessConsumed(shardsql.Consume(r.t.Context(), r.db, s, "c", events, func(ctx context.Context, tx *sql.Tx, c *shardsql.Cursor) error {
		return copyNext(ctx, tx, s, events, c)
	}))
}

// keepDraining handles events in the background until the shard fails.
func (r *rig) keepDraining(db *sql.DB, s *shards.Shard, events shardsql.Events) <-chan error {
	return async(func() error {
		return shardsql.Consume(r.t.Context(), db, s, "c", events, func(ctx context.Context, tx *sql.Tx, c *shardsql.Cursor) error {
			return unlessConsumed(copyNext(ctx, tx, s, events, c))
		}, shardsql.PollInterval(50*time.Millisecond))
	})
}

func (r *rig) awaitWrites(n int) {
	require.Eventually(r.t, func() bool { return r.writes() == n }, time.Minute, 10*time.Millisecond)
}

func (r *rig) awaitError(result <-chan error) error {
	select {
	case err := <-result:
		return err
	case <-time.After(time.Minute):
		return errors.New("the consumer is still running")
	}
}

// createCounted creates the table events with a counter, and rows for the ids.
func (r *rig) createCounted(issued int, rows string) {
	for _, statement := range []string{
		"CREATE TABLE events (id BIGINT PRIMARY KEY)", "CREATE TABLE event_counter (id BIGINT)",
		fmt.Sprintf("INSERT INTO event_counter VALUES (%d)", issued), "INSERT INTO events VALUES " + rows,
	} {
		r.exec(statement)
	}
}

// observed returns a pool that counts the statements with some text, and replaces parts of all statements.
func (r *rig) observed(text string, replacements ...string) (*sql.DB, *atomic.Int64) {
	var sent atomic.Int64
	db := sql.OpenDB(connector{rig: r, rewrite: strings.NewReplacer(replacements...), around: func(statement string, send func() error) error {
		err := send()
		if strings.Contains(statement, text) {
			sent.Add(1)
		}
		return err
	}})
	db.SetMaxOpenConns(4)
	r.t.Cleanup(func() { _ = db.Close() })
	return db, &sent
}

// A snapshot of MariaDB can have the id 3 and lack 2.
func TestCursorTakesNoIDThatOnlyItsOwnSnapshotHasSeen(t *testing.T) {
	each(t, cursorTargets, func(t *testing.T, r *rig) {
		r.createCounted(3, "(1)")
		owned, _ := r.own("w", 1)
		var taken []bool
		err := shardsql.Consume(t.Context(), r.db, owned[0], "c", counted, func(_ context.Context, tx *sql.Tx, c *shardsql.Cursor) error {
			if c.After().ID == 3 {
				return errConsumed
			}
			taken = append(taken, c.Take(0, shardsql.Position{ID: 3}))
			if len(taken) == 1 {
				return execIn(tx)("INSERT INTO events VALUES (3)")
			}
			return nil
		})
		require.ErrorIs(t, err, errConsumed)
		require.False(t, taken[0])
	})
}

func TestCursorRefusesARowWhoseIDWasNeverIssued(t *testing.T) {
	each(t, cursorTargets, func(t *testing.T, r *rig) {
		events, raise := counted, "UPDATE event_counter SET id = 1000"
		if r.isPostgres() {
			events, raise = serialEvents, "SELECT setval('events_id_seq', 1001, false)"
			r.exec(serialTable + ";" + produceMany(2) + "; INSERT INTO events VALUES (1000)")
		} else {
			r.createCounted(2, "(1), (2), (1000)")
		}
		owned, _ := r.own("w", 1)
		require.Regexp(t, "^SHARD_CURSOR_UNSAFE.*has the id 1000, but .* is 2,", r.drain(owned[0], events))
		require.Zero(t, r.writes())
		r.exec(raise)
		require.NoError(t, r.drain(owned[0], events))
		r.requireEachOnce(3)
	})
}

func TestCursorRefusesASequenceThatItCannotRead(t *testing.T) {
	each(t, []target{postgres15}, func(t *testing.T, r *rig) {
		role := "reader_" + r.at.Name
		r.exec(serialTable + "; CREATE ROLE " + role + " LOGIN; GRANT ALL ON SCHEMA public TO " + role + "; GRANT ALL ON events, writes TO " + role)
		admin := r.db
		r.at.User = role
		r.db = r.pool(2)
		owned, _ := r.own("w", 1)
		_, remedy, _ := strings.Cut(fmt.Sprint(r.drain(owned[0], serialEvents)), "so run ")
		remedy, _, _ = strings.Cut(remedy, ". ")
		require.Equal(t, "GRANT SELECT ON events_id_seq TO "+role, remedy)
		_, err := admin.Exec(remedy + ";" + produceMany(2))
		require.NoError(t, err)
		require.NoError(t, r.drain(owned[0], serialEvents))
		r.requireEachOnce(2)
	})
}

func TestARunningCursorIsParkedWhenItsIDsStartAgain(t *testing.T) {
	each(t, cursorTargets, func(t *testing.T, r *rig) {
		events, restart := counted, []string{"DELETE FROM events", "UPDATE event_counter SET id = 0"}
		switch {
		case r.isPostgres():
			events, restart = serialEvents, []string{"TRUNCATE events RESTART IDENTITY"}
			r.exec(serialTable + ";" + produceMany(3))
		case r.isSQLite():
			events, restart = serialEvents, []string{"DELETE FROM events; DELETE FROM sqlite_sequence"}
			r.parameters = "&_pragma=busy_timeout(10000)"
			r.db = r.pool(2)
			r.exec("CREATE TABLE events (id INTEGER PRIMARY KEY AUTOINCREMENT); INSERT INTO events VALUES (1), (2), (3)")
		default:
			r.createCounted(3, "(1), (2), (3)")
		}
		owned, _ := r.own("w", 1)
		result := r.keepDraining(r.pool(1), owned[0], events)
		r.awaitWrites(3)
		for _, statement := range restart {
			r.exec(statement)
		}
		require.Regexp(t, "^SHARD_CURSOR_AHEAD: .*has passed the id 3, but .* is 0,", r.awaitError(result))
		r.awaitHealth("SHARD_PARKED.*SHARD_CURSOR_AHEAD")
	})
}

// The second shard has never had an event, and the new ids have not reached those of the first.
func TestNoShardGoesOnAloneWhenTheIDsStartAgain(t *testing.T) {
	each(t, []target{postgres15, mysql8, mariadb}, func(t *testing.T, r *rig) {
		r.createCounted(8, "(6), (8)")
		owned, _ := r.own("w", 2)
		require.NoError(t, r.drain(owned[0], counted))
		db, batches := r.observed("SELECT min(id) FROM events")
		result := r.keepDraining(db, owned[1], counted)
		require.Eventually(t, func() bool { return batches.Load() > 1 }, time.Minute, 10*time.Millisecond)
		r.session()("BEGIN", "DELETE FROM events", "UPDATE event_counter SET id = 1", "INSERT INTO events VALUES (1)", "COMMIT")
		require.Regexp(t, "^SHARD_CURSOR_AHEAD: .*has passed the id 8, but .* is 1,", r.awaitError(result))
		r.requireEachOnce(2)
	})
}

func TestTenantsWithTablesOfTheirOwnCanShareACursorsName(t *testing.T) {
	each(t, []target{sqliteFile}, func(t *testing.T, r *rig) {
		r.CreateGroup("g", "a", "b")
		next, _ := r.worker("w", 0)
		for _, last := range []int64{9, 3} {
			table, s := fmt.Sprint("events_", last), next()
			r.exec(fmt.Sprintf("CREATE TABLE %s (id INTEGER PRIMARY KEY AUTOINCREMENT); INSERT INTO %[1]s VALUES (%d)", table, last))
			require.ErrorIs(t, shardsql.Consume(t.Context(), r.db, s, "c", shardsql.Events{Table: table, Column: "id"},
				func(_ context.Context, tx *sql.Tx, c *shardsql.Cursor) error { return takeUpTo(last, s, c, execIn(tx)) }), errConsumed)
		}
		require.Equal(t, 12, r.writes())
	})
}

// No worker runs during the migration, and the table has two events above the cursor afterwards.
func TestCursorTellsItsTableFromAnother(t *testing.T) {
	for name, c := range map[string]struct {
		migration, table string
		parks            bool
	}{
		"restarted":     {"TRUNCATE events RESTART IDENTITY;" + produceMany(6), "events", true},
		"granted":       {"TRUNCATE events RESTART IDENTITY;" + produceMany(6) + "--; GRANT SELECT ON events_id_seq TO PUBLIC", "events", true},
		"set back":      {"DELETE FROM events; ALTER SEQUENCE events_id_seq RESTART;" + produceMany(6), "events", true},
		"created again": {"DROP TABLE events;" + serialTable + ";" + produceMany(6), "events", true},
		"another table": {"CREATE TABLE others (LIKE events INCLUDING DEFAULTS); INSERT INTO others SELECT generate_series(1, setval('events_id_seq', 6))", "others", true},
		"continued":     {"DROP TABLE events;" + serialTable + "; SELECT setval('events_id_seq', 4);" + produceMany(2), "events", false},
		"altered":       {"ALTER TABLE events ADD c float DEFAULT random(); --; ALTER SEQUENCE events_id_seq MAXVALUE 99;" + produceMany(2), "events", false},
		"qualified":     {produceMany(2), "public.events", false},
		"restored": {
			"ALTER TABLE weir_shard_cursor RENAME TO dump; CREATE TABLE weir_shard_cursor (LIKE dump INCLUDING ALL); " +
				"INSERT INTO weir_shard_cursor TABLE dump; DROP TABLE events;" + serialTable + ";" + produceMany(6), "events", false,
		},
	} {
		t.Run(name, func(t *testing.T) {
			each(t, []target{postgres18}, func(t *testing.T, r *rig) {
				r.exec(serialTable + ";" + produceMany(4))
				next, _ := r.worker("w", 1)
				require.NoError(t, r.drain(next(), serialEvents))
				for part := range strings.SplitSeq(c.migration, "--;") {
					r.exec(part)
				}
				r.Reshard("g", 2, "0")
				heir, events := next(), shardsql.Events{Table: c.table, Column: "id"}
				next()
				r.db = r.pool(2) // pgx has plans for the old tables
				if err := r.drain(heir, events); c.parks {
					require.Regexp(t, "^SHARD_CURSOR_AHEAD: .*has been replaced", err)
					r.requireEachOnce(4)
					_, remedy, _ := strings.Cut(err.Error(), ", and run: ")
					r.exec(remedy)
					require.NoError(t, r.drain(r.resumeParked(heir, next), events))
				} else {
					require.NoError(t, err)
				}
				r.requireEachOnce(5)
			})
		})
	}
}

func TestCursorWithACounterTellsItsTableFromAnother(t *testing.T) {
	each(t, cursorTargets, func(t *testing.T, r *rig) {
		r.createCounted(2, "(1), (2)")
		next, _ := r.worker("w", 1)
		s := next()
		require.NoError(t, r.drain(s, counted))
		r.exec("ALTER TABLE events ADD payload TEXT")
		require.NoError(t, r.drain(s, counted))
		r.exec("CREATE TABLE others AS SELECT * FROM events")
		r.Reshard("g", 2, "0")
		require.Regexp(t, "^SHARD_CURSOR_AHEAD: .*has been replaced", r.drain(next(), shardsql.Events{Table: "others", Column: "id", Counter: "event_counter"}))
	})
}

// Each case switches a protection off, by changing its part of a statement. The cursor then skips the id 2, and must say so.
func TestCursorReportsWhatItHasSkippedWithoutAProtection(t *testing.T) {
	const (
		issued     = "last_value - (NOT is_called)::int"
		insertLate = "INSERT INTO events VALUES (2)"
	)
	for name, c := range map[string]struct {
		off []string
		// A slow producer runs before, the others then run others, and once the cursor has handled two events, the slow one runs after.
		schema, before, others, after string
	}{
		"the wait for writers": {[]string{"'RowExclusiveLock'", "'none'"}, produce, "BEGIN;" + produce, produce, "COMMIT"},
		"the refusal of a cache": {
			[]string{"seqcache > 1", "false"}, "ALTER SEQUENCE events_id_seq CACHE 20", produce, produce, produce,
		},
		"the refusal of blocks": {
			[]string{"seqincrement > 1", "false"}, "ALTER SEQUENCE events_id_seq INCREMENT BY 50", produce, produce, insertLate,
		},
		"the refusal of a high id": {[]string{issued, "9999"}, produce, "SELECT", "INSERT INTO events VALUES (1000)", produce},
		"none, for an early id":    {nil, produce, "SELECT nextval('events_id_seq')", produce, insertLate},
	} {
		t.Run(name, func(t *testing.T) {
			each(t, []target{postgres15}, func(t *testing.T, r *rig) {
				r.exec(serialTable + ";" + c.schema)
				slow := r.session()
				slow(c.before)
				r.exec(c.others)
				owned, _ := r.own("w", 1)
				db, _ := r.observed("", c.off...)
				result := r.keepDraining(db, owned[0], serialEvents)
				r.awaitWrites(2)
				slow(c.after)
				require.Regexp(t, `^SHARD_CURSOR_SKIPPED: .*their ids are 2\. Other`, r.awaitError(result))
				require.Zero(t, r.number("SELECT count(*) FROM writes WHERE token = 2"))
			})
		})
	}
}

func TestCursorReportsWhatItHasSkippedWithoutTheCheckOfItsIDs(t *testing.T) {
	each(t, []target{postgres15}, func(t *testing.T, r *rig) {
		r.exec(serialTable + ";" + produceMany(3))
		owned, _ := r.own("w", 1)
		db, reviews := r.observed("coalesce(min(e.", "last_value - (NOT is_called)::int", "9999", "pg_relation_filenode(seqrelid)", "0")
		result := r.keepDraining(db, owned[0], serialEvents)
		r.awaitWrites(3)
		r.exec("TRUNCATE events RESTART IDENTITY")
		enough := reviews.Load() + 1
		require.Eventually(t, func() bool { return reviews.Load() >= enough }, time.Minute, 10*time.Millisecond)
		r.exec(produceMany(2))
		require.Regexp(t, `^SHARD_CURSOR_SKIPPED: .*their ids are 1 to 2\.`, r.awaitError(result))
	})
}

// The producers do not use the counter that the program declares. Deleting handled events neither raises the alarm nor hides the late ones.
func TestHealthNamesTheEventsThatHaveAppearedBehindACursor(t *testing.T) {
	each(t, cursorTargets, func(t *testing.T, r *rig) {
		if r.isSQLite() {
			r.parameters = "&_pragma=busy_timeout(10000)"
			r.db = r.pool(2)
		}
		r.createCounted(100, "(1), (2), (3), (10), (11), (12), (51)")
		next, _ := r.worker("w", 1)
		s := next()
		db, reviews := r.observed("coalesce(min(e.")
		result := r.keepDraining(db, s, counted)
		r.awaitWrites(7)
		r.exec("DELETE FROM events WHERE id IN (1, 10, 11, 51)")
		enough := reviews.Load() + 1
		require.Eventually(t, func() bool { return reviews.Load() >= enough }, time.Minute, 10*time.Millisecond)
		require.Empty(t, result)
		r.exec("INSERT INTO events VALUES (4), (5), (40)")
		require.Regexp(t, "^SHARD_CURSOR_SKIPPED", r.awaitError(result))
		r.awaitHealth(`SHARD_PARKED.*SHARD_CURSOR_SKIPPED.*their ids are 4 to 5, 40\. Other`)
		group, err := r.Client().Group(t.Context(), "g", nil)
		require.NoError(t, err)
		require.Equal(t, weirv1.Severity_SEVERITY_ACTION_REQUIRED, group.GetConcerns()[0].GetSeverity())
		r.exec("INSERT INTO events VALUES (6)") // while no shard reads the table
		require.Regexp(t, `^SHARD_CURSOR_SKIPPED: .*their ids are 6\.`, r.awaitError(r.keepDraining(db, r.resumeParked(s, next), counted)))
	})
}

// The postmaster survives the crash of a backend, and recovery gives the prepared transaction another name in pg_locks.
func TestCursorWaitsForAPreparedTransactionAfterABackendHasCrashed(t *testing.T) {
	t.Parallel()
	server, err := database.StartWith(context.Background(), database.PostgreSQL, database.Options{Crashable: true})
	if err != nil {
		database.SkipOrFail(t, err)
	}
	t.Cleanup(func() { require.NoError(t, server.Stop()) })
	for i, protected := range []bool{true, false} {
		at, err := server.Create(t.Context(), fmt.Sprint("d", i))
		require.NoError(t, err)
		r := newRigAt(t, postgres15, at)
		r.exec(serialTable)
		r.session()("BEGIN", produce, "PREPARE TRANSACTION 'late'")
		r.exec(produce)
		var off []string
		if !protected {
			off = []string{"pg_stat_get_bgwriter_stat_reset_time()", "NULL::timestamptz"}
		}
		db, probes := r.observed("pg_locks\n", off...)
		awaitProbes := func() {
			enough := probes.Load() + 3
			require.Eventually(t, func() bool { return probes.Load() >= enough }, time.Minute, 10*time.Millisecond)
		}
		owned, _ := r.own("w", 1)
		var betweenStatements sync.Mutex // a crash during a commit would end the consumer, and with it the horizon
		paused := make(chan struct{}, 1)
		result := async(func() error {
			return shardsql.Consume(r.t.Context(), db, owned[0], "c", serialEvents, func(ctx context.Context, tx *sql.Tx, c *shardsql.Cursor) error {
				if !betweenStatements.TryLock() {
					paused <- struct{}{}
					betweenStatements.Lock()
				}
				betweenStatements.Unlock()
				return unlessConsumed(copyNext(ctx, tx, owned[0], serialEvents, c))
			}, shardsql.PollInterval(50*time.Millisecond))
		})
		awaitProbes()
		betweenStatements.Lock()
		<-paused
		require.NoError(t, syscall.Kill(r.number("SELECT pg_backend_pid()"), syscall.SIGKILL))
		require.Eventually(t, func() bool {
			var crashes int // recovery has reset the statistics
			const query = "SELECT count(*) FROM pg_stat_bgwriter, pg_prepared_xacts WHERE stats_reset > prepared"
			return r.db.QueryRow(query).Scan(&crashes) == nil && crashes == 1
		}, time.Minute, 50*time.Millisecond)
		r.db = r.pool(2)
		betweenStatements.Unlock()
		if protected {
			awaitProbes()
			require.Zero(t, r.writes())
			r.exec("COMMIT PREPARED 'late'")
			r.awaitWrites(2)
		} else {
			r.awaitWrites(1)
			r.exec("COMMIT PREPARED 'late'")
			require.Regexp(t, `^SHARD_CURSOR_SKIPPED: .*their ids are 1\.`, r.awaitError(result))
		}
	}
}

func TestHeldCursorsShareTheirQueriesOfTheLocks(t *testing.T) {
	each(t, []target{postgres15}, func(t *testing.T, r *rig) {
		const count = 16
		r.exec(serialTable)
		r.session()("BEGIN", produce)
		r.exec(produceMany(count))
		owned, _ := r.own("w", count)
		db, queries := r.observed("pg_locks")
		var polls atomic.Int64
		var running sync.WaitGroup
		defer running.Wait()
		ctx, stop := context.WithCancel(t.Context())
		defer stop()
		for _, s := range owned {
			running.Go(func() {
				assert.NoError(t, shardsql.Consume(ctx, db, s, "c", serialEvents, func(ctx context.Context, tx *sql.Tx, c *shardsql.Cursor) error {
					polls.Add(1)
					return copyNext(ctx, tx, s, serialEvents, c)
				}, shardsql.PollInterval(250*time.Millisecond)))
			})
		}
		r.awaitHealth(fmt.Sprintf("stalled shards: %d of %[1]d.*SHARD_CURSOR_BLOCKED", count))
		queries.Store(0)
		polls.Store(0)
		require.Eventually(t, func() bool { return polls.Load() >= 6*count }, time.Minute, 10*time.Millisecond)
		require.Less(t, queries.Load(), polls.Load()/2)
	})
}
