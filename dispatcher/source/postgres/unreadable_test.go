//go:build full

package postgres

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/jepsen/database"
)

// Changes that the WAL omits would be lost silently, so these tables are rejected.
func TestTablesThatAreNotInTheLog(t *testing.T) {
	s := newServer(t)
	s.exec("CREATE TABLE fine (id int PRIMARY KEY)", "CREATE TABLE keyless (v text)", "INSERT INTO keyless VALUES ('x')",
		"CREATE UNLOGGED TABLE unlogged (id int PRIMARY KEY)", "CREATE VIEW looks AS SELECT * FROM fine",
		"CREATE TABLE parted (id int PRIMARY KEY) PARTITION BY RANGE (id)", "CREATE TABLE silent (id int PRIMARY KEY)",
		"ALTER TABLE silent REPLICA IDENTITY NOTHING",
		"CREATE TABLE whole (id int PRIMARY KEY, v text)", "ALTER TABLE whole REPLICA IDENTITY FULL", "INSERT INTO whole VALUES (1, 'a')")
	start := s.begin()
	for name, want := range map[string]struct{ reason, text string }{
		"unlogged": {ReasonTable, "SET LOGGED"}, "looks": {ReasonTable, "is a view"}, "parted": {ReasonTable, "replicate those"},
		"silent": {ReasonTable, "REPLICA IDENTITY DEFAULT"},
	} {
		_, err := s.source.Open(t.Context(), s.spec(name, start))
		require.Equal(t, want.reason, stopOf(t, err).Reason, name)
		require.ErrorContains(t, err, want.text, name)
	}
	_, err := s.open(s.spec("keyless", start)).Next(t.Context())
	require.Equal(t, ReasonNoPrimaryKey, stopOf(t, err).Reason)
	require.ErrorContains(t, err, "ADD PRIMARY KEY")

	s.exec("UPDATE whole SET id = 2")
	r := s.open(s.spec("whole", start))
	for len(r.lines()) < 3 {
		tx, err := r.Next(t.Context())
		require.NoError(t, err)
		r.seen = append(r.seen, tx)
	}
	require.Equal(t, []string{"upsert 2,a", "delete 1", "upsert 2,a"}, r.lines())

	tables, err := Survey(t.Context(), s.uri)
	require.NoError(t, err)
	troubles := 0
	for i := range tables {
		if tables[i].Trouble != "" {
			troubles++
		}
	}
	require.Equal(t, []int{6, 4}, []int{len(tables), troubles})
}

// Each error names a remedy and is retryable, so the changefeed recovers once the server is fixed.
func TestServersThatCannotBeRead(t *testing.T) {
	s := newServer(t)
	rejected := func(uri, reason, text string) {
		t.Helper()
		_, err := Begin(t.Context(), uri, "cluster", "feed")
		stop := stopOf(t, err)
		require.Equal(t, reason, stop.Reason, stop.Parts().Line())
		require.Contains(t, stop.Parts().Line(), text)
		require.True(t, stop.MayHeal)
	}
	plain := database.New(t, database.PostgreSQL)
	rejected(plain.URL()+"&ddl=false", ReasonWALLevel, "wal_level = logical")

	s.exec("CREATE ROLE reader LOGIN")
	t.Cleanup(func() { s.exec("DROP ROLE reader") })
	reader := "postgres://reader@" + database.Database{Port: portOf(t, s.uri)}.Address() + "/" + nameOf(t, s.uri) + "?sslmode=disable"
	rejected(reader, ReasonNoRight, "ALTER ROLE")
	require.ErrorContains(t, Install(t.Context(), reader), "only administrators")
}

func portOf(t *testing.T, uri string) int {
	t.Helper()
	loc, err := parseURI(uri)
	require.NoError(t, err)
	return int(loc.config.Port)
}

func nameOf(t *testing.T, uri string) string {
	t.Helper()
	loc, err := parseURI(uri)
	require.NoError(t, err)
	return loc.Name
}
