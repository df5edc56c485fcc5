//go:build full

package shardsql_test

import (
	"context"
	"database/sql"
	"os/exec"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/internal/testing/process"
	"github.com/weir-project/weir/shards"
	"github.com/weir-project/weir/shards/shardsql"
)

// replaceTable swaps the fence's table for a copy. On PostgreSQL that commits only once a statement waits for it, as during a restore.
func replaceTable(r *rig) (await func()) {
	if r.isMySQL() {
		r.exec("CREATE TABLE copy LIKE weir_shard_fence")
		r.exec("INSERT INTO copy SELECT * FROM weir_shard_fence")
		r.exec("RENAME TABLE weir_shard_fence TO original, copy TO weir_shard_fence")
		r.exec("DROP TABLE original")
		return func() {}
	}
	restore, err := r.db.Begin()
	require.NoError(r.t, err)
	_, err = restore.Exec(`ALTER TABLE weir_shard_fence RENAME TO original;
		CREATE TABLE weir_shard_fence (LIKE original INCLUDING ALL);
		INSERT INTO weir_shard_fence SELECT * FROM original;
		DROP TABLE original`)
	require.NoError(r.t, err)
	var restoring sync.WaitGroup
	restoring.Go(func() {
		const waiting = "SELECT count(*) FROM pg_locks WHERE NOT granted AND pg_backend_pid() = ANY (pg_blocking_pids(pid))"
		assert.Eventually(r.t, func() bool {
			var waiters int
			return restore.QueryRow(waiting).Scan(&waiters) == nil && waiters > 0
		}, time.Minute, time.Millisecond)
		assert.NoError(r.t, restore.Commit())
	})
	return restoring.Wait
}

// setReadOnly does what a move or a failover does to the former primary, and so needs a server of its own.
func (r *rig) setReadOnly(value string) {
	if r.isMySQL() {
		r.exec("SET GLOBAL read_only = " + value)
		return
	}
	r.exec("ALTER SYSTEM SET default_transaction_read_only = " + value)
	r.exec("SELECT pg_reload_conf()")
	// The server signals all sessions before it accepts another.
	fresh := *r
	fresh.at.Port = r.serverPort
	db := fresh.pool(1)
	db.SetMaxIdleConns(0)
	require.Eventually(r.t, func() bool {
		var current string
		return db.QueryRow("SHOW default_transaction_read_only").Scan(&current) == nil && current == value
	}, time.Minute, time.Millisecond)
}

func ownServerFor(on target) fenceCase {
	if on.isMySQL() {
		return fenceCase{serverFlag: "--read-only=OFF"}
	}
	return fenceCase{serverFlag: "--autovacuum=off"}
}

// checkReadOnlyServer requires that even a transaction without a statement fails there.
func checkReadOnlyServer(t *testing.T, s setup) {
	r := newRigFor(t, s.target, ownServerFor(s.target))
	owned, _ := r.own("w", 1)
	require.NoError(t, r.write(r.db, owned[0]))
	account := r
	if r.isMySQL() { // read_only does not apply to an administrator
		account = r.as("worker")
	}
	run := s.client.open(account, func(string) {})
	for range 2 { // the second makes a session of PyMySQL busy, which has another hold
		require.NoError(t, run(owned[0], func(fencedTx) {}))
	}
	r.setReadOnly("on")
	require.Regexp(t, "read-only", run(owned[0], func(fencedTx) {
		assert.True(t, !inPython(s) && s.isPostgres(), "the function has run on a read-only server, although the hold precedes it")
	}))
	r.setReadOnly("off")
	require.NoError(t, run.write(owned[0], func() {}))
}

// A connection's own setting stands for the old server here, so that a new connection finds a writable one.
func TestAWorkerLeavesItsConnectionsToAReadOnlyServer(t *testing.T) {
	each(t, []target{postgres15}, func(t *testing.T, r *rig) {
		owned, _ := r.own("w", 2)
		db := r.pool(1)
		demote := func() {
			_, err := db.Exec("SET default_transaction_read_only = on")
			require.NoError(t, err)
		}
		confirm := r.claimed(db, owned[0])
		for _, s := range owned { // a hold, and then a claim
			demote()
			require.NoError(t, shardsql.Do(t.Context(), db, s, func(_ context.Context, tx *sql.Tx) error { return insert(tx, s) }))
		}
		demote()
		require.ErrorContains(t, confirm()[0], "read-only")
		require.NoError(t, confirm()[0])

		reading := shardsql.Adapt(db, func(ctx context.Context) (*sql.Tx, error) { return db.BeginTx(ctx, &sql.TxOptions{ReadOnly: true}) },
			func(tx *sql.Tx) *sql.Tx { return tx })
		require.NoError(t, reading.Do(t.Context(), owned[0], func(context.Context, *sql.Tx) error { return nil }, shardsql.RetryFor(0)),
			"the application's own read-only transaction says nothing about the server")
	})
}

