//go:build full

package replication

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestASyncPointShowsNoValueThatWasLookedUpLater(t *testing.T) {
	t.Parallel()
	c := sharedCluster(t)
	source, sink := c.install(t, newDB(t, postgres15)), newDB(t, sqlite)
	source.exec(t, `CREATE TABLE lines (id int PRIMARY KEY, quantity int, total int GENERATED ALWAYS AS (10 * quantity) STORED);
		INSERT INTO lines VALUES (1, 1)`)
	const every = 1 << 20
	passSyncPoint := fmt.Sprintf("SELECT pg_logical_emit_message(true, 'noise', repeat('x', %d))", every)
	f := c.create(t, source, sink, "--table", "lines", "--sync-point-every", fmt.Sprint(every))
	f.wait(t)
	f.pause(t)
	sink.exec(t, "CREATE TABLE seen (quantity, total)",
		"CREATE TRIGGER look AFTER INSERT ON weir_syncpoints BEGIN INSERT INTO seen SELECT quantity, total FROM lines; END")
	// The first sync point follows a row that nothing changes later, and the second one a row that is changed again.
	source.exec(t, "INSERT INTO lines VALUES (2, 7)", passSyncPoint, "UPDATE lines SET quantity = 2 WHERE id = 1", passSyncPoint,
		"UPDATE lines SET quantity = 3 WHERE id = 1")
	f.run(t, "changefeed", "resume", f.name)
	f.wait(t)
	source.exec(t, passSyncPoint)
	f.wait(t)
	require.Equal(t, [][]string{{"1", "10"}, {"3", "30"}, {"7", "70"}}, sink.rows(t, "SELECT DISTINCT quantity, total FROM seen ORDER BY 1"))
	require.Equal(t, "1", sink.value(t, `SELECT count(*) > 0 FROM seen a JOIN seen b ON b.rowid = a.rowid + 1
		WHERE a.quantity = 1 AND b.quantity = 7`), "a lookup that has found nothing newer has cost a sync point")
}
