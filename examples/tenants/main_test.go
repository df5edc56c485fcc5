//go:build full && unix

package main

import (
	"context"
	"database/sql"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/internal/testing/process"
	"github.com/weir-project/weir/jepsen/database"
)

// TestMain builds weir in its own module, because this one lacks the server's dependencies.
func TestMain(m *testing.M) {
	source, err := os.Getwd()
	if err != nil {
		panic(err)
	}
	exampleDir = source
	if err := os.Chdir("../.."); err != nil {
		panic(err)
	}
	os.Exit(process.Main(m, 1))
}

var exampleDir string

// wrongInvoices counts those that do not begin at the end of the previous one or at the sign-up, or do not match their events.
const wrongInvoices = `SELECT count(*) FROM (
	SELECT *, lag(period_end) OVER (PARTITION BY tenant ORDER BY period_end) AS previous FROM invoices
) i JOIN tenants ON name = tenant
WHERE period_start <> coalesce(previous, date_trunc('milliseconds', signed_up))
	OR period_end <> date_trunc('second', period_start) + interval '1 s'
	OR i.events <> (SELECT count(*) FROM events e WHERE e.tenant = i.tenant AND invoiced_at = period_end)`

type rig struct {
	t                 testing.TB
	db                *sql.DB
	cluster           *process.Process
	program, dir, url string
}

type worker struct {
	*process.Process
	address string
}

// newDatabase returns a rig without a cluster.
func newDatabase(t testing.TB) *rig {
	at := database.New(t, database.PostgreSQL)
	db, err := at.Open()
	require.NoError(t, err)
	t.Cleanup(func() { _ = db.Close() })
	schema, err := os.ReadFile(filepath.Join(exampleDir, "schema.sql"))
	require.NoError(t, err)
	r := &rig{t: t, db: db, url: at.URL()}
	r.exec(string(schema))
	return r
}

func (r *rig) exec(statement string, args ...any) {
	_, err := r.db.Exec(statement, args...)
	require.NoError(r.t, err)
}

func newRig(t testing.TB) *rig {
	r := newDatabase(t)
	r.program, r.dir = filepath.Join(t.TempDir(), "tenants"), t.TempDir()
	out, err := exec.Command("go", "-C", exampleDir, "build", "-o", r.program).CombinedOutput()
	require.NoError(t, err, "%s", out)
	r.cluster = process.Launch(t, process.Command(t, "dev", "--dir", r.dir, "--port", "0", "--servers", "1", "--agents", "0"))
	r.cluster.AwaitOutput(t, "stays up")
	r.weir("group", "create", group, "--named")
	return r
}

func (r *rig) weir(args ...string) {
	process.Run(r.t, 0, process.Command(r.t, append(args, "--dir", r.dir)...))
}

func (r *rig) start(flags ...string) worker {
	cmd := exec.CommandContext(r.t.Context(), r.program, append([]string{"-listen", "127.0.0.1:0", "-period", "1s", "-lease", "3s"}, flags...)...)
	cmd.Env = []string{"WEIR_DIR=" + r.dir, "DATABASE_URL=" + r.url}
	p := process.Launch(r.t, cmd)
	p.AwaitOutput(r.t, "listening on")
	w := worker{p, regexp.MustCompile(`listening on (\S+)`).FindStringSubmatch(p.Output())[1]}
	r.awaitMetric(w, `weir_worker_lease_held\{.*\} 1`)
	return w
}

func (r *rig) request(w worker, method, path string) string {
	return r.requestWithStatus(w, method, path, http.StatusOK)
}

func (r *rig) requestWithStatus(w worker, method, path string, status int) string {
	request, err := http.NewRequestWithContext(r.t.Context(), method, "http://"+w.address+path, nil)
	require.NoError(r.t, err)
	response, err := http.DefaultClient.Do(request)
	require.NoError(r.t, err)
	defer func() { _ = response.Body.Close() }()
	body, err := io.ReadAll(response.Body)
	require.NoError(r.t, err)
	require.Equal(r.t, status, response.StatusCode, "%s", body)
	return string(body)
}

func (r *rig) await(what string, done func() bool) {
	for began := time.Now(); !done(); time.Sleep(50 * time.Millisecond) {
		require.Less(r.t, time.Since(began), process.WaitLimit, what)
	}
}