// applyPrintedDDL sends the command's output as one script.
func (r *rig) applyPrintedDDL(binary string) {
	kind := map[bool]string{true: "postgresql", false: "sqlite"}[r.isPostgres()]
	migrator := *r
	if r.isMySQL() {
		kind, migrator.parameters = r.name, "multiStatements=true"
	}
	script, err := exec.Command(binary, "sql", "ddl", kind).Output()
	require.NoError(r.t, err)
	_, err = migrator.pool(1).Exec(string(script))
	require.NoError(r.t, err)
}

func TestThePrintedDDLSufficesForAnAccountThatMayCreateNothing(t *testing.T) {
	binary, err := process.Build(t.Context(), t.TempDir())
	require.NoError(t, err)
	python := newPythonPackage(t, repository)
	each(t, []target{postgres15, postgres18, mysql8, mariadb}, func(t *testing.T, r *rig) {
		r.applyPrintedDDL(binary)
		r.createMadeUp()
		worker := r.as("worker")
		_, err := worker.pool(1).Exec("CREATE TABLE anything (id INT)")
		require.Regexp(t, "denied", err)
		stale, owned := r.twoOwners(3)
		for i, successor := range []client{standard, python.client(r.pythonDriver(), "cursor")} {
			_, resume := worker.pauseInTx(stale[i])
			if r.isPostgres() {
				const rowLocks = `SELECT count(*) FROM pg_locks JOIN pg_database d ON d.oid = database
					WHERE datname = current_database() AND relation = 'weir_shard_fence'::regclass AND mode = 'RowShareLock'`
				require.Zero(t, r.number(rowLocks), "the account uses the functions")
				r.applyPrintedDDL(binary) // beside an open transaction
			}
			require.NoError(t, successor.open(worker, func(string) {}).write(owned[i], func() {}))
			require.Error(t, resume())
		}
		r.applyPrintedDDL(binary)
		worker.db = worker.pool(1)
		require.NoError(t, worker.consumeUpTo(3, owned[2]))
		require.Equal(t, 3, r.writes())
	})
}

func TestAWorkerThatMayRunNoDDLCreatesNothing(t *testing.T) {
	binary, err := process.Build(t.Context(), t.TempDir())
	require.NoError(t, err)
	python := newPythonPackage(t, repository)
	each(t, []target{sqliteFile.withoutDDL(), postgres15.withoutDDL()}, func(t *testing.T, r *rig) {
		owned, _ := r.own("w", 1)
		driver := map[bool]string{true: "sqlite3", false: "psycopg2"}[r.isSQLite()]
		owners := []transactor{standard.open(r, func(string) {}), python.client(driver, "cursor").open(r, func(string) {})}
		for _, run := range owners {
			require.Regexp(t, "(?s)SHARD_FENCE_UNAVAILABLE.*weir sql ddl.*run no DDL", run.write(owned[0], func() {}))
		}
		r.applyPrintedDDL(binary)
		for _, run := range owners {
			require.NoError(t, run.write(owned[0], func() {}))
		}
		r.exec("DROP TABLE weir_shard_cursor")
		require.Regexp(t, "(?s)SHARD_FENCE_UNAVAILABLE.*weir_shard_cursor.*run no DDL", r.consumeUpTo(1, owned[0]))
	})
}

