package main

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/weir-project/weir/jepsen/database"
)

// testbed holds the database servers that all trials share.
type testbed struct {
	options *options
	dir     string
	servers map[role]*database.Server
	created int // databases

	filled []*db // the sources of copies
}

// role is what a server is used for.
type role int

const (
	source role = iota
	postgresSink
	mariadbSink
)

// server starts a server on first use.
func (b *testbed) server(ctx context.Context, r role) (*database.Server, error) {
	if s := b.servers[r]; s != nil {
		return s, nil
	}
	kind := database.Logical
	if r == mariadbSink {
		kind = database.MariaDB
	}
	s, err := database.StartDurable(ctx, kind, b.dir)
	if err == nil {
		b.servers[r] = s
	}
	return s, err
}

func (b *testbed) close() (err error) {
	for _, d := range b.filled {
		err = errors.Join(err, d.pool.Close())
	}
	for _, s := range b.servers {
		err = errors.Join(err, s.Stop())
	}
	return errors.Join(err, os.RemoveAll(b.dir))
}

// db is a database with the tables t0, t1 and so on.
type db struct {
	database.Database
	pool   *sql.DB
	tables int
	// columns defines each table. An empty definition stands for the columns id, n and note.
	columns []string
}

func tableName(n int) string { return fmt.Sprintf("t%d", n) }

func (b *testbed) newDB(ctx context.Context, r role, tables int, columns ...string) (*db, error) {
	s, err := b.server(ctx, r)
	if err != nil {
		return nil, err
	}
	b.created++
	d := &db{tables: tables, columns: make([]string, tables)}
	copy(d.columns, columns)
	d.Database, err = s.Create(ctx, fmt.Sprintf("rows%d", b.created))
	if err != nil {
		return nil, err
	}
	d.pool, err = d.Open()
	if err != nil {
		return nil, err
	}
	text := "text"
	if r == mariadbSink {
		text = "longtext"
	}
	for n := 0; n < tables && err == nil; n++ {
		err = d.exec(ctx, "CREATE TABLE "+tableName(n)+" ("+cmp.Or(d.columns[n], "id bigint PRIMARY KEY, n integer, note "+text)+")")
	}
	return d, err
}

// exec runs each statement in its own transaction.
func (d *db) exec(ctx context.Context, statements ...string) error {
	for _, statement := range statements {
		if _, err := d.pool.ExecContext(ctx, statement); err != nil {
			return fmt.Errorf("%s: %w", statement, err)
		}
	}
	return nil
}

// discard drops the tables, so that no later trial pays for flushing or vacuuming them.
func (d *db) discard(ctx context.Context) error {
	return errors.Join(d.dropTables(ctx), d.pool.Close())
}

func (d *db) dropTables(ctx context.Context) (err error) {
	for n := 0; n < d.tables && err == nil; n++ {
		err = d.exec(ctx, "DROP TABLE IF EXISTS "+tableName(n))
	}
	return err
}

// checksum returns each table's row count and the sum of its rows' hashes. It is the same in both products.
func (d *db) checksum(ctx context.Context) (sum string, err error) {
	for n := range d.tables {
		row := "concat_ws('|', id, n, note)"
		if n < len(d.columns) && d.columns[n] != "" {
			row = tableName(n) + "::text"
		}
		hash := "('x' || left(md5(" + row + "), 8))::bit(32)::bigint"
		if d.Kind == database.MariaDB {
			hash = "CAST(conv(left(md5(" + row + "), 8), 16, 10) AS UNSIGNED)"
		}
		var one string
		if err := d.pool.QueryRowContext(ctx, "SELECT concat(count(*), ':', sum("+hash+")) FROM "+tableName(n)).Scan(&one); err != nil {
			return "", fmt.Errorf("compute the checksum of %s: %w", tableName(n), err)
		}
		sum += " " + one
	}
	return sum, nil
}

func (d *db) verify(ctx context.Context, want string) error {
	have, err := d.checksum(ctx)
	if err == nil && have != want {
		return fmt.Errorf("the sink has the checksums%s, the source%s", have, want)
	}
	return err
}

// await polls until a condition holds.
func (d *db) await(ctx context.Context, condition string) error {
	for {
		var holds bool
		if err := d.pool.QueryRowContext(ctx, "SELECT "+condition).Scan(&holds); err != nil {
			return fmt.Errorf("wait for %s: %w", condition, err)
		}
		if holds {
			return nil
		}
		time.Sleep(10 * time.Millisecond)
	}
}
