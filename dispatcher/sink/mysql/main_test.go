//go:build full

package mysql

import (
	"flag"
	"math"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/dispatcher/internal/sinktest"
	"github.com/weir-project/weir/jepsen/database"
)

func TestMain(m *testing.M) {
	sinktest.Main(m, func() (dispatcher.Sink, error) { return New(Config{}) }, nil)
}

var useMySQL = flag.Bool("mysql", false, "run all tests against MySQL instead of MariaDB")

func product() database.Kind {
	if *useMySQL {
		return database.MySQL
	}
	return database.MariaDB
}

// newFixture creates an empty database.
func newFixture(t testing.TB) *sinktest.Fixture {
	t.Helper()
	return fixtureOf(t, database.New(t, product()))
}

// displayWidths matches what only MariaDB prints of an integer type.
var displayWidths = regexp.MustCompile(`(smallint|\bint|bigint)\(\d+\)`)

func fixtureOf(t testing.TB, d database.Database) *sinktest.Fixture {
	t.Helper()
	runQuery := func(t testing.TB, text string) []string {
		t.Helper()
		return query(t, d, text)
	}
	table := func(name dispatcher.TableName) string {
		known, err := sinkTable(name)
		require.NoError(t, err)
		return known
	}
	columns := func(t testing.TB, name, what string) []string {
		t.Helper()
		return runQuery(t, "SELECT "+what+" FROM information_schema.COLUMNS WHERE TABLE_SCHEMA = DATABASE() "+
			"AND BINARY TABLE_NAME = "+literal([]byte(name))+" ORDER BY ORDINAL_POSITION")
	}
	return &sinktest.Fixture{
		URI: d.URL(), Separator: "?",
		Fresh: func(t testing.TB) *sinktest.Fixture {
			t.Helper()
			return fixtureOf(t, database.New(t, d.Kind))
		},
		New: func(h sinktest.Hooks) (dispatcher.Sink, error) {
			return New(Config{Clock: h.Clock, OnWrite: h.OnWrite, OnRefused: h.OnRefused})
		},
		Query: runQuery, Table: func(name dispatcher.TableName) string { return quote(table(name)) }, Quote: quote,
		Columns: func(t testing.TB, name dispatcher.TableName) []string {
			t.Helper()
			return columns(t, table(name), "CONCAT(COLUMN_NAME, IF(COLUMN_KEY = 'PRI', ' key', ''))")
		},
		Layout: func(t testing.TB, table string) string {
			t.Helper()
			return displayWidths.ReplaceAllString(
				strings.Join(columns(t, table, "COLUMN_NAME, COLUMN_TYPE, IS_NULLABLE, COLUMN_COMMENT"), ", "), "$1")
		},
		Hex: func(column string) string { return "hex(" + column + ")" },
		Print: func(declared, text string) string {
			c := sinktest.Typed("c", declared, text)
			switch kindOf(declared) {
			case kindBool:
				return map[string]string{"true": "1", "false": "0"}[text]
			case kindFloat:
				v, err := strconv.ParseFloat(text, 64)
				require.NoError(t, err)
				require.False(t, math.IsInf(v, 0))
				return strconv.FormatFloat(v, 'g', -1, 64)
			case kindInstant, kindTimestamp, kindTime: // they are printed with six digits
				bound, err := bind(&c, nil)
				require.NoError(t, err)
				whole, fraction, _ := strings.Cut(bound.(string), ".")
				return whole + "." + (fraction + "000000")[:6]
			default:
				return text
			}
		},
	}
}

// query runs a statement on a separate connection and returns the rows in the server's text format.
func query(t testing.TB, d database.Database, text string) []string {
	t.Helper()
	db, err := d.Open()
	require.NoError(t, err)
	defer func() { require.NoError(t, db.Close()) }()
	rows, err := db.QueryContext(t.Context(), text)
	require.NoError(t, err, text)
	defer func() { require.NoError(t, rows.Close()) }()
	names, err := rows.Columns()
	require.NoError(t, err)
	var lines []string
	for rows.Next() {
		cells, into := make([]*string, len(names)), make([]any, len(names))
		for i := range into {
			into[i] = &cells[i]
		}
		require.NoError(t, rows.Scan(into...))
		line := make([]string, len(names))
		for i, c := range cells {
			line[i] = "<nil>"
			if c != nil {
				line[i] = *c
			}
		}
		lines = append(lines, strings.Join(line, "|"))
	}
	require.NoError(t, rows.Err())
	return lines
}

func TestSink(t *testing.T) { sinktest.All(t, newFixture) }

func TestMySQLSample(t *testing.T) {
	sinktest.All(t, func(t testing.TB) *sinktest.Fixture {
		t.Helper()
		return fixtureOf(t, database.New(t, database.MySQL))
	},
		"a copy resumes", "a migration keeps rows", "a replica that was swapped out is in doubt")
}

func TestField_B39_TruncateIsNotRepeated(t *testing.T) { sinktest.OneTruncate(t, newFixture(t)) }

func TestTriggersAreRejected(t *testing.T) {
	sinktest.RejectsSideEffect(t, newFixture(t), "CREATE TRIGGER touch BEFORE INSERT ON t FOR EACH ROW SET NEW.v = 'x'", "DROP TRIGGER touch")
}

func TestProgress(t *testing.T) { sinktest.Progress(t, newFixture(t)) }
