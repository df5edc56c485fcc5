//go:build full

package shardsql_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"net"
	"path/filepath"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	_ "modernc.org/sqlite"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/fence"
	"github.com/weir-project/weir/fence/clock"
	"github.com/weir-project/weir/fence/sqltoken"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/testing/process"
	"github.com/weir-project/weir/jepsen/database"
	"github.com/weir-project/weir/shards"
	"github.com/weir-project/weir/shards/shardmysql"
	"github.com/weir-project/weir/shards/shardpgx"
	"github.com/weir-project/weir/shards/shardsql"
	"github.com/weir-project/weir/shards/shardstest"
)

// target is a database, and a way to reach it.
type target struct {
	name string
	kind database.Kind // 0 for SQLite
	// pooler is the number of PgBouncer's connections to the server, or 0 for direct connections.
	pooler int
	// parameters are appended to the address.
	parameters string
	// ownerParameters are appended for intercepted pools only, and so do not affect the test's own queries.
	ownerParameters string
	// traced puts the driver's connections behind others, as otelsql does.
	traced bool
	// isolation replaces the default level, and parallel sets that option of Python, in the conformance table.
	isolation string
	parallel  bool
	// idleTimeout is normally off there, so that it cannot hide a claim that fails to terminate a session.
	idleTimeout time.Duration
	forbidDDL   bool
	// xa sets that option there.
	xa bool
}

var (
	postgres15 = target{name: "postgresql", kind: database.PostgreSQL}
	postgres18 = target{name: "postgresql-18", kind: database.Logical18}
	pooled     = target{name: "pgbouncer", kind: database.PostgreSQL, pooler: 5, parameters: "&default_query_exec_mode=exec"}
	mysql8     = target{name: "mysql", kind: database.MySQL}
	mariadb    = target{name: "mariadb", kind: database.MariaDB}
	sqliteFile = target{name: "sqlite"}

	servers = []target{postgres15, postgres18, pooled, mysql8, mariadb}
	targets = append([]target{sqliteFile}, servers...)
)

func (on target) isSQLite() bool   { return on.kind == 0 }
func (on target) isMySQL() bool    { return on.kind == database.MySQL || on.kind == database.MariaDB }
func (on target) isPostgres() bool { return !on.isSQLite() && !on.isMySQL() }

// rig is a cluster, and a database with the table writes.
type rig struct {
	*shardstest.Cluster
	target
	t          *testing.T
	dialect    sqltoken.Dialect
	at         database.Database
	serverPort int // differs from that of at behind a pooler
	file       string
	db         *sql.DB
}

func eachDatabase(t *testing.T, test func(*testing.T, *rig)) { each(t, targets, test) }

// each runs its subtests at the same time, however few processors there are, because they mostly wait.
func each(t *testing.T, list []target, test func(*testing.T, *rig)) {
	t.Parallel()
	var running sync.WaitGroup
	for _, on := range list {
		running.Go(func() {
			t.Run(on.name, func(t *testing.T) { test(t, newRig(t, on)) })
		})
	}
	running.Wait()
}

func newRig(t *testing.T, on target) *rig {
	if on.isSQLite() {
		return newRigAt(t, on, database.Database{})
	}
	return newRigAt(t, on, database.New(t, on.kind))
}

func newRigAt(t *testing.T, on target, at database.Database) *rig {
	r := &rig{t: t, target: on, at: at, serverPort: at.Port, dialect: sqltoken.PostgreSQL()}
	switch {
	case on.isSQLite():
		r.dialect, r.file = sqltoken.SQLite(), filepath.Join(t.TempDir(), "db")
	case on.isMySQL():
		r.dialect = sqltoken.MySQL()
	case on.pooler > 0:
		r.at.Port = process.PgBouncer(t, at.Port, at.User, "pool_mode = transaction", fmt.Sprint("default_pool_size = ", on.pooler))
	}
	r.Cluster, r.db = shardstest.New(t), r.pool(2)
	r.exec("CREATE TABLE writes (token BIGINT NOT NULL)")
	return r
}

func (r *rig) address() (driver, address string) {
	switch {
	case r.isSQLite():
		return "sqlite", "file:" + r.file + "?_pragma=synchronous(off)" + r.parameters
	case r.isMySQL():
		return "mysql", fmt.Sprintf("%s@tcp(%s)/%s?%s", r.at.User, r.at.Address(), r.at.Name, r.parameters)
	default:
		return "pgx", r.at.URL() + r.parameters
	}
}

func (r *rig) open(driver, address string) (*sql.DB, error) {
	switch {
	case r.isSQLite():
		return sql.Open(driver, address)
	case r.isMySQL():
		return shardmysql.Open(address)
	default:
		return shardpgx.Open(address)
	}
}

func (r *rig) pool(size int) *sql.DB {
	db, err := r.open(r.address())
	require.NoError(r.t, err)
	db.SetMaxOpenConns(size)
	db.SetMaxIdleConns(size)
	r.t.Cleanup(func() { _ = db.Close() })
	return db
}

// sessionQuery selects the server's id for the session.
func (r *rig) sessionQuery() string {
	if r.isMySQL() {
		return "SELECT CONNECTION_ID()"
	}
	return "SELECT pg_backend_pid()"
}

// suicide is a statement with which the server ends the session.
func (r *rig) suicide() string {
	if r.isMySQL() {
		return "KILL CONNECTION_ID()"
	}
	return "SELECT pg_terminate_backend(pg_backend_pid())"
}

func (r *rig) exec(statement string) {
	_, err := r.db.Exec(statement)
	require.NoError(r.t, err)
}

func (r *rig) number(query string) (n int) {
	require.NoError(r.t, r.db.QueryRow(query).Scan(&n))
	return n
}

