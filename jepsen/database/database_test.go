//go:build full

package database

import (
	"bufio"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"
)

// childKind makes the test binary start a server of that kind, print its location, and wait to be killed.
const childKind = "WEIR_DATABASE_CHILD"

func TestMain(m *testing.M) {
	var kind Kind
	if _, err := fmt.Sscan(os.Getenv(childKind), &kind); err == nil {
		s, err := Start(context.Background(), kind)
		if err != nil {
			fmt.Println(err)
			os.Exit(1)
		}
		fmt.Println(s.Port, s.Folder)
		select {}
	}
	goleak.VerifyTestMain(m)
}

func eachKind(t *testing.T, run func(*testing.T, Kind)) {
	t.Helper()
	for _, kind := range []Kind{PostgreSQL, Logical, MariaDB} {
		name := kind.String()
		if kind == Logical {
			name += " with logical decoding"
		}
		t.Run(name, func(t *testing.T) { run(t, kind) })
	}
}

func open(t *testing.T, d Database) *sql.DB {
	t.Helper()
	db, err := d.Open()
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, db.Close()) })
	return db
}

func TestACrashedServerRecoversWithItsCommits(t *testing.T) {
	const durable = "SELECT current_setting('fsync')::bool AND current_setting('full_page_writes')::bool"
	s, err := StartWith(t.Context(), PostgreSQL, Options{Crashable: true})
	if err != nil {
		SkipOrFail(t, err)
	}
	defer func() { require.NoError(t, s.Stop()) }()
	d, err := s.Create(t.Context(), "app")
	require.NoError(t, err)
	_, err = open(t, d).Exec("CREATE TABLE settings AS " + durable)
	require.NoError(t, err)

	require.NoError(t, s.Crash(t.Context()))
	var wasDurable bool
	require.NoError(t, open(t, d).QueryRow("TABLE settings").Scan(&wasDurable))
	require.True(t, wasDurable)
	require.Contains(t, s.logTail(), "automatic recovery")
}

func TestEachTestHasADatabaseOfItsOwn(t *testing.T) {
	eachKind(t, func(t *testing.T, kind Kind) {
		first, second := New(t, kind), New(t, kind)
		require.Equal(t, first.Port, second.Port, "they share a server")
		for _, d := range []Database{first, second} {
			_, err := open(t, d).ExecContext(t.Context(), "CREATE TABLE t (id INT PRIMARY KEY)")
			require.NoError(t, err, "the table of the other database is not here")
		}
	})
}

// TestTransactionsAreIsolated: a transaction does not see a change before its commit, and a lock holds others up.
func TestTransactionsAreIsolated(t *testing.T) {
	eachKind(t, func(t *testing.T, kind Kind) {
		db := open(t, New(t, kind))
		_, err := db.ExecContext(t.Context(), "CREATE TABLE t (id INT PRIMARY KEY, v INT)")
		require.NoError(t, err)
		_, err = db.ExecContext(t.Context(), "INSERT INTO t VALUES (1, 1)")
		require.NoError(t, err)
		tx, err := db.BeginTx(t.Context(), nil)
		require.NoError(t, err)
		_, err = tx.ExecContext(t.Context(), "UPDATE t SET v = 2")
		require.NoError(t, err)
		var v int
		require.NoError(t, db.QueryRowContext(t.Context(), "SELECT v FROM t").Scan(&v))
		require.Equal(t, 1, v)
		require.Error(t, db.QueryRowContext(t.Context(), "SELECT v FROM t FOR UPDATE NOWAIT").Scan(&v), "the row is locked")
		require.NoError(t, tx.Commit())
		require.NoError(t, db.QueryRowContext(t.Context(), "SELECT v FROM t FOR UPDATE").Scan(&v))
		require.Equal(t, 2, v)
	})
}

func TestMariaDBSharesNoTemporaryDirectory(t *testing.T) {
	var dir, data string
	require.NoError(t, open(t, New(t, MariaDB)).QueryRowContext(t.Context(), "SELECT @@tmpdir, @@datadir").Scan(&dir, &data))
	require.Equal(t, dir+"/data/", data)
}

func TestLogCanBeDecodedOnRequest(t *testing.T) {
	db := open(t, New(t, Logical))
	_, err := db.ExecContext(t.Context(), "SELECT pg_create_logical_replication_slot('s', 'wal2json')")
	require.NoError(t, err)
	_, err = db.ExecContext(t.Context(), "CREATE TABLE t (id INT PRIMARY KEY)")
	require.NoError(t, err)
	_, err = db.ExecContext(t.Context(), "INSERT INTO t VALUES (7)")
	require.NoError(t, err)
	var changes int
	require.NoError(t, db.QueryRowContext(t.Context(),
		"SELECT count(*) FROM pg_logical_slot_get_changes('s', NULL, NULL) WHERE data LIKE '%[7]%'").Scan(&changes))
	require.Equal(t, 1, changes)
	_, err = db.ExecContext(t.Context(), "SELECT pg_drop_replication_slot('s')")
	require.NoError(t, err)
}

