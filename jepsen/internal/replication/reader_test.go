//go:build full

package replication

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// shrinkage records the lowest row count to which each table has fallen.
type shrinkage struct{ last, lowest map[string]int }

func newShrinkage() *shrinkage { return &shrinkage{map[string]int{}, map[string]int{}} }

func (s *shrinkage) observe(table string, rows int) {
	if lowest, fell := s.lowest[table]; rows < s.last[table] && (!fell || rows < lowest) {
		s.lowest[table] = rows
	}
	s.last[table] = rows
}

const countAllRows = `SELECT CASE nspname WHEN 'public' THEN '' ELSE nspname || '.' END || relname,
		substring(query_to_xml(format('SELECT count(*) FROM ONLY %I.%I', nspname, relname), false, true, '')::text, '<count>([0-9]+)')::int
	FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace WHERE relkind = 'r' AND nspname !~ '^(pg_|information_schema$|weir_source$)'`

// exec is db.exec, but counts the rows of all tables after each query. A table that is gone has none.
func (s *shrinkage) exec(t *testing.T, source *db, queries ...string) {
	session, err := source.pool.Conn(t.Context())
	require.NoError(t, err)
	defer session.Close() //nolint:errcheck // it returns to the pool
	for _, query := range append(slices.Clip(queries), "DISCARD ALL") {
		_, err := session.ExecContext(t.Context(), query)
		require.NoError(t, err, "%.300s", query)
		counts := map[string]int{}
		for table := range s.last {
			counts[table] = 0
		}
		rows, err := session.QueryContext(t.Context(), countAllRows)
		require.NoError(t, err)
		for rows.Next() {
			var table string
			var n int
			require.NoError(t, rows.Scan(&table, &n))
			counts[table] = n
		}
		require.NoError(t, errors.Join(rows.Err(), rows.Close()))
		for table, n := range counts {
			s.observe(table, n)
		}
	}
}

// readThroughout counts the rows of a sink's tables until the test ends. A table may fall only to a count to which it has also
// fallen at the source.
func readThroughout(t *testing.T, sink *db, atSource *shrinkage) {
	seen := newShrinkage()
	var reader sync.WaitGroup
	reader.Go(func() { seen.poll(t.Context(), sink) })
	t.Cleanup(func() {
		reader.Wait()
		assert.NotEmpty(t, seen.last, "the reader has read nothing")
		for table, rows := range seen.lowest {
			lowest, fell := atSource.lowest[table]
			assert.True(t, fell && lowest <= rows, "a reader of %s saw table %s fall to %d rows", sink.product, table, rows)
		}
	})
}

// poll ignores errors, because a table can be renamed or dropped at any time.
func (s *shrinkage) poll(ctx context.Context, sink *db) {
	for ctx.Err() == nil {
		tables, _ := sink.layouts()
		var names, counts []string
		for table := range tables {
			from := sink.quote(table)
			if sink.product == postgres {
				from = "ONLY " + strings.Replace(from, ".", `"."`, 1)
			}
			names, counts = append(names, table), append(counts, "(SELECT count(*) FROM "+from+")")
		}
		for range 10 {
			time.Sleep(20 * time.Millisecond)
			rows, err := sink.query("SELECT " + strings.Join(counts, ", "))
			if err != nil {
				break
			}
			for i, table := range names {
				n, _ := strconv.Atoi(rows[0][i])
				s.observe(table, n)
			}
		}
	}
}

// A new type reaches a split table and all partitions of another, while readers keep their rows, grants and views.
func TestAStaleTableIsReadableAndReported(t *testing.T) {
	c, source, sink := pair(t, `CREATE TABLE t (id int PRIMARY KEY, v int); INSERT INTO t SELECT n, n FROM generate_series(1, 2000) n;
		CREATE TABLE tree (LIKE t INCLUDING ALL) PARTITION BY RANGE (id); CREATE TABLE low PARTITION OF tree FOR VALUES FROM (0) TO (9);
		CREATE TABLE unused PARTITION OF tree FOR VALUES FROM (-9) TO (0); CREATE TABLE rest PARTITION OF tree DEFAULT; INSERT INTO tree TABLE t`)
	f := c.create(t, source, sink, tableFlags("t,split=3", "low", "unused", "rest")...)
	f.awaitEqual(t)
	sink.exec(t, "CREATE VIEW report AS SELECT id FROM t", "GRANT SELECT ON t TO PUBLIC")
	readThroughout(t, sink, newShrinkage())

	f.pause(t)
	began := time.Now().Truncate(time.Second)
	source.exec(t, "ALTER TABLE t ALTER v TYPE uuid USING md5(v::text)::uuid; ALTER TABLE tree ALTER v TYPE uuid USING md5(v::text)::uuid")
	writer, err := source.pool.Begin() // an open writer holds the copies back
	require.NoError(t, err)
	defer writer.Rollback() //nolint:errcheck // only needed after a failure
	_, err = writer.Exec("LOCK t, rest IN ROW EXCLUSIVE MODE")
	require.NoError(t, err)
	f.run(t, "changefeed", "resume", f.name)
	f.await(t, func(s status) error {
		for _, table := range s.Copies {
			if table.Table == "public.t" && s.Health == "copying" && !table.StaleSince.Before(began) {
				return nil
			}
		}
		return fmt.Errorf("the table is not reported as stale: %+v", s)
	})
	require.Equal(t, "2001000 2001000", sink.value(t, "SELECT (SELECT sum(v) FROM t) || ' ' || (SELECT sum(v) FROM tree)"))
	require.NoError(t, writer.Rollback())
	f.awaitEqual(t)
	require.Equal(t, "2000", sink.value(t, "SELECT count(*) FROM report WHERE has_table_privilege('public', 't', 'SELECT')"))
}

