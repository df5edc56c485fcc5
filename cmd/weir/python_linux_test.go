//go:build nightly

package main

import (
	"database/sql"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/internal/testing/process"
	"github.com/weir-project/weir/jepsen/database"
)

// remoteCluster is three servers and three agents over TLS. Only the agents have the password of source and sink.
type remoteCluster struct {
	t            *testing.T
	dir, servers string
	postgres     *database.Server
	source, sink string
	up, down     *sql.DB
	processes    map[string]*process.Process
}

func startRemoteCluster(t *testing.T) *remoteCluster {
	c := &remoteCluster{t: t, dir: t.TempDir(), processes: map[string]*process.Process{}}
	c.startDatabases()
	for _, line := range []string{"tls ca", "tls issue server s1 s2 s3", "tls issue agent n1 n2 n3", "tls issue operator ann", "tls issue reader bob"} {
		c.weir(0, line)
	}
	api, raft := process.FreeAddresses(t, 3), process.FreeAddresses(t, 3)
	peers := fmt.Sprintf(" --peer s1=%s=%s --peer s2=%s=%s --peer s3=%s=%s", raft[0], api[0], raft[1], api[1], raft[2], api[2])
	c.servers = strings.Join(api, ",")
	for _, i := range []string{"1", "2", "3"} {
		c.start("s"+i, "server", "--id s"+i+peers)
		c.start("n"+i, "agent", "--node n"+i+" --allow-host 127.0.0.1 --servers "+c.servers, "PGPASSWORD=agents-only")
	}
	c.await("three agents", func() bool { return strings.Count(c.weir(0, "node list"), " live ") == 3 })
	return c
}

func (c *remoteCluster) startDatabases() {
	t := c.t
	var err error
	c.postgres, err = database.Start(t.Context(), database.Logical)
	if err != nil {
		database.SkipOrFail(t, err)
	}
	t.Cleanup(func() { _, _ = c.postgres.Thaw(), c.postgres.Stop() })
	create := func(name string) (string, *sql.DB) {
		d, err := c.postgres.Create(t.Context(), name)
		require.NoError(t, err)
		db, err := d.Open()
		require.NoError(t, err)
		t.Cleanup(func() { _ = db.Close() })
		d.User = "agent"
		return d.URL(), db
	}
	c.source, c.up = create("up")
	c.sink, c.down = create("down")
	hba := queryText(c.up, "SHOW hba_file")
	rules, err := os.ReadFile(hba)
	require.NoError(t, err)
	require.NoError(t, os.WriteFile(hba, append([]byte("host all agent 127.0.0.1/32 scram-sha-256\n"), rules...), 0o600))
	_, err = c.up.Exec(`CREATE ROLE agent LOGIN SUPERUSER PASSWORD 'agents-only'; SELECT pg_reload_conf();
		CREATE TABLE accounts (id int PRIMARY KEY, balance int); INSERT INTO accounts SELECT i, i FROM generate_series(1, 2000) i;
		CREATE TABLE names (name text PRIMARY KEY); INSERT INTO names VALUES ('a'), ('z')`)
	require.NoError(t, err)
}

// queryText returns the query's only value, or its error.
func queryText(db *sql.DB, query string) (text string) {
	if err := db.QueryRow(query).Scan(&text); err != nil {
		return err.Error()
	}
	return text
}

// as gives a command a certificate and nothing else of the environment.
func (c *remoteCluster) as(certificate string, cmd *exec.Cmd, env ...string) *exec.Cmd {
	cmd.Dir = c.dir
	cmd.Env = append([]string{
		"HOME=" + c.dir, "WEIR_SERVERS=" + c.servers,
		"WEIR_TLS_CA=tls/ca.crt", "WEIR_TLS_CERT=tls/" + certificate + ".crt", "WEIR_TLS_KEY=tls/" + certificate + ".key",
	}, env...)
	return cmd
}

func (c *remoteCluster) start(name, role, flags string, env ...string) {
	cmd := process.Command(c.t, strings.Fields(role+" --data "+name+" "+flags)...)
	c.processes[name] = process.Launch(c.t, c.as(name+"."+role, cmd, env...))
}

