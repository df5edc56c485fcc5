//go:build full

package replication

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/internal/testing/testenv"
	"github.com/weir-project/weir/jepsen/database"
)

// yenServer returns a database on a new server whose currency has no decimals.
func yenServer(t *testing.T) *db {
	locales, err := os.MkdirTemp("", "weir-locales-") //nolint:usetesting // the server's account cannot enter the test's own directory
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, os.RemoveAll(locales)) })
	require.NoError(t, os.Chmod(locales, 0o755))
	out, err := exec.Command(testenv.Program(t, "localedef"), "-i", "ja_JP", "-f", "UTF-8", filepath.Join(locales, "ja_JP.UTF-8")).CombinedOutput()
	require.NoError(t, err, "%s", out)
	server, err := database.StartWith(t.Context(), database.Logical, database.Options{
		Env: []string{"LOCPATH=" + locales + ":/usr/lib/locale"}, Args: []string{"-c", "lc_monetary=ja_JP.UTF-8"},
	})
	if err != nil {
		database.SkipOrFail(t, err)
	}
	t.Cleanup(func() { require.NoError(t, server.Stop()) })
	at, err := server.Create(t.Context(), "app")
	require.NoError(t, err)
	return open(t, postgres15, at)
}

func TestMoneyKeepsItsAmountOrItsTableIsRefused(t *testing.T) {
	parallelWide(t)
	c, source := sharedCluster(t), yenServer(t)
	yenSink, dollarSink, textSink := source.sibling(t, ""), newDB(t, postgres), newDB(t, sqlite)
	c.install(t, source).exec(t, orders, `CREATE DOMAIN price AS money; CREATE TYPE offer AS (n int, price price[]);
		CREATE TABLE prices (id int PRIMARY KEY, v price); INSERT INTO prices VALUES (1, 1000); CREATE TABLE offers (id int PRIMARY KEY, v offer)`)
	for _, refused := range []struct {
		sink  *db
		table string
	}{{textSink, "prices"}, {dollarSink, "prices"}, {yenSink, "offers"}} {
		_, create := c.plan(source, refused.sink, "--table", refused.table)
		require.Contains(t, c.rejected(t, create...).Message, "table public."+refused.table+" has money in column v")
	}

	source.exec(t, "CREATE TABLE labels (id int PRIMARY KEY, v money); INSERT INTO labels VALUES (1, 1000)")
	yenSink.exec(t, "CREATE TABLE labels (id int PRIMARY KEY, v text)")
	equal, text := c.create(t, source, yenSink, tableFlags("prices", "orders", "labels")...), c.create(t, source, textSink, "--table", "orders")
	require.Contains(t, equal.awaitSkipped(t, "labels").Detail, "would store money as text")
	yenSink.exec(t, "ALTER TABLE labels ALTER v TYPE money USING NULL")
	equal.run(t, "table", "copy", equal.name, "--table", "labels")
	equal.wait(t)
	text.wait(t)
	source.exec(t, "INSERT INTO prices VALUES (2, 5)", "ALTER TABLE orders ADD fee money DEFAULT 300")
	equal.wait(t)
	require.Equal(t, "1005 300", yenSink.value(t, "SELECT sum(v)::numeric || ' ' || (SELECT max(fee)::numeric FROM orders) FROM prices"))
	require.Equal(t, "TABLE_NOT_REPLICABLE", text.awaitSkipped(t, "orders").Reason)
	require.Equal(t, "0", textSink.value(t, "SELECT count(*) FROM pragma_table_info('orders') WHERE name = 'fee'"))

	source.exec(t, "ALTER TABLE orders ALTER fee DROP DEFAULT, ALTER fee TYPE numeric")
	text.awaitEqual(t, "orders")

	// A changefeed that has been accepted is checked again whenever its readers start.
	equal.pause(t)
	yenSink.exec(t, "ALTER DATABASE "+yenSink.at.Name+" SET lc_monetary = 'C'")
	equal.run(t, "changefeed", "resume", equal.name)
	require.Contains(t, equal.awaitSkipped(t, "prices").Detail, "0 decimals")
}