func gone(t *testing.T, port int, dir string) {
	t.Helper()
	require.Eventually(t, func() bool {
		_, err := os.Stat(dir)
		return errors.Is(err, fs.ErrNotExist)
	}, time.Minute, 10*time.Millisecond, "%s is still there", dir)
	d := Database{Kind: PostgreSQL, Port: port, Name: "postgres", User: account}
	require.ErrorContains(t, open(t, d).PingContext(t.Context()), "connection refused")
}

func TestStopRemovesTheServer(t *testing.T) {
	New(t, PostgreSQL) // skips the test if PostgreSQL is not installed
	s, err := Start(t.Context(), PostgreSQL)
	require.NoError(t, err)
	require.NoError(t, s.Stop())
	gone(t, s.Port, s.Folder)
}

func TestServerEndsWithAKilledTest(t *testing.T) {
	for _, kind := range []Kind{PostgreSQL, MariaDB} {
		t.Run(kind.String(), func(t *testing.T) {
			New(t, kind)
			exe, err := os.Executable()
			require.NoError(t, err)
			child := exec.CommandContext(context.Background(), exe)
			child.Env = append(os.Environ(), fmt.Sprintf("%s=%d", childKind, kind))
			out, err := child.StdoutPipe()
			require.NoError(t, err)
			require.NoError(t, child.Start())
			line, err := bufio.NewReader(out).ReadString('\n')
			require.NoError(t, err)
			var port int
			var dir string
			_, err = fmt.Sscan(line, &port, &dir)
			require.NoError(t, err, line)
			require.DirExists(t, dir)
			require.NoError(t, child.Process.Kill())
			require.Error(t, child.Wait())
			gone(t, port, dir)
		})
	}
}

// verdict is a fake test that records whether it was skipped or failed.
type verdict struct {
	testing.TB
	skipped, failed bool
}

func (v *verdict) Helper() {}
func (v *verdict) Skip(...any) {
	v.skipped = true
	panic(v)
}

func (v *verdict) Fatal(...any) {
	v.failed = true
	panic(v)
}

func TestMissingDatabaseSkipsLocallyAndFailsInCI(t *testing.T) {
	t.Setenv("PATH", t.TempDir())
	_, err := MariaDB.Program("mariadbd")
	require.ErrorIs(t, err, ErrMissing)
	require.ErrorContains(t, err, "make databases")
	for _, ci := range []bool{false, true} {
		t.Setenv("CI", strconv.FormatBool(ci))
		v := &verdict{}
		require.Panics(t, func() { SkipOrFail(v, err) })
		require.Equal(t, ci, v.failed)
		require.Equal(t, !ci, v.skipped)
	}
	t.Setenv("CI", "")
	v := &verdict{}
	require.Panics(t, func() { SkipOrFail(v, errors.New("it does not start")) })
	require.True(t, v.failed, "only a missing installation skips a test")
}

func TestFrozenServerDoesNotRespond(t *testing.T) {
	for _, kind := range []Kind{PostgreSQL, MariaDB} {
		t.Run(kind.String(), func(t *testing.T) {
			db := open(t, New(t, kind))
			s, err := shared[kind]()
			require.NoError(t, err)
			require.NoError(t, s.Freeze())
			ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
			defer cancel()
			require.Error(t, db.PingContext(ctx))
			require.NoError(t, s.Thaw())
			require.NoError(t, db.PingContext(t.Context()))
		})
	}
}

func TestMissingKindFromCondaForgeFailsInCI(t *testing.T) {
	t.Setenv(PrefixVariable, t.TempDir())
	t.Setenv("CI", "true")
	for _, kind := range []Kind{Logical18, MySQL} {
		_, _, err := programs(kind)
		require.ErrorIs(t, err, ErrMissing)
		v := &verdict{}
		require.Panics(t, func() { SkipOrFail(v, err) })
		require.True(t, v.failed, kind)
	}
}

func TestLogical18(t *testing.T) {
	var got string
	require.NoError(t, open(t, New(t, Logical18)).QueryRowContext(t.Context(),
		"SELECT current_setting('wal_level') || ' ' || version()").Scan(&got))
	require.Regexp(t, `^logical PostgreSQL 18\.`, got)
}
