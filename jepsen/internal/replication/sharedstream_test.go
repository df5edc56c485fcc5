//go:build nightly

package replication

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/internal/testing/process"
)

// Each changefeed has a table of its own, and all have the table "common". The load mostly inserts, so that no later change
// repairs a row that was lost.
func TestChangefeedsThatShareAStreamSurviveEachOther(t *testing.T) {
	const count = 6
	c := ownCluster(t, process.Weir(t))
	source, _ := ownServer(t, postgres15)
	c.install(t, source)
	source.exec(t, "CREATE TABLE common (id serial PRIMARY KEY, n int, twice int GENERATED ALWAYS AS (2 * n) STORED)")
	load := "INSERT INTO common (n) VALUES (1); UPDATE common SET n = n + 1 WHERE id = 1"
	for i := range count {
		source.exec(t, fmt.Sprintf("CREATE TABLE t%d (id serial PRIMARY KEY)", i))
		load += fmt.Sprintf("; INSERT INTO t%d DEFAULT VALUES", i)
	}
	stopLoad := repeatQuery(t, source, load)
	var feeds []*feed
	for i := range count {
		flags := append(tableFlags("common", fmt.Sprint("t", i)), "--new-tables", "ignore")
		feeds = append(feeds, c.create(t, source, newDB(t, postgres), flags...))
	}
	settle := func(running []*feed) {
		t.Helper()
		for _, f := range running {
			f.awaitWatermark(t)
		}
		source.await(t, fmt.Sprintf("SELECT (count(*) <= %d)::int FROM pg_stat_replication", len(c.Agents)), "1")
	}
	settle(feeds)

	source.exec(t, "TRUNCATE t0, t1", "ALTER TABLE t2 ADD a int; UPDATE t2 SET a = id; ALTER TABLE t2 ADD b int")
	feeds[0].pause(t)
	c.run(t, "table", "add", feeds[1].name, "--table", "t3")
	settle(feeds[1:])
	c.run(t, "changefeed", "resume", feeds[0].name)
	for _, agent := range c.Agents {
		c.crash(t, agent.Name)
		settle(feeds)
	}
	source.exec(t, "SELECT pg_terminate_backend(pid) FROM pg_stat_replication")
	settle(feeds)

	removed, damaged, intact := feeds[count-1], feeds[count-2], feeds[:count-2]
	c.run(t, "changefeed", "remove", removed.name)
	settle(intact)
	source.exec(t, "DROP PUBLICATION "+source.value(t, "SELECT pubname FROM pg_publication WHERE pubname ~ '_"+damaged.name+"_'"))
	require.EventuallyWithT(t, func(c *assert.CollectT) {
		require.Equal(c, "PUBLICATION_LOST", damaged.status(t).Reason)
	}, waitLimit, 200*time.Millisecond)
	settle(intact)

	stopLoad()
	for _, f := range intact {
		f.awaitWatermark(t)
		require.Empty(t, f.status(t).Skipped)
		t.Logf("%s: %d rows are verified", f.name, f.requireVerified(t).Rows)
	}
}

// repeatQuery runs a query in the background until stop is called or the test ends.
func repeatQuery(t *testing.T, d *db, query string) (stop func()) {
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	running.Go(func() {
		for ctx.Err() == nil {
			if _, err := d.query("DO $$ BEGIN " + query + "; END $$"); err != nil {
				t.Errorf("the load has failed: %v", err)
				return
			}
			time.Sleep(20 * time.Millisecond)
		}
	})
	stop = func() {
		cancel()
		running.Wait()
	}
	t.Cleanup(stop)
	return stop
}
