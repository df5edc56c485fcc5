package postgres

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/dispatcher/internal/replica"
	"github.com/weir-project/weir/dispatcher/internal/sinktest"
)

func TestURIs(t *testing.T) {
	for uri, text := range map[string]string{
		"sqlite:x": "does not begin with postgres://", "postgres://h": "missing database", "postgres://h/d?speed=1": `option "speed" is unknown`,
		"postgres://u:secret@h/d": "it contains a password, and URIs are replicated and displayed; remove it " +
			"and put it in the password file",
		"postgres://u@h/d?password=secret":         "PGPASSWORD",
		"postgres://h/d?ledger=perhaps":            "true or false",
		"postgres://h/d?sslmode=perhaps":           "sslmode",
		"postgres://h/d?target_session_attrs=any2": "target_session_attrs",
	} {
		err := CheckURI(uri)
		require.Equal(t, replica.ReasonInvalidSink, sinktest.Stop(t, err).Reason, uri)
		require.ErrorContains(t, err, text)
		require.NotContains(t, err.Error(), "secret")
	}
	require.NoError(t, CheckURI("postgres://we%40ir@db1:5432,db2/shop?target_session_attrs=read-write&ledger=true&passfile=/etc/weir/pgpass"))
	_, err := New(Config{Connections: -1})
	require.Error(t, err)
}

func TestEachHostHasItsOwnPassword(t *testing.T) {
	t.Setenv("PGPASSWORD", "")
	file := filepath.Join(t.TempDir(), "pgpass")
	require.NoError(t, os.WriteFile(file, []byte("a:1:*:*:first\nb:2:*:*:second\n"), 0o600))
	loc, err := parseURI("postgres://u@a:1,b:2/d?sslmode=disable&passfile=" + file)
	require.NoError(t, err)
	require.Equal(t, "first", loc.hosts.Configs[0].Password)
	require.Equal(t, "second", loc.hosts.Configs[1].Password)
}
