//go:build nightly

package operations

import (
	"context"
	"crypto/rand"
	"database/sql"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"os/signal"
	"runtime"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/prometheus/client_golang/prometheus/promhttp"
	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"

	"github.com/weir-project/weir/internal/testing/process"
	"github.com/weir-project/weir/jepsen/internal/python"
	"github.com/weir-project/weir/shards"
	"github.com/weir-project/weir/shards/shardpgx"
	"github.com/weir-project/weir/shards/shardsql"
)

// soakWorkerProgram is the name under which the test's own binary is a Go worker. testdata/soakworker.py does the same in Python.
const soakWorkerProgram = "soak-worker"

// languages name the groups that consume events. Each has an anchor, which is never replaced, and which also serves LANGUAGE-tenants.
var languages = []string{"go", "python"}

// anchorPort has an anchor's metrics, and the next port the measures of its process.
func anchorPort(language int) int { return 7450 + 2*language }

// fleet is the workers of a soak run.
type fleet struct {
	c        *testCluster
	database string
	python   []string
	pods     map[string][]*process.Process // the oldest first
	started  int
}

func startFleet(c *testCluster, database string) *fleet {
	command, err := python.Command(c.t.Context(), "jepsen/internal/operations/testdata/soakworker.py", "psycopg")
	require.NoError(c.t, err)
	f := &fleet{c: c, database: database, python: command, pods: map[string][]*process.Process{}}
	c.site.sh("bin/weir tls issue worker go go-tenants python python-tenants")
	for i, language := range languages {
		c.weir("group", "create", language+"-tenants", "--named")
		f.start(language, anchorPort(i))
		for range 2 - i {
			f.pods[language] = append(f.pods[language], f.start(language, 0))
		}
	}
	return f
}

// start gives a port only to an anchor. Nobody can prove the exit of every second worker, as if its machine were lost.
func (f *fleet) start(language string, port int) *process.Process {
	name := strings.ToLower(rand.Text())
	cmd := &exec.Cmd{Path: "/proc/self/exe", Args: []string{soakWorkerProgram}}
	if language == "python" {
		cmd = exec.Command(f.python[0], f.python[1:]...)
	}
	f.started++
	cmd.Args, cmd.Dir = append(cmd.Args, name, strconv.Itoa(port)), workPath("workstation")
	cmd.Env = append(os.Environ(), "DATABASE_URL="+f.database, "WEIR_SERVERS="+strings.Join(f.c.addresses(founders), ","),
		"WEIR_LOCK_DIR="+[]string{workPath(), shards.NoLockDir}[f.started%2])
	p, err := process.StartLogged(cmd, workPath(language+".log"))
	require.NoError(f.c.t, err)
	f.c.awaitNodes([]string{language + "/" + name})
	return p
}

// deploy starts each new pod before it stops an old one, as Kubernetes does. Python takes part in every third.
func (f *fleet) deploy(turn int) {
	for _, language := range languages {
		if language == "python" && turn%3 != 0 {
			continue
		}
		for i, old := range f.pods[language] {
			f.pods[language][i] = f.start(language, 0)
			require.NoError(f.c.t, old.Signal(syscall.SIGTERM))
			old.RequireExit(f.c.t, 0)
		}
	}
}

func (f *fleet) kill(turn int) {
	language := languages[turn%2]
	require.NoError(f.c.t, f.pods[language][0].Signal(syscall.SIGKILL))
	f.pods[language][0].AwaitExit(f.c.t)
	f.pods[language][0] = f.start(language, 0)
}

func soakWorker(name, port string) error {
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	db, err := shardpgx.Open(os.Getenv("DATABASE_URL"))
	if err != nil {
		return err
	}
	db.SetMaxOpenConns(4)
	db.SetMaxIdleConns(4)
	config := func(group string, count int) shards.Config {
		files := shards.TLSFiles{CA: "tls/ca.crt", Cert: "tls/" + group + ".worker.crt", Key: "tls/" + group + ".worker.key"}
		return shards.Config{Group: group, Count: count, Resizable: count > 0, Name: name, TLS: files}
	}
	events := shardsql.Events{Table: "events", Column: "id"}
	workers, ctx := errgroup.WithContext(ctx)
	if number, _ := strconv.Atoi(port); number != 0 {
		serveMeasures(number)
		workers.Go(func() error {
			return shards.Run(ctx, config("go-tenants", 0), func(ctx context.Context, s *shards.Shard) error {
				idle := func(context.Context, *sql.Tx, *shardsql.Cursor) error { return nil }
				return shardsql.Consume(ctx, db, s, "soak", events, idle, shardsql.PollInterval(5*time.Second))
			})
		})
	}
	workers.Go(func() error {
		return shards.Run(ctx, config("go", 64), func(ctx context.Context, s *shards.Shard) error {
			return shardsql.Consume(ctx, db, s, "soak", events, func(ctx context.Context, tx *sql.Tx, cursor *shardsql.Cursor) error {
				return handleBatch(ctx, tx, s.Keys(), cursor)
			}, shardsql.PollInterval(2*time.Second))
		})
	})
	return workers.Wait()
}

func serveMeasures(port int) {
	for i, handler := range []http.Handler{shards.DefaultProcess, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		runtime.GC()
		promhttp.Handler().ServeHTTP(w, r)
	})} {
		server := &http.Server{Addr: fmt.Sprint("127.0.0.1:", port+i), Handler: handler, ReadHeaderTimeout: time.Minute}
		go func() { panic(server.ListenAndServe()) }()
	}
}

func handleBatch(ctx context.Context, tx *sql.Tx, keys shards.Keys, cursor *shardsql.Cursor) error {
	rows, err := tx.QueryContext(ctx, "SELECT bucket, id FROM events WHERE language = 'go' AND bucket % $1 = $2 AND id > $3 ORDER BY id LIMIT 100",
		keys.Count, keys.Number, cursor.After().ID)
	if err != nil {
		return err
	}
	defer func() { _ = rows.Close() }()
	var ids []int64
	for rows.Next() {
		var bucket uint64
		var at shardsql.Position
		if err := rows.Scan(&bucket, &at.ID); err != nil {
			return err
		}
		if cursor.Take(bucket, at) {
			ids = append(ids, at.ID)
		}
	}
	if err := rows.Err(); err != nil || len(ids) == 0 {
		return err
	}
	_, err = tx.ExecContext(ctx, "UPDATE events SET handled = handled + 1 WHERE id = ANY($1)", ids)
	return err
}
