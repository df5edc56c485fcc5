//go:build nightly

package operations

import (
	"bytes"
	"context"
	"database/sql"
	"errors"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

const shop = repository + "/cmd/weir/internal/demo/shop"

// startShopFeed replicates the shop log up to its first schema change. finish appends the rest to the source.
func (c *testCluster) startShopFeed(sink string) (finish func()) {
	log, err := exec.Command("gzip", "-dc", shop+".wal2json.ndjson.gz").Output()
	require.NoError(c.t, err)
	head, _, found := bytes.Cut(log, []byte(`"prefix":"ddl"`))
	require.True(c.t, found)
	end := bytes.LastIndex(head, []byte(`{"action":"B"`))
	source, err := os.Create(workPath("shop.wal2json"))
	require.NoError(c.t, err)
	_, err = source.Write(log[:end])
	require.NoError(c.t, err)
	c.weir("changefeed", "create", "shop", "--source=wal2json:"+source.Name()+"?follow=true", "--sink="+sink, "--timeout=1m",
		"--table=pgbench_accounts,split=2", "--table=pgbench_branches", "--table=pgbench_tellers", "--table=pgbench_history")
	c.awaitRunning("shop")
	return func() {
		_, err := source.Write(log[end:])
		require.NoError(c.t, errors.Join(err, source.Close()))
	}
}

// verifyShop compares the sink with the dump that was taken of the source after the log was recorded.
func verifyShop(t *testing.T, sink *sql.DB) {
	tables := []string{"orders", "pgbench_accounts", "pgbench_branches", "pgbench_history", "pgbench_tellers"}
	rows := 0
	for _, table := range tables {
		dump, err := exec.Command("tar", "xzOf", shop+".final.tar.gz", "./"+table+".csv").Output()
		require.NoError(t, err)
		lines := strings.Split(strings.TrimSpace(string(dump)), "\n")
		query := "SELECT concat(" + strings.ReplaceAll(lines[0], ",", ", ',', ") + ") FROM set_config('TimeZone', 'UTC', true), " + table
		want := slices.Sorted(slices.Values(lines[1:]))
		eventually(t, func(_ context.Context, t *assert.CollectT) {
			require.Equal(t, tables, userTables(t, sink))
			require.Equal(t, want, slices.Sorted(slices.Values(column(t, sink, query))), table)
		})
		rows += len(want)
	}
	count(t, "rows equal to the shop's final tables", rows, 8000)
}

func (c *testCluster) awaitEndOfShop() {
	const lastCommit = 0x53C4B60
	eventually(c.t, func(ctx context.Context, t *assert.CollectT) {
		feed, err := c.api.Changefeed(ctx, "shop", nil)
		require.NoError(t, err)
		require.GreaterOrEqual(t, feed.GetWatermark().GetTs(), uint64(lastCommit), "%v", feed)
	})
}
