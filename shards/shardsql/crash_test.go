//go:build full

package shardsql_test

import (
	"database/sql"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/jepsen/database"
)

// MariaDB flushes the record of a commit within a second, which hides a loss. So each crash follows its commit at once.
func TestACommitSurvivesACrashOfAServerWithABinaryLog(t *testing.T) {
	t.Parallel()
	python := newPythonPackage(t, repository)
	for _, on := range []target{mariadb, mysql8} {
		t.Run(on.name, func(t *testing.T) {
			t.Parallel()
			server, err := database.StartWith(t.Context(), on.kind, database.Options{Crashable: true})
			if err != nil {
				database.SkipOrFail(t, err)
			}
			t.Cleanup(func() { assert.NoError(t, server.Stop()) })
			at, err := server.Create(t.Context(), "app")
			require.NoError(t, err)
			r := newRigAt(t, on, at)
			require.Equal(t, 1, r.number("SELECT @@log_bin AND @@sync_binlog = 1 AND @@innodb_flush_log_at_trx_commit = 1"))
			owned, _ := r.own("w", 1)

			committed := 0
			for _, r.xa = range []bool{true, false} {
				for _, c := range []client{standard, python.client("pymysql", "cursor")} {
					run := c.open(r, func(string) {})
					err := run.write(owned[0], func() {})
					if err != nil && r.xa && on.kind == database.MariaDB {
						require.Regexp(t, `SHARD_CONNECTION_UNSUPPORTED: MariaDB with a binary log.*remove (the option shardsql\.XA|xa=True)`, err)
						continue
					}
					require.NoError(t, err)
					committed++
					if on.kind == database.MariaDB { // MySQL is slow to start, so it crashes only once
						require.NoError(t, server.Crash(t.Context()))
						require.Equal(t, committed, r.writes(), "%s, XA: %v", c.driver, r.xa)
					}
				}
			}
			if on.kind == database.MySQL {
				require.NoError(t, server.Crash(t.Context()))
			}
			require.Equal(t, map[target]int{mariadb: 2, mysql8: 4}[on], r.writes())
			require.ErrorIs(t, r.db.QueryRow("XA RECOVER").Scan(), sql.ErrNoRows)
		})
	}
}
