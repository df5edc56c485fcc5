//go:build full

package sqltoken

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"path/filepath"
	"testing"
	"time"

	"github.com/go-sql-driver/mysql"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/stdlib"
	"github.com/stretchr/testify/require"
	_ "modernc.org/sqlite" // one of the databases of the tests

	server "github.com/weir-project/weir/jepsen/database"
)

func always() error { return nil }

// lease is the shortest timeout that MariaDB supports.
const lease = time.Second

// product is a database that the guard supports.
type product struct {
	name    string
	dialect Dialect
	kind    server.Kind // zero for SQLite
	upsert  string      // of a row (k, writer)
	gaveUp  func(error) bool
}

var (
	sqlite = product{
		name: "SQLite", dialect: SQLite(),
		upsert: "INSERT INTO data VALUES (?, ?) ON CONFLICT (k) DO UPDATE SET writer = excluded.writer",
	}
	postgres = product{
		name: "PostgreSQL", dialect: PostgreSQL(), kind: server.PostgreSQL,
		upsert: "INSERT INTO data VALUES ($1, $2) ON CONFLICT (k) DO UPDATE SET writer = excluded.writer",
		gaveUp: func(err error) bool {
			e, ok := errors.AsType[*pgconn.PgError](err)
			return ok && e.Code == "40P01"
		},
	}
	mariadb = product{
		name: "MariaDB", dialect: MySQL(), kind: server.MariaDB,
		upsert: "INSERT INTO data VALUES (?, ?) ON DUPLICATE KEY UPDATE writer = VALUES(writer)",
		gaveUp: func(err error) bool {
			e, ok := errors.AsType[*mysql.MySQLError](err)
			return ok && e.Number == 1213
		},
	}
)

// eachProduct runs a case over every database.
func eachProduct(t *testing.T, run func(*testing.T, product)) {
	t.Helper()
	for _, p := range []product{sqlite, postgres, mariadb} {
		t.Run(p.name, func(t *testing.T) { run(t, p) })
	}
}

// eachServer runs a test case against each database server.
func eachServer(t *testing.T, run func(*testing.T, product)) {
	t.Helper()
	for _, p := range []product{postgres, mariadb} {
		t.Run(p.name, func(t *testing.T) { run(t, p) })
	}
}

// database is a sink with one table of rows, (key, written by).
type database struct {
	product
	t       testing.TB
	at      server.Database
	db      *sql.DB
	refused []Refusal
}

func (p product) database(t testing.TB) *database {
	t.Helper()
	d := &database{product: p, t: t}
	if p.kind == 0 {
		var err error
		// SQLite's waiters poll instead of queueing, so one can wait for as long as the others keep writing.
		d.db, err = sql.Open("sqlite", "file:"+filepath.Join(t.TempDir(), "sink.db")+"?_pragma=busy_timeout(120000)&_pragma=synchronous(OFF)")
		require.NoError(t, err)
		t.Cleanup(func() { require.NoError(t, d.db.Close()) })
	} else {
		d.at = server.New(t, p.kind)
		d.db = d.open(d.at, lease)
	}
	_, err := d.db.ExecContext(t.Context(), "CREATE TABLE data (k VARCHAR(40) PRIMARY KEY, writer VARCHAR(40) NOT NULL)")
	require.NoError(t, err)
	return d
}

// open returns a pool with the guard's session timeouts, or with the server's defaults if there is no lease.
func (d *database) open(at server.Database, lease time.Duration) *sql.DB {
	d.t.Helper()
	var connector driver.Connector
	if d.kind == server.MariaDB {
		config := mysql.NewConfig()
		config.User, config.Passwd, config.Net, config.Addr, config.DBName = at.User, at.Password, "tcp", at.Address(), at.Name
		config.Logger = &mysql.NopLogger{} // terminated sessions are expected
		var err error
		connector, err = mysql.NewConnector(config)
		require.NoError(d.t, err)
	} else {
		config, err := pgx.ParseConfig(at.URL())
		require.NoError(d.t, err)
		connector = stdlib.GetConnector(*config)
	}
	if lease > 0 {
		connector = d.dialect.Connector(connector, lease)
	}
	db := sql.OpenDB(connector)
	d.t.Cleanup(func() { require.NoError(d.t, db.Close()) })
	return db
}

func (d *database) guard(start, end string) *Guard {
	d.t.Helper()
	return d.guardOf(Owner{Cluster: "c", Changefeed: "f", Run: 1, Session: "owner of " + start + ".." + end}, start, end)
}

func (d *database) guardOf(owner Owner, start, end string) *Guard {
	d.t.Helper()
	cfg := d.config()
	cfg.Owner, cfg.Range = owner, Range{Start: start, End: end}
	return d.make(cfg)
}

func (d *database) config() Config {
	return Config{
		DB: d.db, Dialect: d.dialect, Table: "data", Owner: Owner{Cluster: "c", Changefeed: "f", Run: 1, Session: "owner"},
		Lease: lease, GaveUp: d.gaveUp,
		OnRefused: func(r Refusal) { d.refused = append(d.refused, r) },
	}
}

func (d *database) make(cfg Config) *Guard {
	d.t.Helper()
	g, err := New(cfg)
	require.NoError(d.t, err)
	return g
}

func claimed(t require.TestingT, g *Guard, epoch uint64, start Position) Position {
	p, err := g.Claim(context.Background(), Token{Epoch: epoch, Claim: 1}, start, always)
	require.NoError(t, err)
	return p
}

// put writes one row under the guard and moves the resume position to ts.
func (d *database) put(g *Guard, key string, ts uint64) error {
	return g.Guarded(context.Background(), always, func(ctx context.Context, tx Tx) (Effect, error) {
		return Effect{Resume: &Position{TS: ts, Stage: 1}}, d.row(ctx, tx, key, g.Token())
	})
}

// row returns the writer of a key.
func (d *database) row(ctx context.Context, tx Tx, key string, by Token) error {
	_, err := tx.ExecContext(ctx, d.upsert, key, by.String())
	return err
}

func (d *database) number(query string) (n int) {
	d.t.Helper()
	require.NoError(d.t, d.db.QueryRowContext(context.Background(), query).Scan(&n))
	return n
}

func refusedAsStale(t require.TestingT, err error) {
	var e *StaleError
	require.ErrorAs(t, err, &e)
}

// fences prints the fence rows: [start,end) token @resume.
func (d *database) fences() string {
	d.t.Helper()
	conn, err := d.db.Conn(context.Background())
	require.NoError(d.t, err)
	defer func() { require.NoError(d.t, conn.Close()) }()
	rows, err := store{tx: conn, dialect: d.dialect, table: "data"}.overlapping(context.Background(), Range{})
	require.NoError(d.t, err)
	return printRows(rows)
}