func (r *rig) writes() int { return r.number("SELECT count(*) FROM writes") }

func (r *rig) write(db *sql.DB, s *shards.Shard) error {
	return shardsql.Tx(r.t.Context(), db, s, func(tx *sql.Tx) error { return insert(tx, s) })
}

func insert(tx *sql.Tx, s *shards.Shard) error {
	_, err := tx.Exec(fmt.Sprintf("INSERT INTO writes VALUES (%d)", s.Token()))
	return err
}

// worker passes its shards to the test. The shards of a worker that is deposed are reassigned while its checks still succeed, because
// its clock has stopped. Only the database can then reject it.
func (r *rig) worker(name string, count int) (next func() *shards.Shard, depose func()) {
	config := r.Config(shards.Config{Group: "g", Count: count, Name: name, Lease: fence.MaxLease, Logger: hclog.NewNullLogger()})
	config.Resizable, config.ForbidDDL = true, r.forbidDDL
	connected, partition := context.WithCancel(context.Background())
	clk := &stoppableClock{Clock: config.Clock}
	config.Clock = clk
	dial := config.Dial
	var closed sync.WaitGroup
	config.Dial = func(ctx context.Context, address string) (net.Conn, error) {
		if r.t.Context().Err() != nil { // for the goodbye
			return dial(ctx, address)
		}
		if connected.Err() != nil {
			return nil, connected.Err()
		}
		conn, err := dial(ctx, address)
		if err == nil {
			closed.Go(func() {
				<-connected.Done()
				_ = conn.Close()
			})
		}
		return conn, err
	}
	owned := make(chan *shards.Shard, 100+count)
	var running sync.WaitGroup
	running.Go(func() {
		defer partition()
		assert.NoError(r.t, shards.Run(r.t.Context(), config, func(ctx context.Context, s *shards.Shard) error {
			owned <- s
			<-ctx.Done()
			return nil
		}))
	})
	r.t.Cleanup(func() {
		clk.stopped.Store(nil)
		running.Wait()
	})
	next = func() *shards.Shard {
		select {
		case s := <-owned:
			return s
		case <-time.After(time.Minute):
			r.t.Fatalf("worker %s got no shard", name)
			return nil
		}
	}
	return next, func() {
		partition()
		closed.Wait()
		clk.stopped.Store(new(clk.Now()))
		r.endIncarnation(name)
	}
}

// endIncarnation says goodbye on a worker's behalf, so that its lease need not expire.
func (r *rig) endIncarnation(name string) {
	node, err := r.Client().Node(r.t.Context(), "g/"+name, nil)
	require.NoError(r.t, err)
	goodbye := fsm.Goodbye{Node: fsm.WorkerName("g", name), Incarnation: fsm.Incarnation(node.GetIncarnation())}
	require.NoError(r.t, r.Client().NodeDialer().Goodbye(r.t.Context(), goodbye))
}

type stoppableClock struct {
	clock.Clock
	stopped atomic.Pointer[clock.Reading]
}

func (c *stoppableClock) Now() clock.Reading {
	if at := c.stopped.Load(); at != nil {
		return *at
	}
	return c.Clock.Now()
}

// own starts the only worker of a group with a count, and returns its shards by number.
func (r *rig) own(name string, count int) (owned []*shards.Shard, depose func()) {
	next, depose := r.worker(name, count)
	owned = make([]*shards.Shard, count)
	for range count {
		s := next()
		n, err := strconv.Atoi(s.Name())
		require.NoError(r.t, err)
		owned[n] = s
	}
	return owned, depose
}

// twoOwners returns each shard twice. The stale owners believe that they still own theirs.
func (r *rig) twoOwners(count int) (stale, successors []*shards.Shard) {
	stale, depose := r.own("old", count)
	depose()
	successors, _ = r.own("new", count)
	return stale, successors
}

func (r *rig) removeGroup() {
	_, err := weirv1.NewGroupsClient(r.Client()).RemoveGroup(r.t.Context(), &weirv1.RemoveGroupRequest{Name: "g"})
	require.NoError(r.t, err)
}

// pauseIn returns once a transaction of run has written a row. resume lets it continue, and returns its result.
func (r *rig) pauseIn(s *shards.Shard, run func(func(*sql.Tx) error) error) (session int, resume func() error) {
	paused, end := context.WithCancel(r.t.Context())
	results := make(chan error, 2)
	go func() {
		results <- run(func(tx *sql.Tx) error {
			results <- errors.Join(insert(tx, s), tx.QueryRow(r.sessionQuery()).Scan(&session))
			<-paused.Done()
			return nil
		})
	}()
	require.NoError(r.t, <-results)
	return session, func() error {
		end()
		return <-results
	}
}

func (r *rig) pauseInTx(s *shards.Shard) (session int, resume func() error) {
	db := r.pool(1)
	return r.pauseIn(s, func(fn func(*sql.Tx) error) error { return shardsql.Tx(r.t.Context(), db, s, fn) })
}

// awaitHealth waits until the group's health and the details of its concerns match a pattern.
func (r *rig) awaitHealth(pattern string) {
	require.EventuallyWithT(r.t, func(t *assert.CollectT) {
		group, err := r.Client().Group(r.t.Context(), "g", nil)
		require.NoError(t, err)
		text := group.GetHealth()
		for _, c := range group.GetConcerns() {
			text += " " + c.GetReason() + " " + c.GetDetail()
		}
		require.Regexp(t, pattern, text)
	}, time.Minute, 50*time.Millisecond)
}

func async(fn func() error) <-chan error {
	result := make(chan error, 1)
	go func() { result <- fn() }()
	return result
}
