//go:build nightly

package replication

import (
	"os/exec"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/internal/testing/process"
	"github.com/weir-project/weir/internal/testing/testenv"
	"github.com/weir-project/weir/jepsen/internal/release"
)

// tool returns a command of a PostgreSQL client program for the database.
func (d *db) tool(t *testing.T, name string, args ...string) *exec.Cmd {
	program, err := kinds[d.product].Program(name)
	if err != nil {
		testenv.Missing(t, name+" is not installed; `make databases` installs it")
	}
	return exec.Command(program, append([]string{"-h", "127.0.0.1", "-p", strconv.Itoa(d.at.Port), "-U", d.at.User, "-d", d.at.Name}, args...)...)
}

func TestRepackAtTheSinkCausesNoCopy(t *testing.T) {
	c, source, sink := pair(t, manyRows("t"))
	f := c.create(t, source, sink, "--table", "t")
	f.wait(t)
	sink.exec(t, "CREATE EXTENSION pg_repack")
	// pg_repack creates its trigger, and then waits for the transactions that are open.
	finish := sink.begin(t, "SELECT")
	repack := sink.tool(t, "pg_repack", "--no-kill-backend", "--table", "t")
	require.NoError(t, repack.Start())
	sink.await(t, "SELECT count(*) FROM pg_trigger WHERE tgname = 'repack_trigger'", "1")
	source.exec(t, "UPDATE t SET v = 'b' WHERE id = 1500")
	f.awaitEqual(t)
	finish("SELECT")
	require.NoError(t, repack.Wait())
	f.requireEqualAfterWait(t)
	require.Empty(t, f.lastCopy(t, "t"))
	require.Equal(t, "ok", f.status(t).Health)
}

func TestAnOlderDumpIsRepaired(t *testing.T) {
	for name, flags := range map[string][]string{"of a table": {"-t", "t"}, "with its registration": {"-t", "t", "-t", "weir_tables"}, "of everything": nil} {
		t.Run(name, func(t *testing.T) {
			c, source, sink := pair(t, manyRows("t"))
			f := c.create(t, source, sink, "--table", "t")
			f.wait(t)
			dump, err := sink.tool(t, "pg_dump", append(flags, "--clean")...).Output()
			require.NoError(t, err)
			source.exec(t, "UPDATE t SET v = 'b' WHERE id = 1500")
			f.wait(t)
			f.pause(t)
			restore := sink.tool(t, "psql", "-X", "-v", "ON_ERROR_STOP=1")
			restore.Stdin = strings.NewReader(string(dump))
			out, err := restore.CombinedOutput()
			require.NoError(t, err, "%s", out)
			f.run(t, "changefeed", "resume", f.name)
			if _, err := f.try(t, "changefeed", "wait", f.name); err != nil && flags == nil { // the source may have released the WAL
				require.Equal(t, "SINK_DIVERGED", f.status(t).Reason)
				return
			}
			f.requireEqualAfterWait(t)
		})
	}
}

func TestReplicasOfRelease040GetTheirIdentityWithoutACopy(t *testing.T) {
	t.Parallel()
	old, err := release.Find("0.4.0")
	require.NoError(t, err)
	binary, err := old.Build(t.Context())
	require.NoError(t, err)
	c := ownCluster(t, binary)
	source := c.install(t, newDB(t, postgres15))
	source.exec(t, manyRows("kept"), manyRows("replaced"))
	var feeds []*feed
	for _, p := range []product{postgres, mariadb, sqlite} {
		feeds = append(feeds, c.create(t, source, newDB(t, p), "--table", "public.*"))
	}
	requireEqual := func() {
		t.Helper()
		for _, f := range feeds {
			f.wait(t)
			require.NoError(t, compare(source, f.sink))
			require.Empty(t, f.lastCopy(t, "kept"), f.sink.product)
		}
	}
	replace := func(feeds ...*feed) {
		for _, f := range feeds {
			f.sink.exec(t, "CREATE TABLE dump (id int PRIMARY KEY, v text)", "INSERT INTO dump SELECT * FROM replaced WHERE id < 1500",
				"DROP TABLE replaced", "ALTER TABLE dump RENAME TO replaced")
		}
	}
	requireEqual()

	for _, p := range c.Processes() {
		p.Stop(waitLimit)
	}
	replace(feeds[0]) // at PostgreSQL, the release has left the replica's file in its stamp
	for _, p := range c.Processes() {
		p.SetBinary(process.Weir(t))
		require.NoError(t, p.Start())
	}
	c.awaitAgents(t)
	requireEqual()
	replace(feeds...)
	requireEqual()
}
