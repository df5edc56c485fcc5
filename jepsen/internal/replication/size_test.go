//go:build full

package replication

import (
	"fmt"
	"strconv"
	"testing"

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

// A binary page that meets an existing row must be read again as text.
func TestCopyMergesWithARowInALaterPage(t *testing.T) {
	t.Parallel()
	const create = "CREATE TABLE big (id int PRIMARY KEY, v text)"
	c := sharedCluster(t)
	source, sink := c.install(t, newDB(t, postgres15)), newDB(t, postgres)
	source.exec(t, create, "INSERT INTO big SELECT n, md5(n::text) FROM generate_series(1, 4000) n")
	sink.exec(t, create, "INSERT INTO big VALUES (3500, 'old')")
	f := c.create(t, source, sink, "--table", "big", "--existing-rows", "merge")
	f.awaitWatermark(t)
	f.awaitEqual(t)
}
