//go:build full

package postgres

import (
	"fmt"
	"testing"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/dispatcher"
)

// The triggers print the value of a new column, and the bounds of partitions, in the application's session.
func TestTheTriggersPrintValuesLikeAnAgent(t *testing.T) {
	s := newServer(t)
	agent := settings()
	agent["lc_monetary"] = "C" // from prepareSession
	for _, name := range []string{"datestyle", "intervalstyle", "timezone", "extra_float_digits", "bytea_output", "lc_monetary"} {
		s.exec(fmt.Sprintf(`DO $$ BEGIN
			ASSERT (SELECT lower(%s) = ANY (lower(proconfig::text)::text[]) FROM pg_proc WHERE proname = 'log_changes'), %[1]s;
		END $$`, literal(name+"="+agent[name])))
	}
}

func TestDefaultsOfTheDatabaseAndRoleDoNotChangeValues(t *testing.T) {
	s := newServer(t)
	s.exec("CREATE TABLE t (id int PRIMARY KEY, day date, took interval, at timestamptz, f float8, b bytea, tags text[])")
	const insert = `INSERT INTO t SELECT count(*), '2026-01-02', '1 day 02:00', '2026-01-02 03:00+00',
		0.1::float8 + 0.2, 'A', ARRAY['a', NULL] FROM t`
	s.exec(insert)
	for target, settings := range map[string][]string{
		"DATABASE": {"datestyle = ''SQL, DMY''", "intervalstyle = iso_8601", "timezone = ''Asia/Tokyo''", "lc_monetary = ''POSIX''"},
		"ROLE CURRENT_USER IN DATABASE": {
			"extra_float_digits = -5", "bytea_output = escape", "array_nulls = off", "xmloption = document", "synchronous_commit = off",
		},
	} {
		for _, setting := range settings {
			s.exec("DO $$ BEGIN EXECUTE format('ALTER " + target + " %I SET " + setting + "', current_database()); END $$")
		}
	}
	s.uri += "&application_name=new_sessions" // the pool of the installation has sessions from before the settings

	r := s.openTracked("t", s.beginTracked("t"), dispatcher.Gap{})
	r.until("upsert 0")
	s.exec("SET synchronous_commit = on; " + insert)
	r.until("upsert 1")
	rows := 0
	for _, tx := range r.seen {
		for _, change := range tx.Changes {
			var values []string
			for _, c := range change.Columns[1:] {
				values = append(values, c.Value.Text)
			}
			require.Equal(t, []string{"2026-01-02", "1 day 02:00:00", "2026-01-02 03:00:00+00", "0.30000000000000004", "A", "{a,NULL}"}, values)
			rows++
		}
	}
	require.GreaterOrEqual(t, rows, 2, "one row is copied and one is streamed")

	loc, err := parseURI(s.uri)
	require.NoError(t, err)
	conn, err := loc.connect(t.Context(), false)
	require.NoError(t, err)
	defer closeConn(conn)
	require.Equal(t, "local C on content", show(t, conn))
	(&pooledConn{conn: conn}).reset(t.Context())
	require.Equal(t, "local C on content", show(t, conn))
}

func show(t *testing.T, conn *pgconn.PgConn) string {
	row, err := singleRow(queryParams(t.Context(), conn, `SELECT concat_ws(' ', current_setting('synchronous_commit'),
		current_setting('lc_monetary'), current_setting('array_nulls'), current_setting('xmloption'))`))
	require.NoError(t, err)
	return row.at(0)
}