func (c *remoteCluster) weir(code int, line string) string {
	c.t.Helper()
	if c.servers != "" {
		line += " --timeout 1m"
	}
	return process.Run(c.t, code, c.as("ann.operator", process.Command(c.t, strings.Fields(line)...)))
}

// python starts the example with Debian's interpreter, which has the gRPC packages.
func (c *remoteCluster) python(code int, args ...string) (wait func() string) {
	script, err := filepath.Abs("../../examples/python/demo.py")
	require.NoError(c.t, err)
	source, err := filepath.Abs("../../sdk/python/src")
	require.NoError(c.t, err)
	cmd := exec.CommandContext(c.t.Context(), "/usr/bin/python3", append([]string{"-B", script}, args...)...)
	p := process.Launch(c.t, c.as("ann.operator", cmd, "PYTHONPATH="+source))
	return func() string {
		c.t.Helper()
		p.RequireExit(c.t, code)
		return p.Output()
	}
}

func (c *remoteCluster) await(what string, done func() bool) {
	c.t.Helper()
	for deadline := time.Now().Add(process.WaitLimit); !done(); time.Sleep(100 * time.Millisecond) {
		require.True(c.t, time.Now().Before(deadline), "waiting for %s", what)
	}
}

func (c *remoteCluster) awaitFeed(text string) {
	c.t.Helper()
	c.await(text, func() bool { return strings.Contains(c.weir(0, "changefeed get shop"), text) })
}

func (c *remoteCluster) awaitEqual(table string) {
	c.t.Helper()
	query := "SELECT md5(string_agg(t::text, '' ORDER BY t::text)) FROM " + table + " t"
	want := queryText(c.up, query)
	require.Len(c.t, want, 32)
	c.await("equal rows in "+table, func() bool { return queryText(c.down, query) == want })
}

func (c *remoteCluster) slots() string {
	return queryText(c.up, "SELECT count(*) FROM pg_replication_slots")
}

func TestPythonClientLeavesNoSlot(t *testing.T) {
	c := startRemoteCluster(t)
	create := func(code int, table string) string {
		return c.python(code, "create", "shop", c.source, c.sink, table, "4")()
	}

	require.Contains(t, create(1, "acounts"), "UNKNOWN_TABLE")
	require.Contains(t, create(1, "accounts"), "NO_EVENT_TRIGGER")
	c.weir(0, "source install "+c.source)
	require.Contains(t, create(0, "accounts"), "created with 4 spans")
	c.awaitEqual("accounts")

	won := 0
	for round := 0; round < 5 && won < 4; round++ { // the scheduler may beat both moves
		races := c.python(0, "race", "shop", "n1", "n2", "n3")()
		require.NotContains(t, races, "ADMITTED ADMITTED")
		won += len(regexp.MustCompile(`ADMITTED (OPERATOR_EXISTS|EPOCH_MISMATCH)\n`).FindAllString(races, -1))
	}
	require.GreaterOrEqual(t, won, 4)
	_, err := c.up.Exec("UPDATE accounts SET balance = -balance")
	require.NoError(t, err)
	c.awaitEqual("accounts")

	// An agent that is paused for the whole removal keeps its replication connection open.
	before := c.slots()
	require.NotEqual(t, "0", before)
	paused := c.processes[regexp.MustCompile(`\bn[123]\b`).FindString(c.weir(0, "dispatcher list"))]
	pause(t, paused.PID())
	c.python(0, "remove", "shop")()
	require.Equal(t, "0", c.slots())
	require.NoError(t, paused.Signal(syscall.SIGCONT))
	c.await("three agents", func() bool { return strings.Count(c.weir(0, "node list"), " live ") == 3 })

	require.Contains(t, create(1, "accounts"), "SINK_HAS_ROWS")
	_, err = c.down.Exec("TRUNCATE accounts")
	require.NoError(t, err)

	// A frozen source holds the cleanup at its agent, which is then killed together with the leader.
	require.Contains(t, create(0, "accounts"), "created with 4 spans")
	c.weir(0, "changefeed pause shop")
	c.awaitFeed("5 without a node")
	require.NotEqual(t, "0", c.slots())
	leader := regexp.MustCompile(`"leader": "(s\d)"`).FindStringSubmatch(c.weir(0, "cluster status -o json"))[1]
	drops := func(agent string) int {
		return strings.Count(c.processes[agent].Output(), "task started: kind=TASK_KIND_DROP_SLOT")
	}
	earlier, victim := map[string]int{"n1": drops("n1"), "n2": drops("n2"), "n3": drops("n3")}, ""
	require.NoError(t, c.postgres.Freeze())
	removed := c.python(0, "remove", "shop")
	c.await("the cleanup task", func() bool {
		for agent, n := range earlier {
			if drops(agent) > n {
				victim = agent
			}
		}
		return victim != ""
	})
	require.NoError(t, c.processes[victim].Signal(syscall.SIGKILL))
	require.NoError(t, c.processes[leader].Signal(syscall.SIGKILL))
	c.awaitFeed("removing")
	require.NoError(t, c.postgres.Thaw())
	removed()
	require.Equal(t, "0", c.slots())
	t.Logf("%s rows in 4 spans, %d races with one winner, %s slots in use; 2 removals (a paused agent; agent %s and leader %s killed), %s slots left",
		queryText(c.down, "SELECT count(*) FROM accounts"), won, before, victim, leader, c.slots())
}