func TestAReloadedTableIsNeverSeenEmpty(t *testing.T) {
	parallelWide(t)
	source := sharedCluster(t).install(t, newDB(t, postgres15))
	const fill = "INSERT INTO whole SELECT n, %d FROM generate_series(1, 500) n; INSERT INTO halves TABLE whole"
	source.exec(t, "CREATE TABLE whole (id int PRIMARY KEY, v int); CREATE TABLE halves (LIKE whole INCLUDING ALL)", fmt.Sprintf(fill, 0))
	feeds := fanOut(t, source, sized([]product{postgres, mariadb, sqlite}, allSinks), tableFlags("whole", "halves,split=2")...)
	for _, f := range feeds {
		f.wait(t)
		readThroughout(t, f.sink, newShrinkage())
	}
	for round, alter := range []string{"", "", "ALTER TABLE whole ALTER v TYPE bigint;", ""} {
		source.exec(t, "TRUNCATE whole, halves;"+alter+fmt.Sprintf(fill, round+1))
		if round == 0 { // the next reload overtakes this one's swap
			continue
		}
		for _, f := range feeds {
			f.requireEqualAfterWait(t)
		}
	}
	for _, f := range feeds {
		f.awaitHealth(t, "ok")
	}
}

func TestAReloadedPartitionedTableIsSeenOldOrNew(t *testing.T) {
	const fill = "INSERT INTO tree SELECT n, %d FROM generate_series(%d, %[2]d + 499) n"
	c, source, sink := pair(t, `CREATE TABLE tree (id int PRIMARY KEY, v int) PARTITION BY RANGE (id);
		CREATE TABLE low PARTITION OF tree FOR VALUES FROM (0) TO (1000); CREATE TABLE rest PARTITION OF tree DEFAULT`, fmt.Sprintf(fill, 0, 0))
	f := c.create(t, source, sink, "--table", "public.*")
	f.wait(t)
	const state = "SELECT count(*) || ' rows of ' || count(DISTINCT v) || ' load' FROM tree"
	seen := map[string]bool{}
	reading, stop := context.WithCancel(t.Context())
	var reader sync.WaitGroup
	reader.Go(func() {
		for ; reading.Err() == nil; time.Sleep(time.Millisecond) {
			if rows, err := sink.query(state); assert.NoError(t, err) {
				seen[rows[0][0]] = true
			}
		}
	})
	defer reader.Wait()
	defer stop()
	// The rows move to the other partition, then to both, and then back.
	for round, first := range []int{2000, 750, 0} {
		source.exec(t, "TRUNCATE tree;"+fmt.Sprintf(fill, round+1, first))
		f.requireEqualAfterWait(t, "low", "rest")
	}
	// A later change hides the definition of the reloaded tables, so they are copied instead.
	f.pause(t)
	source.exec(t, "TRUNCATE tree;"+fmt.Sprintf(fill, 9, 750), "ALTER TABLE tree ADD n int")
	f.run(t, "changefeed", "resume", f.name)
	f.requireEqualAfterWait(t, "low", "rest")
	stop()
	reader.Wait()
	require.Equal(t, map[string]bool{"500 rows of 1 load": true}, seen)
}

func TestATableWithAUniqueIndexIsNotSplit(t *testing.T) {
	const create = "CREATE TABLE t (id int PRIMARY KEY, v int UNIQUE)"
	c, source, _ := pair(t, create+"; INSERT INTO t SELECT n, n FROM generate_series(1, 100) n")
	for _, p := range []product{postgres, mariadb, sqlite} {
		sink := newDB(t, p)
		sink.exec(t, create)
		_, command := c.plan(source, sink, "--table", "t,split=2")
		require.Equal(t, "KEY_NOT_SPLITTABLE", c.rejected(t, command...).Reason, p)
	}
}
