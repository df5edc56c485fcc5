//go:build full

package replication

import (
	"cmp"
	"database/sql"
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	_ "modernc.org/sqlite"

	"github.com/weir-project/weir/jepsen/database"
)

// product names a kind of source or sink.
type product string

const (
	postgres15 product = "PostgreSQL15"
	postgres18 product = "PostgreSQL18"
	postgres   product = "PostgreSQL" // as a sink
	mariadb    product = "MariaDB"
	mysql      product = "MySQL"
	sqlite     product = "SQLite"
)

var (
	allSources = []product{postgres15, postgres18}
	allSinks   = []product{postgres, mariadb, mysql, sqlite}
	kinds      = map[product]database.Kind{
		postgres15: database.Logical, postgres18: database.Logical18, postgres: database.PostgreSQL,
		mariadb: database.MariaDB, mysql: database.MySQL,
	}
)

func (p product) isMySQL() bool { return p == mariadb || p == mysql }

// db is a source or a sink.
type db struct {
	product product
	at      database.Database
	uri     string
	pool    *sql.DB
}

// newDB returns an empty database on a shared server.
func newDB(t *testing.T, p product) *db {
	if p == sqlite {
		path := filepath.Join(t.TempDir(), "replica.db")
		pool, err := sql.Open("sqlite", "file:"+path+"?_pragma=busy_timeout(60000)")
		require.NoError(t, err)
		t.Cleanup(func() { require.NoError(t, pool.Close()) })
		return &db{product: p, uri: "sqlite:" + path, pool: pool}
	}
	if nightly {
		_, err := kinds[p].Program(cmp.Or(map[product]string{mariadb: "mariadbd", mysql: "mysqld"}[p], "postgres"))
		require.NoError(t, err, "the nightly run needs every database")
	}
	return open(t, p, database.New(t, kinds[p]))
}

// ownServer returns a database on a new server, for tests that would disturb the other databases of a shared one.
func ownServer(t *testing.T, p product) (*db, *database.Server) {
	return ownServerWith(t, p, database.Options{})
}

// crashableServer is ownServer for a test that crashes the server.
func crashableServer(t *testing.T, p product) (*db, *database.Server) {
	return ownServerWith(t, p, database.Options{Crashable: true})
}

func ownServerWith(t *testing.T, p product, options database.Options) (*db, *database.Server) {
	server, err := database.StartWith(t.Context(), kinds[p], options)
	if err != nil {
		database.SkipOrFail(t, err)
	}
	t.Cleanup(func() { _ = server.Stop() }) // a failover has stopped it already
	at, err := server.Create(t.Context(), "app")
	require.NoError(t, err)
	return open(t, p, at), server
}

func open(t *testing.T, p product, at database.Database) *db {
	var pool *sql.DB
	var err error
	if p.isMySQL() {
		pool, err = at.Open()
	} else {
		// Without prepared statements, cached plans do not break when a table changes.
		pool, err = sql.Open("pgx", at.URL()+"&default_query_exec_mode=simple_protocol&client_encoding=UTF8"+
			"&timezone=UTC&datestyle=ISO&intervalstyle=postgres&extra_float_digits=1&bytea_output=hex")
	}
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, pool.Close()) })
	return &db{product: p, at: at, uri: at.URL(), pool: pool}
}

// sibling creates another database on the same PostgreSQL server.
func (d *db) sibling(t *testing.T, options string) *db {
	at := d.at
	at.Name += "_sibling"
	d.exec(t, "CREATE DATABASE "+at.Name+" "+options)
	return open(t, d.product, at)
}

// role creates a PostgreSQL role and returns the database as that role.
func (d *db) role(t *testing.T, attributes string) *db {
	at := d.at
	at.User = at.Name + "_role"
	d.exec(t, "CREATE ROLE "+at.User+" LOGIN "+attributes)
	return open(t, d.product, at)
}

// with returns the database with another option in its URI.
func (d *db) with(option string) *db {
	other := *d
	other.uri += "?" + option
	if strings.Contains(d.uri, "?") {
		other.uri = d.uri + "&" + option
	}
	return &other
}

// exec sends the queries one by one in a session of their own.
func (d *db) exec(t *testing.T, queries ...string) {
	t.Helper()
	session, err := d.pool.Conn(t.Context())
	require.NoError(t, err)
	defer session.Close() //nolint:errcheck // it returns to the pool
	for _, query := range queries {
		_, err := session.ExecContext(t.Context(), query)
		require.NoError(t, err, "%.300s", query)
	}
	if !d.product.isMySQL() && d.product != sqlite {
		_, err = session.ExecContext(t.Context(), "DISCARD ALL")
		require.NoError(t, err)
	}
}

// null stands for NULL in the results of query. PostgreSQL's text cannot contain it.
const null = "\x00NULL"

// query returns rows as text.
func (d *db) query(query string) (all [][]string, err error) {
	rows, err := d.pool.Query(query)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", d.product, err)
	}
	defer func() { err = errors.Join(err, rows.Close()) }()
	columns, err := rows.Columns()
	for err == nil && rows.Next() {
		values, targets := make([]sql.NullString, len(columns)), make([]any, len(columns))
		for i := range values {
			targets[i] = &values[i]
		}
		err = rows.Scan(targets...)
		row := make([]string, len(columns))
		for i, v := range values {
			row[i] = v.String
			if !v.Valid {
				row[i] = null
			}
		}
		all = append(all, row)
	}
	return all, errors.Join(err, rows.Err())
}

func (d *db) rows(t *testing.T, query string) [][]string {
	t.Helper()
	rows, err := d.query(query)
	require.NoError(t, err, query)
	return rows
}

// value returns the first column of the only row.
func (d *db) value(t *testing.T, query string) string {
	t.Helper()
	rows := d.rows(t, query)
	require.Len(t, rows, 1, query)
	return rows[0][0]
}

// await waits until a query returns one value.
func (d *db) await(t *testing.T, query, want string) {
	t.Helper()
	eventually(t, waitLimit, func() error {
		rows, err := d.query(query)
		if err == nil && (len(rows) != 1 || rows[0][0] != want) {
			err = fmt.Errorf("%s returns %q, want %q", query, rows, want)
		}
		return err
	})
}
