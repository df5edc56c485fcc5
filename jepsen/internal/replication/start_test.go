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
