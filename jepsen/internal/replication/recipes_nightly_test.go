//go:build nightly

package replication

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestTheDocumentedConsistentReads(t *testing.T) {
	parallelWide(t)
	source, _ := ownServer(t, postgres15) // the WAL of other tests would add sync points
	sharedCluster(t).install(t, source).exec(t, "CREATE TABLE orders (id serial PRIMARY KEY); CREATE TABLE order_lines (id serial PRIMARY KEY)")
	feeds := fanOut(t, source, allSinks, "--table", "public.*", "--sync-point-every", "16384")
	requireSettled(t, feeds)
	for _, f := range feeds[1:] {
		f.sink.exec(t, "CREATE TABLE totals (ts text, orders int, order_lines int)", recipe(t, "CREATE TRIGGER"))
	}
	placeOrders(t, source)

	f := feeds[0]
	session, err := f.sink.pool.Conn(t.Context())
	require.NoError(t, err)
	defer session.Close() //nolint:errcheck // it returns to the pool
	hold := func(during func()) string {
		_, err := session.ExecContext(t.Context(), recipe(t, "LOCK TABLE weir_syncpoints"))
		require.NoError(t, err)
		count := f.sink.value(t, "SELECT count(*) FROM orders")
		during()
		require.Equal(t, count, f.sink.value(t, "SELECT count(*) FROM order_lines"))
		_, err = session.ExecContext(t.Context(), "COMMIT")
		require.NoError(t, err)
		return count
	}
	for _, wait := range []time.Duration{time.Second, 0, 0, 0, 20 * time.Second} { // the last outlasts the lease and the lock timeout
		hold(func() { time.Sleep(wait) })
	}
	count := hold(func() { f.pause(t) })
	require.Equal(t, [][]string{{count, count}}, f.sink.rows(t, "SELECT (SELECT count(*) FROM orders), count(*) FROM order_lines"))
	f.run(t, "changefeed", "resume", f.name)
	f.awaitWatermark(t)

	for _, f := range feeds[1:] {
		f.sink.await(t, "SELECT count(DISTINCT orders) > 10 FROM totals", "1")
		require.Empty(t, f.sink.rows(t, "SELECT * FROM totals WHERE orders <> order_lines"))
	}
}
