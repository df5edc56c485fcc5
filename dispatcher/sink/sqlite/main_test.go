package sqlite

import (
	"context"
	"database/sql"
	"fmt"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/dispatcher/internal/sinktest"
)

// roleHold is a process that holds the write lock until it is killed.
const roleHold = "hold"

func TestMain(m *testing.M) {
	sinktest.Main(m, func() (dispatcher.Sink, error) { return New(Config{}) }, sinktest.Roles{roleHold: hold})
}

func hold(_ dispatcher.Sink, p *sinktest.Fixture) error {
	db, err := sql.Open(driverName, dsn(strings.TrimPrefix(p.URI, "sqlite:"), time.Second))
	if err != nil {
		return err
	}
	conn, err := db.Conn(context.Background())
	if err != nil {
		return err
	}
	if _, err := conn.ExecContext(context.Background(), "BEGIN IMMEDIATE"); err != nil {
		return err
	}
	if _, err := conn.ExecContext(context.Background(), "UPDATE t SET v = 'never seen'"); err != nil {
		return err
	}
	sinktest.Notify("ready")
	return sinktest.UntilKilled()
}

func newSink(t *testing.T, cfg Config) *Sink {
	t.Helper()
	s, err := New(cfg)
	require.NoError(t, err)
	return s
}

// at returns the fixture for a database file.
func at(path string) *sinktest.Fixture {
	return &sinktest.Fixture{
		URI: "sqlite:" + path, Separator: "?",
		Fresh: func(t testing.TB) *sinktest.Fixture {
			t.Helper()
			return at(dbPath(t))
		},
		New: func(h sinktest.Hooks) (dispatcher.Sink, error) {
			return New(Config{Clock: h.Clock, OnWrite: h.OnWrite, OnRefused: h.OnRefused})
		},
		Query: func(t testing.TB, text string) []string {
			t.Helper()
			return query(t, path, text)
		},
		Quote: quote,
		Table: func(name dispatcher.TableName) string { return quote(nameOf(name)) },
		Columns: func(t testing.TB, name dispatcher.TableName) []string {
			t.Helper()
			return query(t, path, "SELECT name || CASE WHEN pk > 0 THEN ' key' ELSE '' END "+
				"FROM pragma_table_info('"+strings.ReplaceAll(nameOf(name), "'", "''")+"') ORDER BY cid")
		},
		Layout: func(t testing.TB, table string) string {
			t.Helper()
			return layoutOf(t, path, table)
		},
		Hex: func(column string) string { return "hex(" + column + ")" },
		Print: func(declared, text string) string {
			switch declared {
			case "boolean":
				return map[string]string{"true": "1", "false": "0"}[text]
			case "real", "double precision":
				v, err := strconv.ParseFloat(text, 64)
				if err != nil {
					panic(err)
				}
				return fmt.Sprint(v)
			default:
				return text
			}
		},
	}
}

func nameOf(name dispatcher.TableName) string {
	known, err := sinkTable(name)
	if err != nil {
		panic(err)
	}
	return known
}

func dbPath(t testing.TB) string {
	t.Helper()
	return filepath.Join(t.TempDir(), "replica.db")
}

// query runs a statement on a separate connection and formats each row.
func query(t testing.TB, path, text string) []string {
	t.Helper()
	db, err := sql.Open(driverName, dsn(path, 5*time.Second))
	require.NoError(t, err)
	defer func() { require.NoError(t, db.Close()) }()
	rows, err := db.QueryContext(context.Background(), text)
	require.NoError(t, err)
	defer func() { require.NoError(t, rows.Close()) }()
	names, err := rows.Columns()
	require.NoError(t, err)
	var out []string
	for rows.Next() {
		values, into := make([]any, len(names)), make([]any, len(names))
		for i := range into {
			into[i] = &values[i]
		}
		require.NoError(t, rows.Scan(into...))
		line := ""
		for i, v := range values {
			if i > 0 {
				line += "|"
			}
			line += fmt.Sprint(v)
		}
		out = append(out, line)
	}
	require.NoError(t, rows.Err())
	return out
}

func TestField_B39_TruncateIsNotRepeated(t *testing.T) { sinktest.OneTruncate(t, at(dbPath(t))) }

func TestTriggersAreRejected(t *testing.T) {
	sinktest.RejectsSideEffect(t, at(dbPath(t)), "CREATE TRIGGER touch AFTER INSERT ON T BEGIN UPDATE t SET v = 'x'; END",
		"DROP TRIGGER touch")
}

func TestGeneratedColumnsAreLeftToTheSink(t *testing.T) {
	p := at(dbPath(t))
	sinktest.GeneratedColumns(t, p)
	feed := sinktest.NewFeed(t, p, "shop")
	_, err := feed.Try(3, "alter table t alter a type text")
	require.ErrorContains(t, err, "would lose the expression of column b")
}

func TestProgress(t *testing.T) { sinktest.Progress(t, at(dbPath(t))) }
