//go:build full

package shardsql_test

import (
	"database/sql"
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/shards/shardsql"
)

// cursorRecipe returns the statements of the manual's code block that begins with a comment.
func cursorRecipe(t *testing.T, comment string, replacements ...string) []string {
	page, err := os.ReadFile("../../docs/shards/cursors.md")
	require.NoError(t, err)
	_, rest, found := strings.Cut(string(page), "-- "+comment)
	require.True(t, found)
	_, rest, _ = strings.Cut(rest, "\n")
	block, _, _ := strings.Cut(rest, "\n```")
	return strings.Split(strings.NewReplacer(replacements...).Replace(block), ";\n")
}

// cells returns a query's rows as text.
func (r *rig) cells(query string, args ...any) (all [][]string) {
	rows, err := r.db.Query(query, args...)
	require.NoError(r.t, err)
	defer func() { _ = rows.Close() }()
	columns, err := rows.Columns()
	require.NoError(r.t, err)
	for rows.Next() {
		fields := make([]any, len(columns))
		for i := range fields {
			fields[i] = new(sql.NullString)
		}
		require.NoError(r.t, rows.Scan(fields...))
		var row []string
		for _, field := range fields {
			row = append(row, field.(*sql.NullString).String)
		}
		all = append(all, row)
	}
	require.NoError(r.t, rows.Err())
	return all
}

// eventsOfOtherShards has 4,096 rows, whose buckets are even.
const eventsOfOtherShards = `WITH RECURSIVE n(i) AS (SELECT 0 UNION ALL SELECT i + 1 FROM n WHERE i < 63)
	SELECT 100 + 64 * a.i + b.i, 4 * b.i FROM n a, n b`

func TestCursorIsSharedByAccountsWithSchemasOfTheirOwn(t *testing.T) {
	each(t, []target{postgres15}, func(t *testing.T, r *rig) {
		owned, _ := r.own("w", 1)
		require.NoError(t, shardsql.Tx(t.Context(), r.db, owned[0], nothing))
		for _, schema := range []string{"blue", "green"} {
			r.exec("CREATE SCHEMA " + schema)
			r.parameters = "&search_path=" + schema + ",public"
			require.NoError(t, r.consume(r.pool(1), owned[0], func(tx *sql.Tx, c *shardsql.Cursor) error { return takeUpTo(5, owned[0], c, execIn(tx)) }))
		}
		r.requireEachOnce(5)
	})
}

func TestCursorQueryWithACounterAllowsNoLateCommitAndUsesItsIndex(t *testing.T) {
	impatient := []target{sqliteFile, mysql8, mariadb, postgres15}
	impatient[3].parameters = "&lock_timeout=1000"
	impatient[1].parameters = "innodb_lock_wait_timeout=1"
	impatient[2].parameters = "innodb_lock_wait_timeout=1"
	each(t, impatient, func(t *testing.T, r *rig) {
		for _, statement := range cursorRecipe(t, "With a counter: the tables") {
			r.exec(statement)
		}
		produce := cursorRecipe(t, "With a counter: insert", "${bucket}", "69", "${payload}", "'p'")
		for range 2 {
			tx, err := r.db.Begin()
			require.NoError(t, err)
			for _, statement := range produce {
				require.NoError(t, execIn(tx)(statement))
			}
			_, err = r.db.Exec(produce[0])
			require.Regexp(t, "Lock wait timeout|55P03|database is locked", err, "a later producer cannot overtake")
			require.NoError(t, tx.Commit())
		}
		r.exec("INSERT INTO events (id, bucket) " + eventsOfOtherShards)
		batch := cursorRecipe(t, "A batch", "${buckets}", "5, 69, 133, 197", "${id}", "1")[0]
		require.Equal(t, [][]string{{"69", "2", "p"}}, r.cells(batch))
		if r.isPostgres() {
			r.exec("ANALYZE events")
			batch = cursorRecipe(t, "PostgreSQL: a batch")[0]
			require.Equal(t, [][]string{{"69", "2", "p"}}, r.cells(batch, 5, 64, 1))
			require.Regexp(t, `events_by_bucket.*Index Cond: \(\(bucket = .*id >`, fmt.Sprint(r.cells("EXPLAIN "+batch, 5, 64, 1)))
			return
		}
		explain, usesIndex := "EXPLAIN FORMAT=JSON ", `"key": "events_by_bucket"`
		if r.isSQLite() {
			explain, usesIndex = "EXPLAIN QUERY PLAN ", "USING INDEX events_by_bucket"
		}
		require.Contains(t, fmt.Sprint(r.cells(explain+batch)), usesIndex)
	})
}
