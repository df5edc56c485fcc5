//go:build full

package postgres

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestTransactionsShareLookups(t *testing.T) {
	const transactions = 400
	s := newServer(t)
	s.exec("CREATE TABLE t (id int PRIMARY KEY, v int GENERATED ALWAYS AS (2 * id) STORED)")
	// An index scan would be counted once for each key. With this setting, the planner scans the table once for each lookup.
	s.exec("DO $$ BEGIN EXECUTE format('ALTER DATABASE %I SET random_page_cost = 100', current_database()); END $$")
	start := s.beginTracked("t")
	// A barrier and a large transaction each find a batch waiting, and must not overtake it.
	s.exec("INSERT INTO t VALUES (-1)", "TRUNCATE t",
		fmt.Sprintf("DO $$ BEGIN FOR i IN 1..%d LOOP INSERT INTO t VALUES (i); COMMIT; END LOOP; END $$", transactions),
		fmt.Sprintf("INSERT INTO t SELECT generate_series(%d, %d)", transactions+1, transactions+chunkRows),
		"INSERT INTO t VALUES (-2)", "UPDATE t SET id = -3 WHERE id = -2")
	want := []string{"upsert -1", "event TRUNCATE public.t"}
	for id := 1; id <= transactions+chunkRows; id++ {
		want = append(want, fmt.Sprintf("upsert %d,%d", id, 2*id))
	}
	r := s.openTracked("t", start)
	r.until("upsert -3")
	r.inOrder()
	require.Equal(t, append(want, "upsert -2", "delete -2", "upsert -3,-6"), r.lines())

	// A session reports its statistics when it ends, at the latest.
	require.NoError(t, r.Close())
	r.Reader = closedReader{}
	var lookups int
	require.Eventually(t, func() bool {
		row := s.db.QueryRowContext(t.Context(), "SELECT seq_scan + idx_scan FROM pg_stat_user_tables WHERE relname = 't'")
		return row.Scan(&lookups) == nil && lookups > 4 // the statements above account for up to four
	}, 10*time.Second, 10*time.Millisecond)
	require.Less(t, lookups, transactions/4)
}
