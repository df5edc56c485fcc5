//go:build nightly

package operations

import (
	"encoding/json"
	"fmt"
	"os"
	"slices"
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"
)

const (
	// lightRate leaves processor time for the tests that run in parallel.
	lightRate  = 100
	backupFile = "weir.backup"
)

func TestRestoreTwice(t *testing.T) {
	t.Parallel()
	isolated(t, restoreTwice)
}

// restoreTwice restores a backup that sources and sinks have left behind, with and without schema changes in between.
func restoreTwice(t *testing.T) {
	c, pg := startTLSCluster(t), startPostgres(t)
	file, shopSink := c.startFileFeed(), pg.create("shop")
	finishShop := c.startShopFeed(pg.uri("shop") + "&ledger=true")
	steady, altered := pg.newPair("steady", "orders"), pg.newPair("altered", "orders", "renamed", "dropped")
	c.replicate(pg, steady)
	c.replicate(pg, altered)
	load := c.startLightLoad()
	load.runFor(3)

	index, hash := c.backUp()

	load.runFor(3)
	load.stop()
	require.Empty(t, load.failures)
	file.truncate()
	finishShop()
	altered.createTable("created")
	altered.exec("ALTER TABLE orders ADD COLUMN note text DEFAULT 'new'", "ALTER TABLE renamed RENAME TO new_name", "DROP TABLE dropped")
	steady.awaitSlotAdvance()
	altered.awaitSlotAdvance()
	verifyShop(t, shopSink)
	file.verify()

	sinks := []*fencedSink{
		sqliteSink(t, "file"), sqliteSink(t, "moved"),
		postgresSink("shop", shopSink), postgresSink("steady", steady.sink), postgresSink("altered", altered.sink),
	}
	generations := []uint64{c.status().GetGeneration()}
	for round := range 2 {
		c.kill(founders...)
		c.rejectsDamagedBackups("s1.data")
		for _, id := range founders {
			require.NoError(t, os.RemoveAll(workPath(id+".data")))
		}
		// The first restore also loses the agents; the second finds them running.
		if round == 0 {
			c.kill(agents...)
		}
		for _, sink := range sinks {
			sink.collectTokens(t)
		}
		steady.change()
		altered.change()

		c.weir("server", "restore", "--id=s1", "--data=s1.data", backupFile)
		require.Equal(t, hash, c.hashAt(index, "--data-dir=s1.data"), "the restored state")
		c.startServer("s1", os.Getenv(binaryVar), "s1.data", "--peer", c.peer("s1"))
		c.join("s2", "s2.data")
		c.join("s3", "s3.data")
		c.awaitVoters(founders...)
		for _, name := range agents {
			if round == 0 {
				require.NoError(t, os.RemoveAll(workPath(name+".data")))
				c.restart(name, os.Getenv(binaryVar))
			}
		}
		generations = append(generations, c.status().GetGeneration())
		require.Greater(t, generations[round+1], generations[round])
		kept, absent := load.verify(index)
		count(t, "verdicts from before the backup found unchanged", kept, 3*lightRate)
		count(t, "verdicts from after the backup absent", absent, 2*lightRate)

		file.verify()
		c.awaitEndOfShop()
		verifyShop(t, shopSink)
		for _, d := range []*pair{steady, altered} {
			count(t, "rows equal in source and sink of "+d.name, d.verify(), 100)
		}
		for _, sink := range sinks {
			count(t, "older tokens rejected by the sink of "+sink.changefeed, c.tryOlderTokens(sink), 3*(round+1))
		}
	}
	count(t, "restores from one file", len(generations)-1, 2)
}

// replicate creates a changefeed of all tables of the source.
func (c *testCluster) replicate(pg *postgres, d *pair) {
	c.weir("source", "install", pg.uri(d.name))
	args := []string{"changefeed", "create", d.name, "--source", pg.uri(d.name), "--sink", pg.uri(d.name+"_copy") + "&ledger=true", "--timeout=1m"}
	for _, table := range userTables(c.t, d.source) {
		args = append(args, "--table", table+",at=50")
	}
	c.weir(args...)
	d.verify()
}

// backUp returns the backup's log index, and the state hash that the running cluster had there.
func (c *testCluster) backUp() (index uint64, hash string) {
	c.weir("backup", "create", backupFile)
	var backup struct {
		Index uint64
		Hash  string `json:"state_hash"`
	}
	require.NoError(c.t, json.Unmarshal([]byte(c.weir("backup", "verify", backupFile, "-o", "json")), &backup))
	require.Equal(c.t, c.hashAt(backup.Index), backup.Hash)
	return backup.Index, backup.Hash
}

func (c *testCluster) hashAt(index uint64, flags ...string) string {
	var state struct{ Hash string }
	output := c.weir(append([]string{"log", "replay", "-o", "json", "--to", strconv.FormatUint(index, 10)}, flags...)...)
	require.NoError(c.t, json.Unmarshal([]byte(output), &state), output)
	require.NotEmpty(c.t, state.Hash)
	return state.Hash
}

// rejectsDamagedBackups checks that neither a new nor an existing data directory is changed by a rejected restore.
func (c *testCluster) rejectsDamagedBackups(existing string) {
	good, before := []byte(readFile(c.t, workPath(backupFile))), checksums(c.t, existing)
	damaged := map[string][]byte{"a byte appended": append(slices.Clone(good), 0)}
	for _, at := range []int{0, 5, 12, 40, len(good) / 3, len(good) / 2, len(good) - 9, len(good) - 1} {
		flipped := slices.Clone(good)
		flipped[at] ^= 1
		damaged[fmt.Sprint("a bit flipped at ", at)], damaged[fmt.Sprint("truncated at ", at)] = flipped, good[:at]
	}
	require.NoError(c.t, os.MkdirAll(workPath("empty"), 0o700))
	for how, content := range damaged {
		require.NoError(c.t, os.WriteFile(workPath("damaged.backup"), content, 0o600))
		for _, command := range [][]string{{"backup", "verify"}, {"server", "restore", "--id=s1", "--data=empty/new"}} {
			output, code := c.try(append(command, "damaged.backup")...)
			require.NotZero(c.t, code, "%s: %s", how, output)
			require.Contains(c.t, output, "damaged.backup", how)
		}
		created, err := os.ReadDir(workPath("empty"))
		require.NoError(c.t, err)
		require.Empty(c.t, created, how)
	}
	for _, file := range []string{"damaged.backup", backupFile} {
		output, code := c.try("server", "restore", "--id=s1", "--data="+existing, file)
		require.NotZero(c.t, code, output)
	}
	require.Equal(c.t, before, checksums(c.t, existing))
	count(c.t, "damaged backups rejected", len(damaged), 17)
}
