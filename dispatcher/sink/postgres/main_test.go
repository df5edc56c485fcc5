//go:build full

package postgres

import (
	"math"
	"strconv"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/dispatcher/internal/sinktest"
	"github.com/weir-project/weir/jepsen/database"
)

func TestMain(m *testing.M) {
	sinktest.Main(m, func() (dispatcher.Sink, error) { return New(Config{}) }, nil)
}

// newFixture creates an empty database.
func newFixture(t testing.TB) *sinktest.Fixture {
	t.Helper()
	d := database.New(t, database.PostgreSQL)
	runQuery := func(t testing.TB, text string) []string { return query(t, d.URL(), text) }
	// The grant keeps public out of the sink's search path, so every test shows that Weir's statements do not depend on it.
	runQuery(t, "GRANT CREATE ON SCHEMA public TO pg_monitor")
	table := func(name dispatcher.TableName) string {
		known, err := sinkTable(name)
		require.NoError(t, err)
		return quoteTable(known)
	}
	return &sinktest.Fixture{
		URI: d.URL(), Separator: "&", Fresh: newFixture,
		New: func(h sinktest.Hooks) (dispatcher.Sink, error) {
			return New(Config{Clock: h.Clock, OnWrite: h.OnWrite, OnRefused: h.OnRefused})
		},
		Query: runQuery, Table: table, Quote: quote,
		Columns: func(t testing.TB, name dispatcher.TableName) []string {
			return runQuery(t, `SELECT a.attname || CASE WHEN a.attnum = ANY (i.indkey) THEN ' key' ELSE '' END FROM pg_attribute a
				LEFT JOIN pg_index i ON i.indrelid = a.attrelid AND i.indisprimary
				WHERE a.attrelid = to_regclass('`+strings.ReplaceAll(table(name), "'", "''")+`')
				AND a.attnum > 0 AND NOT a.attisdropped ORDER BY a.attnum`)
		},
		Layout: func(t testing.TB, table string) string {
			return strings.Join(runQuery(t, "SELECT attname, format_type(atttypid, atttypmod), attnotnull FROM pg_attribute WHERE "+
				"attrelid = to_regclass('"+table+"') AND attnum > 0 AND NOT attisdropped ORDER BY attnum"), ", ")
		},
		Hex: func(column string) string { return "encode(" + column + ", 'hex')" },
		Print: func(declared, text string) string {
			switch declared {
			case "boolean":
				return text[:1]
			case "real", "double precision":
				v, err := strconv.ParseFloat(text, 64)
				require.NoError(t, err)
				if math.IsInf(v, 0) {
					return text
				}
				return strconv.FormatFloat(v, 'g', -1, 64)
			default:
				return text
			}
		},
	}
}

// query runs statements on a separate connection and returns the rows in the server's text format.
func query(t testing.TB, url, text string) []string {
	t.Helper()
	conn, err := pgconn.Connect(t.Context(), url)
	require.NoError(t, err)
	defer func() { require.NoError(t, conn.Close(t.Context())) }()
	results, err := conn.Exec(t.Context(), "SET timezone = 'UTC'; "+text).ReadAll()
	require.NoError(t, err, text)
	var lines []string
	for _, r := range results {
		for _, row := range r.Rows {
			cells := make([]string, len(row))
			for i := range row {
				cells[i] = string(row[i])
				if row[i] == nil {
					cells[i] = "<nil>"
				}
			}
			lines = append(lines, strings.Join(cells, "|"))
		}
	}
	return lines
}

func TestSink(t *testing.T) { sinktest.All(t, newFixture) }

func TestField_B39_TruncateIsNotRepeated(t *testing.T) { sinktest.OneTruncate(t, newFixture(t)) }

func TestProgress(t *testing.T) { sinktest.Progress(t, newFixture(t)) }
