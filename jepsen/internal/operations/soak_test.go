//go:build nightly

package operations

import (
	"cmp"
	"context"
	"crypto/rand"
	"database/sql"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/internal/testing/process"
)

// soakVar is the duration of TestSoak, which is skipped without it.
const soakVar = "WEIR_SOAK"

func soakTime(t *testing.T) time.Duration {
	d, err := time.ParseDuration(cmp.Or(os.Getenv(soakVar), "0s"))
	require.NoError(t, err)
	return d
}

// TestSoak does what a team does in months, with all pauses shortened: deploys, resizes, restarts of servers, new tenants, jobs and
// partitions, and now and then a kill. Nothing may require action or keep growing, and every event must be handled once.
func TestSoak(t *testing.T) {
	if soakTime(t) == 0 {
		t.Skipf("set %s to a duration", soakVar)
	}
	isolated(t, func(t *testing.T) { startSoak(t).run(soakTime(t)) })
}

// soak has one server, one agent and two workers that are never restarted, so that their leaks add up.
type soak struct {
	*testCluster

	app     *sql.DB
	feed    *pair
	fleet   *fleet
	meter   *soakMeter
	began   time.Time
	done    map[string]int
	tenants map[string][]string
	// forgettable is the changefeed at the previous cleanup, which stands for the oldest backup.
	forgettable *weirv1.Changefeed
}

func startSoak(t *testing.T) *soak {
	s := &soak{testCluster: startTLSCluster(t), done: map[string]int{}, tenants: map[string][]string{}}
	s.restartWith("s1", "--metrics", serverMetrics)
	s.restartWith("n1", "--metrics", agentMetrics)
	s.stop("n2")
	s.weir("node", "remove", "n2")
	s.lead("s1")

	pg := startPostgres(t)
	s.feed = pg.newPair("feed", "orders")
	s.feed.exec("CREATE TABLE log (day int, id int, PRIMARY KEY (day, id)) PARTITION BY LIST (day)",
		"CREATE TABLE log_0 PARTITION OF log FOR VALUES IN (0)")
	s.weir("source", "install", pg.uri("feed"))
	s.weir("changefeed", "create", "feed", "--source", pg.uri("feed"), "--sink", pg.uri("feed_copy"), "--table=orders", "--table=log*", "--timeout=1m")
	s.reachRetentionLimits()
	s.app = pg.create("app")
	s.exec("CREATE TABLE events (id bigserial PRIMARY KEY, language text, bucket int, handled int DEFAULT 0)")
	s.fleet = startFleet(s.testCluster, pg.uri("app"))
	s.background("watch", "admin.operator", "watch")
	s.meter = newSoakMeter(s.testCluster, map[string]*sql.DB{"app": s.app, "sink": s.feed.sink})
	return s
}

// reachRetentionLimits precedes the run, because growth up to a limit looks like a leak, and the chores would take eight hours for it.
func (s *soak) reachRetentionLimits() {
	policy := s.policy()
	for _, name := range []string{"first", "second"} { // one group cannot have enough numbered shards
		g := s.startIdleGroup(name, int(policy.GetKeepHistory()/policy.GetKeepHistoryEach()/2))
		g.fillRetention()
		g.stop()
		s.weir("group", "remove", g.name, "--yes", "--timeout=1m")
	}
	for range policy.GetKeepBarriers() {
		s.feed.exec("TRUNCATE log_0")
	}
	s.weir("changefeed", "wait", "feed", "--timeout=5m")
}

func (c *testCluster) restartWith(name string, flags ...string) {
	c.stop(name)
	c.start(name, c.processes[name].binary, append(c.processes[name].args, flags...)...)
	c.awaitVoters(founders...)
}

func (c *testCluster) lead(id string) {
	if c.status().GetLeader() != id {
		c.weir("cluster", "transfer", id)
	}
}

// background starts a command of the binary.
func (c *testCluster) background(log, identity string, args ...string) *process.Process {
	cmd := exec.Command(os.Getenv(binaryVar), args...)
	cmd.Dir, cmd.Env = workPath(), append(c.environment(identity), "WEIR_SERVERS="+strings.Join(c.addresses(founders), ","))
	p, err := process.StartLogged(cmd, workPath(log+".log"))
	require.NoError(c.t, err)
	return p
}