func TestCLINeedsNoDatabaseAccess(t *testing.T) {
	c := startRemoteCluster(t)
	create := "changefeed create shop --source " + c.source + " --sink " + c.sink
	c.weir(0, "source install "+c.source)
	for flags, reason := range map[string]string{
		"--table acounts --request-id one":   "UNKNOWN_TABLE",
		"--table acounts --dry-run":          "UNKNOWN_TABLE",
		"--table names,split=3":              "TOO_FEW_KEYS",
		"--table accounts,at=x":              "not a 64-bit integer",
		"--table names --start 999999999999": "START_BEYOND_WAL",
		"--table names --sink sqlite:x.db":   "NOT_ALLOWED",
	} {
		require.Contains(t, c.weir(2, create+" "+flags), reason)
	}
	c.weir(3, create+" --dry-run --tls-cert tls/bob.reader.crt --tls-key tls/bob.reader.key")
	c.weir(0, create+" --table accounts --dry-run")
	require.Equal(t, "0", c.slots())

	for range 2 {
		c.weir(0, create+" --table accounts,split=2 --request-id one")
	}
	c.weir(0, "table add shop --table names,at=m --table later --unseen")
	c.awaitEqual("accounts")
	c.awaitEqual("names")
	c.awaitFeed("UNKNOWN_TABLE")
	_, err := c.up.Exec("CREATE TABLE later (id int PRIMARY KEY)")
	require.NoError(t, err)
	c.await("health", func() bool { return strings.Contains(c.weir(0, "changefeed list"), " ok ") })
	c.weir(0, "operator split 1 --key 10 --wait")
	require.Contains(t, c.weir(0, "source slots --leaked "+c.source), "anchor")

	c.weir(0, "changefeed pause shop")
	c.awaitFeed("7 without a node")
	c.weir(0, "changefeed update shop --source "+c.source+"&connect_timeout=9")
	require.Contains(t, c.weir(2, "changefeed resume shop --from 999999999999"), "START_BEYOND_WAL")
	c.weir(0, "changefeed remove shop")
	require.Equal(t, "0", c.slots())

	// Without agents the CLI falls back to its own access, and has none.
	for _, agent := range []string{"n1", "n2", "n3"} {
		require.NoError(t, c.processes[agent].Signal(syscall.SIGTERM))
	}
	c.await("no agents", func() bool { return !strings.Contains(c.weir(0, "node list"), " live ") })
	require.Contains(t, c.weir(2, create), "SOURCE_ACCESS_DENIED")
	require.NoError(t, os.WriteFile(filepath.Join(c.dir, "passwords"), []byte("*:*:*:agent:agents-only\n"), 0o600))
	c.weir(0, create+" --table accounts,split=2 --source "+c.source+"&passfile=passwords")
	require.NotEqual(t, "0", c.slots())
	c.weir(0, "changefeed remove shop")
	c.weir(3, "changefeed get shop")
	require.Equal(t, "0", c.slots())
}
