package cli

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestErrorsQuoteNoPassword(t *testing.T) {
	for _, uri := range []string{
		"postgresql://u:se?secret@h/d", "host=h password=secret", `host=h password='a "secret"'`, "app:secret@tcp(h)/d",
		"jdbc:postgresql://h/d?password=secret", "wal2json:/log?password=secret",
	} {
		for _, args := range [][]string{
			{"changefeed", "create", "f", "--source", uri, "--sink", "sqlite:/db", "--table", "t"},
			{"changefeed", "create", "f", "--source", "wal2json:/log", "--sink=" + uri, "--table", "t", "-o", "json"},
			{"changefeed", "create", "f", uri},
			{"changefeed", "update", "f", "--source", uri},
			{"changefeed", "list", "--timeout", uri},
			{"source", "install", uri},
			{"source", "uninstall", uri},
			{"source", "slots", uri},
			{"source", uri},
		} {
			f := shop()
			r := run(t, f, args...)
			require.NotZero(t, r.code, args)
			require.NotContains(t, r.stdout+r.stderr, "secret", args)
			require.Nil(t, f.header, "no mutation may be sent")
		}
	}
}
