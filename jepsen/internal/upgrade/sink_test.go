//go:build full

package upgrade

import (
	"bytes"
	"database/sql"
	"encoding/hex"
	"os/exec"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/jepsen/database"
	"github.com/weir-project/weir/jepsen/internal/changelog"
	"github.com/weir-project/weir/jepsen/internal/checker"
	"github.com/weir-project/weir/jepsen/internal/evidence"
	"github.com/weir-project/weir/jepsen/internal/link"
)

// sink is the destination of the changefeed of the same name.
type sink struct {
	name, uri string
	// kind and address are unset for SQLite.
	kind    database.Kind
	address string

	database database.Database
	db       *sql.DB
	// archived is the number of ledger entries that the release wrote.
	archived int
}

func allSinks() []*sink {
	const postgres, mariadb = subnet + "1:7310", subnet + "1:7311"
	return []*sink{
		{name: "sqlite", uri: "sqlite:sqlite.db?ledger=true"},
		{
			name: "postgres", uri: "postgres://weir@" + postgres + "/sink?sslmode=disable&ledger=true", kind: database.PostgreSQL, address: postgres,
		},
		{name: "mariadb", uri: "mysql://weir@" + mariadb + "/sink?ledger=true", kind: database.MariaDB, address: mariadb},
	}
}

// open starts an empty database at the sink's address. It skips t if that database is not installed.
func (s *sink) open(t *testing.T, c *testCluster) {
	var err error
	if s.kind == 0 {
		s.db, err = sql.Open("sqlite", "file:"+c.path("sqlite.db")+"?mode=ro&_pragma=busy_timeout(10000)")
	} else {
		s.serve(t, c)
		s.db, err = s.database.Open()
	}
	require.NoError(t, err)
	c.t.Cleanup(func() { require.NoError(c.t, s.db.Close()) })
}

func (s *sink) serve(t *testing.T, c *testCluster) {
	server, err := database.Start(c.t.Context(), s.kind)
	if err != nil {
		database.SkipOrFail(t, err)
	}
	c.t.Cleanup(func() { require.NoError(c.t, server.Stop()) })
	s.database, err = server.Create(t.Context(), "sink")
	require.NoError(t, err)
	relay, err := link.Listen(s.address, s.database.Address())
	require.NoError(t, err)
	c.t.Cleanup(func() { require.NoError(c.t, relay.Close()) })
}

// runClient runs one of the database's client programs against the sink and returns its output.
func (s *sink) runClient(t *testing.T, input []byte, program string, args ...string) []byte {
	path, err := s.kind.Program(program)
	require.NoError(t, err)
	if d := s.database; s.kind == database.MariaDB {
		args = append([]string{"--no-defaults", "--host=127.0.0.1", "--port=" + strconv.Itoa(d.Port), "--user=" + d.User, d.Name}, args...)
	} else {
		args = append(args, d.URL())
	}
	cmd := exec.CommandContext(t.Context(), path, args...)
	cmd.Stdin, cmd.Stderr = bytes.NewReader(input), t.Output()
	output, err := cmd.Output()
	require.NoError(t, err)
	return output
}

func (s *sink) restore(t *testing.T, c *testCluster) {
	switch s.kind {
	case database.PostgreSQL:
		s.runClient(t, c.read(s.name+".sql"), "psql", "--no-psqlrc", "--set=ON_ERROR_STOP=1")
	case database.MariaDB:
		s.runClient(t, c.read(s.name+".sql"), "mariadb")
	}
}

func (s *sink) ledger(t *testing.T) []evidence.Entry {
	entries, err := evidence.SinkOf(s.db).Entries(t.Context())
	require.NoError(t, err)
	return entries
}

// verify checks that the tables are equal, and from the sink's ledger that no change was applied twice by either build.
func (s *sink) verify(t *testing.T, want *changelog.Replica) {
	entries := s.ledger(t)
	for i := range entries { // PostgreSQL's ledger qualifies table names
		entries[i].Table = strings.TrimPrefix(entries[i].Table, "public.")
	}
	// The ledger's times count from the machine's boot. Those of the archive are from an earlier boot, so they go before zero.
	for i := range entries[:s.archived] {
		entries[i].At -= 1 << 60
	}
	reports := []*checker.Report{checker.SinkOrder(s.name, entries), checker.Delivery(s.name, entries, want)}
	for table, rows := range want.Tables {
		reports = append(reports, checker.Contents(s.name, table, rows, s.rows(t, table, want)))
	}
	for _, r := range reports {
		require.Empty(t, r.Violations, r.Check)
		require.Positive(t, r.Looked, r.Check)
	}
}

// rows reads a table in the form of [changelog.Replica.Tables].
func (s *sink) rows(t *testing.T, table string, schema *changelog.Replica) map[string]map[string]string {
	quote := `"`
	if s.kind == database.MariaDB {
		quote = "`"
	}
	rows, err := s.db.QueryContext(t.Context(), "SELECT * FROM "+quote+table+quote)
	require.NoError(t, err)
	defer func() { require.NoError(t, rows.Close()) }()
	columns, err := rows.Columns()
	require.NoError(t, err)
	values, pointers := make([]sql.NullString, len(columns)), make([]any, len(columns))
	for i := range values {
		pointers[i] = &values[i]
	}
	byKey := map[string]map[string]string{}
	for rows.Next() {
		require.NoError(t, rows.Scan(pointers...))
		row := map[string]string{}
		for i, name := range columns {
			row[name] = canonical(values[i], changelog.Type(schema.Types[table][name]))
		}
		var key []string
		for _, name := range schema.Keys[table] {
			key = append(key, row[name])
		}
		byKey[changelog.RowKey(key)] = row
	}
	require.NoError(t, rows.Err())
	return byKey
}

func canonical(value sql.NullString, of changelog.Type) string {
	switch {
	case !value.Valid:
		return changelog.Null
	case of == changelog.Bytes:
		return hex.EncodeToString([]byte(value.String))
	case of == changelog.Boolean && value.String == "true":
		return "1"
	case of == changelog.Boolean && value.String == "false":
		return "0"
	default:
		return value.String
	}
}
