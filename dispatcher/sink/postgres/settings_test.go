//go:build full

package postgres

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/dispatcher/internal/preflight"
	"github.com/weir-project/weir/dispatcher/internal/sinktest"
)

func TestDefaultsOfTheDatabaseAndRoleDoNotChangeValues(t *testing.T) {
	for configured, want := range map[string]string{"off": "local", "remote_apply": "remote_apply"} {
		p := newFixture(t)
		name := p.Query(t, "SELECT current_database()")[0]
		p.Query(t, `CREATE TABLE t (id bigint PRIMARY KEY, tags text[], page xml, day date, took interval, price money,
			settings text DEFAULT concat_ws(' ', current_setting('synchronous_commit'), current_setting('lc_monetary'), '\x41'::bytea))`)
		for _, setting := range []string{"array_nulls = off", "xmloption = document", "lc_monetary = 'POSIX'", "quote_all_identifiers = on"} {
			p.Query(t, "ALTER DATABASE "+name+" SET "+setting)
		}
		for _, setting := range []string{
			"synchronous_commit = " + configured, "datestyle = 'SQL, DMY'", "intervalstyle = sql_standard", "bytea_output = escape",
			"transform_null_equals = on",
		} {
			p.Query(t, "ALTER ROLE CURRENT_USER IN DATABASE "+name+" SET "+setting)
		}
		sinktest.Write(t, sinktest.NewFeed(t, p, "shop").Table("t"), 1, sinktest.Rows([]string{
			"id bigint 1", "tags text[] {a,NULL}", "page xml only text", "day date 2026-01-02",
			"took interval -1 days +02:00:00", "price money $1.50",
		})...)
		require.Equal(t, []string{`t|only text|2|-79200|150|` + want + ` C \x41`}, p.Query(t,
			"SELECT tags[2] IS NULL, page, extract(day FROM day)::int, extract(epoch FROM took)::int, (price::numeric * 100)::int, settings FROM t"))
	}
}

func TestPreflightWarnsOfAServerWithoutFsync(t *testing.T) {
	sink, err := New(Config{})
	require.NoError(t, err)
	problems, err := sink.Preflight(t.Context(), newFixture(t).URI, nil, nil) // the servers of tests have fsync off
	require.NoError(t, err)
	require.Len(t, problems, 1)
	require.Equal(t, preflight.ReasonNotDurable, problems[0].Reason)
	require.True(t, problems[0].Warning)
}