func (r *rig) awaitMetric(w worker, pattern string) {
	wanted := regexp.MustCompile(pattern)
	r.await(pattern, func() bool { return wanted.MatchString(r.request(w, http.MethodGet, "/metrics")) })
}

func (r *rig) number(query string, args ...any) (n int) {
	require.NoError(r.t, r.db.QueryRow(query, args...).Scan(&n))
	return n
}

// awaitInvoices waits until every tenant has an invoice that ends after this call.
func (r *rig) awaitInvoices() {
	const behind = "SELECT count(*) FROM tenants WHERE NOT EXISTS (SELECT FROM invoices WHERE tenant = name AND period_end > $1)"
	now := time.Now()
	r.await("an invoice for every tenant", func() bool { return r.number(behind, now) == 0 })
}

func (r *rig) produceEvents() (stop func()) {
	ctx, cancel := context.WithCancel(r.t.Context())
	var producer sync.WaitGroup
	producer.Go(func() {
		for ; ctx.Err() == nil; time.Sleep(50 * time.Millisecond) {
			_, err := r.db.Exec("INSERT INTO events (tenant, payload) SELECT name, 'x' FROM tenants")
			assert.NoError(r.t, err)
		}
	})
	return func() {
		cancel()
		producer.Wait()
	}
}

func TestEachPeriodIsBilledOnceThroughADeployAKillAndAPause(t *testing.T) {
	r := newRig(t)
	defer func() {
		require.NoError(t, r.cluster.Signal(os.Interrupt))
		r.cluster.RequireExit(t, 0)
	}()
	old := r.start()
	for i := range 6 {
		r.request(old, http.MethodPut, fmt.Sprint("/tenants/t", i))
	}
	stopEvents := r.produceEvents()
	defer stopEvents()
	r.awaitInvoices()

	killed := r.start()
	require.NoError(t, old.Signal(syscall.SIGTERM))
	old.RequireExit(t, 0)
	r.requestWithStatus(killed, http.MethodPut, "/tenants/late?zone=Asia/Nowhere", http.StatusBadRequest)
	r.request(killed, http.MethodPut, "/tenants/late?zone=Asia/Kolkata")
	r.awaitInvoices()

	require.NoError(t, killed.Kill())
	time.Sleep(2 * time.Second) // periods end without any worker
	paused := r.start()
	r.awaitInvoices()

	require.NoError(t, paused.Signal(syscall.SIGSTOP))
	last := r.start()
	r.awaitInvoices()
	require.NoError(t, paused.Signal(syscall.SIGCONT))

	r.weir("group", "pause", group)
	time.Sleep(2 * time.Second)
	r.weir("group", "resume", group)
	stopEvents()
	r.await("all events are billed", func() bool { return r.number("SELECT count(*) FROM events WHERE invoiced_at IS NULL") == 0 })
	r.awaitInvoices()

	require.Equal(t, 7, r.number("SELECT count(DISTINCT tenant) FROM invoices"))
	require.Zero(t, r.number(wrongInvoices))
	require.Equal(t, 1, r.number("SELECT count(*) FROM tenants WHERE zone = 'Asia/Kolkata'"))
	require.Equal(t, r.number("SELECT count(*) FROM events"), r.number("SELECT sum(events) FROM invoices"))
	r.awaitMetric(last, `tenants_items_total\{kind="every"\} [1-9]`)
	t.Logf("%d invoices for %d events", r.number("SELECT count(*) FROM invoices"), r.number("SELECT count(*) FROM events"))

	require.NoError(t, paused.Signal(syscall.SIGTERM))
	paused.RequireExit(t, 0)
	r.awaitInvoices()
	require.NotContains(t, old.Output()+paused.Output()+last.Output(), "has left", "moves and pauses are no removals")
	r.weir("group", "park", group, "late")
	r.number("INSERT INTO events (tenant, payload) VALUES ('late', 'last') RETURNING 1")
	r.request(last, http.MethodDelete, "/tenants/late")
	r.weir("group", "resume", group, "late")
	r.await("the removal is seen", func() bool {
		r.request(last, http.MethodDelete, "/tenants/late")
		return strings.Contains(last.Output(), "tenant late has left")
	})
	require.Zero(t, r.number("SELECT count(*) FROM events WHERE invoiced_at IS NULL"))
	r.request(last, http.MethodPut, "/tenants/t0")
	r.requestWithStatus(last, http.MethodPut, "/tenants/late", http.StatusGone)
}
