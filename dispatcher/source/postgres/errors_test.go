package postgres

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/dispatcher/changefeed/slotname"
	"github.com/weir-project/weir/fsm"
)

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
		require.Contains(t, stop.Parts().Line(), "database shop at db:5433")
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
	require.True(t, slotname.InCluster(s.Name, "775f37eac93e0000"))
	require.False(t, slotname.InCluster(s.Name, "other"))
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

func stopOf(t *testing.T, err error) *dispatcher.StopError {
	t.Helper()
	var stop *dispatcher.StopError
	require.ErrorAs(t, err, &stop)
	return stop
}

func TestEachHostHasItsOwnPassword(t *testing.T) {
	t.Setenv("PGPASSWORD", "")
	file := filepath.Join(t.TempDir(), "pgpass")
	require.NoError(t, os.WriteFile(file, []byte("a:1:*:*:first\nb:2:*:*:second\n"), 0o600))
	uri := "postgres://u@a:1,b:2,[::1]:3/d?sslmode=disable&passfile=" + file
	loc, err := parseURI(uri)
	require.NoError(t, err)
	for i, want := range []string{"first", "second", ""} {
		require.Equal(t, want, loc.hosts.Configs[i].Password)
		require.NotNil(t, loc.hosts.Configs[i].ValidateConnect, "a standby is passed over")
	}
	endpoints, err := Endpoints(uri)
	require.NoError(t, err)
	require.Equal(t, []string{"a:1", "b:2", "[::1]:3"}, endpoints)
	require.ErrorContains(t, CheckURI("postgres://u@a:1,u:secret@b:2/d"), "contains a password")
}
