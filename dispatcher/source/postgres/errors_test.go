package postgres

import (
	"testing"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/fsm"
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
		require.Equal(t, reason, stop.Reason, stop.Text)
		require.Contains(t, stop.Text, text)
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

func TestServerErrorsAreClassified(t *testing.T) {
	loc, err := parseURI("postgres://weir@db:5433/shop")
	require.NoError(t, err)
	for _, c := range []struct{ code, message, reason string }{
		{"58P01", `could not access file "wal2json": No such file or directory`, ReasonPluginMissing},
		{"42501", `library "wal2json" may not be used as an output plugin`, ReasonPluginRefused},
		{"55000", "logical decoding requires wal_level >= logical", ReasonWALLevel},
		{"53400", "all replication slots are in use", ReasonSlotsFull},
		{"53300", "number of requested standby connections exceeds max_wal_senders (currently 10)", ReasonSendersFull},
		{"42501", "permission denied for table orders", ReasonNoRight},
		{"28P01", `password authentication failed for user "weir"`, ReasonNoRight},
	} {
		stop := stopOf(t, loc.translateError("read the log", &pgconn.PgError{Code: c.code, Message: c.message}))
		require.Equal(t, c.reason, stop.Reason)
		require.Contains(t, stop.Text, "database shop at db:5433")
		require.True(t, stop.MayHeal)
	}
	var stop *dispatcher.StopError
	require.NotErrorAs(t, loc.translateError("read the log", &pgconn.PgError{Code: "57P01"}), &stop, "a server that restarts is waited for")
}

func TestURIs(t *testing.T) {
	for uri, text := range map[string]string{
		"postgres://u:secret@h/d": "~/.pgpass", "postgres://h": "missing database", "postgres://h/d?ddl=maybe": "true or false",
		"postgres://h/d?x=1": "unknown",
	} {
		err := CheckURI(uri)
		require.Equal(t, ReasonInvalidSource, stopOf(t, err).Reason)
		require.ErrorContains(t, err, text)
		require.NotContains(t, err.Error(), "secret")
	}
	require.NoError(t, CheckURI("postgres://u@h:5433/d?sslmode=require&passfile=/etc/weir/pgpass"))
}

func TestSlotNames(t *testing.T) {
	a, b := SlotName("775f37eac93e0000", "Shop feed with a long name"), SlotName("775f37eac93e0000", "shop feed with a long nome")
	require.Regexp(t, "^weir_775f37eac93e_shop_feed_with_a_lon_[0-9a-f]{8}$", a)
	require.NotEqual(t, a, b)
	require.LessOrEqual(t, len(tempSlotName(a)), 63)
	s := Slot{Name: tempSlotName(a), Temporary: true}
	require.Equal(t, a, s.Anchor())
	require.True(t, s.OfCluster("775f37eac93e0000"))
	require.False(t, s.OfCluster("other"))
}

func TestMarks(t *testing.T) {
	var m releasePoints
	for _, ts := range []uint64{100, 200, 100_000, 200_000} {
		m.add(ts)
	}
	require.Zero(t, m.below(100), "at the watermark itself something may be missing")
	require.Equal(t, uint64(100), m.below(99_999))
	require.Equal(t, uint64(100_000), m.below(200_000))
	require.Zero(t, m.below(200_000))
	require.Equal(t, uint64(200_000), m.below(fsm.At(1<<40).TS))
}