func (s *soak) exec(statement string, args ...any) {
	_, err := s.app.Exec(statement, args...)
	require.NoError(s.t, err, statement)
}

// run does one chore at a time, so that a failure names its cause. The load and the observers run beside them.
func (s *soak) run(duration time.Duration) {
	ctx, cancel := context.WithTimeout(s.t.Context(), duration)
	var beside sync.WaitGroup
	defer beside.Wait()
	defer cancel()
	s.began = time.Now()
	beside.Go(func() { repeat(ctx, time.Second, s.produce) })
	beside.Go(func() { repeat(ctx, time.Second, s.watchConcerns()) })
	beside.Go(func() { repeat(ctx, duration/240, func() { s.meter.sample(time.Since(s.began)) }) })
	chores := []struct {
		name  string
		every time.Duration
		do    func(turn int)
	}{
		{"deploys", 20 * time.Second, s.fleet.deploy},
		{"changes of tenants", 30 * time.Second, s.replaceTenants},
		{"jobs", 30 * time.Second, s.runJob},
		{"partitions", 30 * time.Second, s.rotatePartitions},
		{"resizes", 2 * time.Minute, s.resize},
		{"kills", 3 * time.Minute, s.fleet.kill},
		{"restarts of servers", 4 * time.Minute, s.restartServer},
		{"cleanups", 4 * time.Minute, s.deleteOldRecords},
	}
	repeat(ctx, time.Second, func() {
		for _, chore := range chores {
			if turn := s.done[chore.name]; time.Since(s.began) >= time.Duration(turn+1)*chore.every {
				chore.do(turn)
				s.done[chore.name]++
			}
		}
	})
	beside.Wait()
	for _, chore := range chores {
		count(s.t, chore.name, s.done[chore.name], max(1, int(duration/chore.every)*3/4))
	}
	s.meter.judge(duration)
	s.verify()
}

func repeat(ctx context.Context, every time.Duration, f func()) {
	ticker := time.NewTicker(every)
	defer ticker.Stop()
	for ctx.Err() == nil {
		f()
		select {
		case <-ctx.Done():
		case <-ticker.C:
		}
	}
}

// produce is the only writer of events, so they commit in the order of their ids.
func (s *soak) produce() {
	_, eventErr := s.app.Exec(`INSERT INTO events (language, bucket)
		SELECT CASE WHEN n <= 6 THEN 'go' ELSE 'python' END, floor(random() * 256) FROM generate_series(1, 8) n`)
	// These changes fill the agent's buffer of 32 MiB within the first hour, in which growth is not judged.
	_, orderErr := s.feed.source.Exec("UPDATE orders SET version = version + 1 WHERE id <= 100")
	assert.NoError(s.t, errors.Join(eventErr, orderErr))
}

// watchConcerns returns a function that fails the test once for each kind of concern that requires action.
func (s *soak) watchConcerns() func() {
	seen, samples := map[string]int{}, 0
	s.t.Cleanup(func() { s.t.Logf("concerns in %d samples: %v", samples, seen) })
	return func() {
		ctx, cancel := context.WithTimeout(s.t.Context(), 10*time.Second)
		defer cancel()
		list, err := s.api.Concerns(ctx, &weirv1.ListConcernsRequest{})
		if err != nil {
			s.t.Errorf("after %v, the concerns cannot be read: %v", time.Since(s.began).Round(time.Second), err)
		}
		samples++
		for _, c := range list.GetConcerns() {
			kind := c.GetReason() + " " + c.GetSeverity().String()
			if seen[kind] == 0 && c.GetSeverity() == weirv1.Severity_SEVERITY_ACTION_REQUIRED {
				s.t.Errorf("after %v, a concern requires action: %v", time.Since(s.began).Round(time.Second), c)
			}
			seen[kind]++
		}
	}
}

func (s *soak) resize(turn int) {
	language := languages[turn%2]
	shards := map[string]int{"go": 64, "python": 8}[language] << (1 - turn/2%2)
	s.weir("group", "resize", language, "--shards", strconv.Itoa(shards), "--wait", "--timeout=2m")
}