func TestTheFunctionsFitTheirDatabase(t *testing.T) {
	each(t, []target{postgres15}, func(t *testing.T, r *rig) {
		stale, owned := r.twoOwners(3)
		require.NoError(t, r.write(r.db, owned[0]))
		r.exec("DROP FUNCTION weir_shard_hold_v2, weir_shard_exclude CASCADE")
		temporary := r.as("temporary")
		r.exec("CREATE ROLE owner_" + r.at.Name + " ROLE " + temporary.at.User + "; GRANT CREATE ON SCHEMA public TO owner_" + r.at.Name)
		r.exec("ALTER TABLE weir_shard_fence OWNER TO owner_" + r.at.Name)
		require.NoError(t, r.write(temporary.pool(1), owned[0]))
		require.Equal(t, 2, r.number("SELECT count(*) FROM pg_proc WHERE proowner = 'owner_"+r.at.Name+"'::regrole"))

		for _, function := range []string{"weir_shard_hold_v2", "weir_shard_exclude"} {
			r.exec("ALTER FUNCTION " + function + " SET search_path = ''")
		}
		_, resume := r.pauseInTx(stale[1])
		require.NoError(t, r.write(r.db, owned[1]))
		require.Error(t, resume())
		require.Equal(t, 2, r.number("SELECT count(*) FROM pg_proc WHERE proname LIKE 'weir%' AND proconfig IS NOT NULL"), "no worker undoes that")

		r.exec(`ALTER SCHEMA public RENAME TO "it's $hold$ 100%"`)
		r.exec("ALTER DATABASE " + r.at.Name + ` SET search_path = "it's $hold$ 100%"`)
		require.NoError(t, r.write(r.pool(1), owned[2]))
	})
}

func TestAClaimSparesAnAdministratorWhoHasChangedTheRow(t *testing.T) {
	python := newPythonPackage(t, repository).client("psycopg2", "cursor")
	each(t, []target{postgres15}, func(t *testing.T, r *rig) {
		stale, owned := r.twoOwners(2)
		r.parameters = "&default_query_exec_mode=simple_protocol" // so that each request begins with its statement
		for i, successor := range []client{standard, python} {
			require.NoError(t, r.write(r.db, stale[i]))
			administrator, err := r.db.Begin()
			require.NoError(t, err)
			_, err = administrator.Exec("UPDATE weir_shard_fence SET resume_stage = 0 WHERE table_name = $1", "g/"+stale[i].Name())
			require.NoError(t, err)
			searches := make(chan struct{}, 1000)
			run := successor.open(r, func(where string) {
				if strings.Contains(where, "virtualtransaction") {
					searches <- struct{}{}
				}
			})
			claimed := async(func() error { return run.write(owned[i], func() {}) })
			for range 8 { // several rounds of looking for a session to terminate
				select {
				case <-searches:
				case err := <-claimed:
					t.Fatalf("the claim of %s has not waited: %v", successor.driver, err)
				}
			}
			require.NoError(t, administrator.Commit())
			require.NoError(t, <-claimed)
		}
	})
}

func TestConfirmationsAndBatchesPrepareNoFurtherStatements(t *testing.T) {
	each(t, []target{postgres15}, func(t *testing.T, r *rig) {
		owned, _ := r.own("w", 8)
		db := r.pool(1)
		failsafe := shardsql.Failsafe(db, time.Hour)
		prepared := func(pattern string) (n int) {
			require.NoError(t, db.QueryRow("SELECT count(*) FROM pg_prepared_statements WHERE statement LIKE $1", pattern).Scan(&n))
			return n
		}
		for _, s := range owned {
			require.NoError(t, failsafe.Claim(t.Context(), s))
		}
		confirm := func(asking ...*shards.Shard) {
			var all sync.WaitGroup
			for _, s := range asking {
				all.Go(func() { assert.NoError(t, failsafe.Confirm(t.Context(), s)) })
			}
			all.Wait()
		}
		confirm(owned...)
		const confirmations = "SELECT table_name, epoch, claim, cluster%"
		before := prepared(confirmations)
		for i := range 4 { // each shard misses some rounds
			confirm(owned[i], owned[i+4])
		}
		require.Equal(t, before, prepared(confirmations))

		require.NoError(t, r.consume(db, owned[0], func(tx *sql.Tx, c *shardsql.Cursor) error { return takeUpTo(500, owned[0], c, execIn(tx)) }))
		require.Equal(t, 2, prepared("SELECT shard, last_sequence%"), "the first reads of the position and of its record, after %d events", r.writes())
	})
}

func TestAClaimRefusesATableWithoutItsPrimaryKey(t *testing.T) {
	python := newPythonPackage(t, repository).client("psycopg2", "cursor")
	each(t, []target{postgres15}, func(t *testing.T, r *rig) {
		stale, owned := r.twoOwners(1)
		require.NoError(t, r.write(r.db, stale[0]))
		r.exec("ALTER TABLE weir_shard_fence DROP CONSTRAINT weir_shard_fence_pkey; INSERT INTO weir_shard_fence TABLE weir_shard_fence")
		for _, c := range []client{standard, python} {
			require.Regexp(t, "SHARD_FENCE_UNAVAILABLE.*two rows", c.open(r, func(string) {}).write(owned[0], func() {}))
		}
	})
}
