//go:build full

package replication

import (
	"fmt"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// ordersAs returns the statements that create a table like orders under another name.
func ordersAs(name string) string { return strings.ReplaceAll(orders, "orders", name) }

func (f *feed) awaitHealth(t *testing.T, want string) {
	t.Helper()
	f.await(t, func(s status) error {
		if s.Health != want {
			return fmt.Errorf("the health is %s, want %s", s.Health, want)
		}
		return nil
	})
}

func TestEarlierSchemaChangesLeaveAnAddedTableAlone(t *testing.T) {
	for _, plugin := range []string{"pgoutput", "wal2json"} {
		t.Run(plugin, func(t *testing.T) {
			c, source, sink := pair(t, orders, ordersAs("before_rename"), ordersAs("altered"), ordersAs("truncated"), ordersAs("replaced"))
			f := c.create(t, source.with("plugin="+plugin), sink, "--table", "orders", "--table", "before_rename")
			f.awaitEqual(t, "orders", "before_rename")

			// A reader at the sink holds the trigger at the first schema change until the added tables have been copied.
			reader, err := sink.pool.Begin()
			require.NoError(t, err)
			_, err = reader.Exec("LOCK orders IN ACCESS SHARE MODE")
			require.NoError(t, err)
			source.exec(t, "ALTER TABLE orders ADD note text",
				"CREATE TABLE created (id int PRIMARY KEY)", "INSERT INTO created VALUES (1)",
				"ALTER TABLE altered ALTER id TYPE bigint",
				"TRUNCATE truncated", "INSERT INTO truncated VALUES (3, 'c')",
				"DROP TABLE replaced", "CREATE TABLE replaced (id int PRIMARY KEY)", "INSERT INTO replaced VALUES (4)",
				"ALTER TABLE before_rename RENAME TO renamed")
			added := []string{"created", "altered", "truncated", "replaced", "renamed"}
			c.run(t, append([]string{"table", "add", f.name}, tableFlags(added...)...)...)
			f.awaitEqual(t, added...)
			require.NoError(t, reader.Rollback())

			f.awaitWatermark(t)
			require.NoError(t, compare(source, sink))
			sink.requireTables(t, append(added, "orders")...)
		})
	}
}

func TestARemovedSpanIsReportedAndNotEmptied(t *testing.T) {
	c, source, sink := pair(t, orders)
	f := c.create(t, source, sink, "--table", "orders,at=2")
	f.awaitEqual(t)
	c.run(t, "operator", "remove", strconv.Itoa(f.owner(t, "orders").ID), "--wait")
	r := c.rejected(t, "table", "copy", f.name, "--table", "orders")
	require.Equal(t, "RANGE_NOT_REPLICATED", r.Reason)
	f.awaitHealth(t, "degraded")

	source.exec(t, "UPDATE orders SET v = 'changed'")
	for _, command := range advised.FindAllString(r.Message, -1) {
		f.follow(t, command)
	}
	f.awaitEqual(t)
	f.awaitHealth(t, "ok")
}

// The test opens the gap itself. The trigger dispatcher of a release 0.2.0 agent would do that at a barrier from before the
// table's start.
func TestADispatcherFindsAGapThatItWasNotToldOf(t *testing.T) {
	onlyNightly(t) // it waits for a periodic check
	c, source, sink := pair(t, orders)
	writer, err := source.pool.Begin()
	require.NoError(t, err)
	f := c.create(t, source, sink, "--table", "orders")
	f.awaitEqual(t)

	// An open writer holds a copy back, so that its gap can be saved.
	_, err = writer.Exec("LOCK orders IN ROW EXCLUSIVE MODE")
	require.NoError(t, err)
	c.run(t, "table", "copy", f.name, "--table", "orders")
	sink.await(t, "SELECT count(*) FROM weir_gaps", "1")
	sink.exec(t, "CREATE TABLE weir_saved AS TABLE weir_gaps")
	require.NoError(t, writer.Rollback())
	f.awaitEqual(t)
	f.awaitWatermark(t)

	sink.exec(t, "DELETE FROM orders; INSERT INTO weir_gaps TABLE weir_saved")
	f.awaitEqual(t, "orders")
}