// replaceTenants never uses a name twice. The manual lets the rows go once their owners have exited, and here none is paused.
func (s *soak) replaceTenants(int) {
	for _, language := range languages {
		group, names := language+"-tenants", make([]string, 8)
		for i := range names {
			names[i] = rand.Text()
		}
		s.weir(append([]string{"group", "add", group}, names...)...)
		if old := s.tenants[group]; old != nil {
			s.weir(append([]string{"group", "drop", group, "--yes"}, old...)...)
			for _, name := range old {
				s.exec("DELETE FROM weir_shard_fence WHERE table_name IN ($1, $2)", group+"/"+name, group+":0/"+name)
				s.exec("DELETE FROM weir_shard_cursor WHERE group_name = $1 AND shard_count = 0 AND shard = $2", group, name)
			}
		}
		s.tenants[group] = names
	}
}

// runJob pauses the group while it has no worker, as the manual advises.
func (s *soak) runJob(turn int) {
	group := fmt.Sprint("job-", turn)
	s.site.sh("bin/weir tls issue worker " + group)
	worker := s.background("jobs", group+".worker", "run", group, "--shards=4", "--name=w", "--", "sleep", "600")
	s.awaitNodes([]string{group + "/w"})
	s.weir("group", "pause", group)
	require.NoError(s.t, worker.Signal(syscall.SIGTERM))
	worker.RequireExit(s.t, 0)
	s.weir("group", "remove", group, "--yes")
}

func (s *soak) rotatePartitions(turn int) {
	day := turn + 1
	s.feed.exec(fmt.Sprintf("CREATE TABLE log_%d PARTITION OF log FOR VALUES IN (%[1]d)", day),
		fmt.Sprintf("INSERT INTO log SELECT %d, generate_series(1, 20)", day),
		fmt.Sprintf("CREATE TABLE scratch_%d (id int PRIMARY KEY)", day), fmt.Sprint("DROP TABLE scratch_", day))
	if day >= 3 {
		s.feed.exec(fmt.Sprint("DROP TABLE log_", day-3))
	}
}

// restartServer restarts a leader the first two times. s1 leads for the rest of the run, because a term's memory ends with it.
func (s *soak) restartServer(turn int) {
	id := founders[1+turn%2]
	if turn < 2 {
		s.lead(id)
	}
	s.restartWith(id)
	s.lead("s1")
}

// deleteOldRecords runs the manual's statements.
func (s *soak) deleteOldRecords(int) {
	blocks := 0
	for _, b := range readPage(s.t, "docs/replication/schema-changes.md", false) {
		if b.section == "Delete old records" {
			blocks++
			s.forget(b.script)
		}
	}
	require.Equal(s.t, 1, blocks)
	var err error
	s.forgettable, err = s.api.Changefeed(s.t.Context(), "feed", nil)
	require.NoError(s.t, err)
}

func (s *soak) forget(statements string) {
	values := strings.NewReplacer("NAME", "feed", "RUN", fmt.Sprint(s.forgettable.GetRun()), "TS", fmt.Sprint(s.forgettable.GetWatermark().GetTs()))
	_, err := s.feed.sink.Exec(values.Replace(statements))
	require.NoError(s.t, err)
}

// verify restarts the agent first, because only a claim would miss a record that has been deleted.
func (s *soak) verify() {
	eventually(s.t, func(_ context.Context, t *assert.CollectT) {
		require.Empty(t, column(t, s.app, "SELECT events::text FROM events WHERE handled <> 1 LIMIT 10"))
	})
	s.t.Logf("events, each handled once: %s", column(s.t, s.app, "SELECT count(*) FROM events")[0])
	s.restartWith("n1")
	s.produce()
	s.weir("changefeed", "wait", "feed", "--timeout=2m")
	for _, query := range []string{"SELECT orders::text FROM orders ORDER BY id", "SELECT (day, id)::text FROM log ORDER BY day, id"} {
		require.Equal(s.t, column(s.t, s.feed.source, query), column(s.t, s.feed.sink, query))
	}
}
