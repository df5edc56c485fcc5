//go:build full

package replication

import (
	"fmt"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/internal/testing/process"
)

// memoryLimit is the most that an agent may use, in MiB, unless single rows are large.
const memoryLimit = 512

// isolated returns a cluster whose agents may be killed, and a source whose WAL no other test has to read. In the nightly run
// the test has the machine to itself.
func isolated(t *testing.T, version product, queries ...string) (c *testCluster, source *db) {
	if !nightly {
		t.Parallel()
	}
	c = ownCluster(t, process.Weir(t))
	source, _ = ownServer(t, version)
	c.install(t, source).exec(t, queries...)
	return c, source
}

// written counts the row changes that the sink has accepted for a table.
func written(t *testing.T, sink *db, table string) string {
	return sink.value(t, "SELECT sum(row_count) FROM weir_ledger WHERE op = 'write' AND table_name LIKE '%"+table+"'")
}

const blockedWriters = "SELECT least(count(*), 1) FROM pg_stat_activity WHERE datname = current_database() AND wait_event_type = 'Lock'"

// obstacle blocks any transaction that writes a key at the sink, until the returned function is called.
func obstacle(t *testing.T, sink *db, table string, id int) (release func()) {
	tx, err := sink.pool.BeginTx(t.Context(), nil)
	require.NoError(t, err)
	_, err = tx.Exec(fmt.Sprintf("INSERT INTO %s (id) VALUES (%d)", table, id))
	require.NoError(t, err)
	return func() { require.NoError(t, tx.Rollback()) }
}

func TestCopyResumes(t *testing.T) {
	rows := sized(120_000, 1_200_000)
	const create = "CREATE TABLE big (id int PRIMARY KEY, v text)"
	c, source := isolated(t, postgres15, create, fmt.Sprintf("INSERT INTO big SELECT n, md5(n::text) FROM generate_series(1, %d) n", rows),
		"ANALYZE big")
	sink := newDB(t, postgres)
	sink.exec(t, create)
	var f *feed
	interruptions := []struct {
		name string
		do   func(d dispatcher)
	}{
		{"move", func(d dispatcher) {
			c.run(t, "operator", "move", strconv.Itoa(d.ID), "--to", map[string]string{"n1": "n2", "n2": "n1"}[d.Node], "--wait")
		}},
		{"pause", func(dispatcher) {
			f.pause(t)
			c.run(t, "changefeed", "resume", f.name)
		}},
		{"drain", func(d dispatcher) {
			c.run(t, "node", "drain", d.Node, "--wait")
			c.run(t, "node", "clear", d.Node)
		}},
		{"crash", func(d dispatcher) { c.crash(t, d.Node) }},
		{"split", func(d dispatcher) {
			c.run(t, "operator", "split", strconv.Itoa(d.ID), "--key", strconv.Itoa(rows*9/10), "--wait")
		}},
	}
	var releases []func()
	for i := range interruptions {
		releases = append(releases, obstacle(t, sink, "big", (i+1)*rows/6))
	}
	f = c.create(t, source, sink.with("ledger=true"), "--table", "big")
	for i, interruption := range interruptions {
		sink.await(t, fmt.Sprintf("SELECT (count(*) > %d)::text FROM big", i*rows/6), "true")
		sink.await(t, blockedWriters, "1")
		if i == 0 {
			f.await(t, func(s status) error {
				if len(s.Copies) != 1 || s.Copies[0].Rows == 0 || s.Copies[0].Total < int64(rows/2) {
					return fmt.Errorf("the progress is %+v", s.Copies)
				}
				return nil
			})
		}
		t.Logf("%s at row %s", interruption.name, sink.value(t, "SELECT count(*) FROM big"))
		interruption.do(f.owner(t, "big"))
		releases[i]()
	}
	f.awaitWatermark(t)
	const digest = "SELECT count(*) || ' ' || sum(hashtext(id || v)) FROM big"
	require.Equal(t, source.value(t, digest), sink.value(t, digest))
	require.Equal(t, strconv.Itoa(rows), written(t, sink, "big"), "each row is copied once")
	t.Logf("%d rows; peak agent memory %d MiB", rows, c.notePeak(t))
	require.Less(t, c.peak, memoryLimit)
}

func TestLargeValue(t *testing.T) {
	megabytes := sized(17, 200)
	insert := func(id int) string {
		return fmt.Sprintf("INSERT INTO files VALUES (%d, convert_to(repeat(md5('%[1]d'), %d), 'UTF8'))", id, megabytes*1_000_000/32)
	}
	c, source := isolated(t, postgres15, orders, "CREATE TABLE files (id int PRIMARY KEY, body bytea)", insert(1))
	f := c.create(t, source, newDB(t, postgres), "--table", "files", "--table", "orders")
	const digest = "SELECT string_agg(id || ' ' || md5(body), ', ' ORDER BY id) FROM files"
	f.awaitWatermark(t)
	source.exec(t, insert(2), "INSERT INTO orders VALUES (3, 'later')")
	f.awaitWatermark(t)
	source.exec(t, insert(3))
	c.crash(t, f.owner(t, "files").Node)
	f.awaitWatermark(t)
	require.Equal(t, source.value(t, digest), f.sink.value(t, digest))
	f.awaitEqual(t, "orders")
	t.Logf("values of %d MB; peak agent memory %d MiB", megabytes, c.notePeak(t))
}

func TestLargeTransaction(t *testing.T) {
	rows := sized(300_000, 10_000_000)
	c, source := isolated(t, sized(postgres15, postgres18), "CREATE TABLE narrow (id int PRIMARY KEY, v int)")
	sink := newDB(t, postgres)
	f := c.create(t, source, sink, "--table", fmt.Sprintf("narrow,at=%d", rows/2+1))
	f.awaitWatermark(t) // a copy, unlike the stream, may split a transaction
	release := obstacle(t, sink, "narrow", rows/10)
	source.exec(t, fmt.Sprintf("INSERT INTO narrow SELECT n, -n FROM generate_series(1, %d) n", rows))
	began, crashed := time.Now(), false
	eventually(t, 10*waitLimit, func() error {
		if !crashed && sink.value(t, blockedWriters) == "1" { // the first span is in the middle of the transaction
			c.crash(t, f.owner(t, "narrow").Node)
			release()
			crashed = true
		}
		count := sink.value(t, "SELECT count(*) FROM narrow")
		require.Contains(t, []string{"0", strconv.Itoa(rows / 2), strconv.Itoa(rows)}, count, "a span's rows appear at once")
		if s := f.status(t); count != strconv.Itoa(rows) {
			require.Equal(t, "running", s.Status, s.Detail)
			require.Empty(t, s.Skipped)
			return fmt.Errorf("the sink has %s rows", count)
		}
		return nil
	})
	require.Equal(t, "0", sink.value(t, "SELECT count(*) FROM narrow WHERE v IS DISTINCT FROM -id"))
	t.Logf("%d rows in %v, with one crash; peak agent memory %d MiB", rows, time.Since(began).Round(time.Second), c.notePeak(t))
	require.Less(t, c.peak, memoryLimit)
}
