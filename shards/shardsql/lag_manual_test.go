//go:build full

package shardsql_test

import (
	"os"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// lagsBy runs the manual's query that begins with a comment, and returns whole hours by shard.
func (r *rig) lagsBy(comment string, args ...any) map[string]int {
	page, err := os.ReadFile("../../docs/shards/lag.md")
	require.NoError(r.t, err)
	_, rest, found := strings.Cut(string(page), "-- "+comment+"\n")
	require.True(r.t, found)
	query, _, _ := strings.Cut(rest, "\n```")
	hours := map[string]int{}
	for _, row := range r.cells(query, args...) {
		seconds, err := strconv.ParseFloat(row[1], 64)
		require.NoError(r.t, err)
		hours[row[0]] = int(seconds / 3600)
	}
	return hours
}

func TestTheManualsQueriesForTheLag(t *testing.T) {
	each(t, []target{postgres15}, func(t *testing.T, r *rig) {
		r.exec("CREATE FUNCTION ago(hours int) RETURNS timestamptz LANGUAGE sql RETURN now() - hours * interval '1 hour'")
		numbers, counts := []int{0, 1, 3}, []int{2, 4, 4} // in the middle of a resize

		r.exec("CREATE TABLE outbox (hash, created) AS VALUES (2, ago(3)), (4, ago(1)), (5, ago(2))")
		require.Equal(t, map[string]int{"0": 3, "1": 2}, r.lagsBy("The age of the oldest event", numbers, counts))

		r.exec("CREATE TABLE events (id, bucket, created) AS VALUES (1, 1, ago(9)), (2, 3, ago(8)), (3, 0, ago(7)), (4, 5, ago(6)), (5, 7, ago(5))")
		r.exec(`CREATE TABLE weir_shard_cursor (group_name, cursor_name, shard_count, shard, last_id) AS VALUES
			('g', 'c', -1, 'origin', 0), ('g', 'c', 2, '1', 2), ('g', 'c', 4, '3', 5), ('g', 'other', 1, '0', 9)`)
		require.Equal(t, map[string]int{"0": 7, "1": 6},
			r.lagsBy("The age of the oldest event that the cursor has not passed", numbers, counts, "g", "c"))

		r.exec(`CREATE TABLE jobs (shard, state, created, finished) AS VALUES
			('backlog', 'new', ago(9), NULL), ('backlog', 'done', ago(9), ago(1)), ('never', 'claimed', ago(4), NULL),
			('gave up', 'done', ago(9), ago(8)), ('gave up', 'dead', ago(3), ago(2)),
			('recovered', 'dead', ago(3), ago(2)), ('recovered', 'done', ago(2), ago(1))`)
		require.Equal(t, map[string]int{"backlog": 1, "never": 4, "gave up": 3}, r.lagsBy("The time for which jobs have waited without any success"))
	})
}
