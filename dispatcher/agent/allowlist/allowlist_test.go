package allowlist_test

import (
	"os"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/dispatcher/agent/allowlist"
)

// check expects each URI to be allowed if its value is empty, and otherwise an error that contains the value.
func check(t *testing.T, l *allowlist.List, cases map[string]string) {
	for uri, want := range cases {
		t.Run(uri, func(t *testing.T) {
			err := l.Authorize(uri)
			if want == "" {
				require.NoError(t, err)
				return
			}
			var stop *dispatcher.StopError
			require.ErrorAs(t, err, &stop)
			assert.Contains(t, stop.Parts().Line(), want)
			assert.NotContains(t, stop.Parts().Line(), "secret")
			if want[0] == '-' {
				assert.Equal(t, "URI_NOT_ALLOWED", stop.Reason)
			}
		})
	}
}

func TestFiles(t *testing.T) {
	root := t.TempDir()
	t.Chdir(root)
	for _, dir := range []string{"ok/a/b", "out/sub", "ok2"} {
		require.NoError(t, os.MkdirAll(dir, 0o700))
	}
	require.NoError(t, os.WriteFile("out/file", nil, 0o600))
	for link, target := range map[string]string{
		"alias": "ok", "ok/exit": "../out/sub", "ok/deep": "a/b", "ok/file": root + "/out/file",
		"ok/a+b": "../out/file", "ok/dangling": "../out/new", "ok/pending": "a/new", "ok/loop": "loop", "ok/spiral": "missing/../spiral",
	} {
		require.NoError(t, os.Symlink(target, link))
	}
	l, err := allowlist.New([]string{"alias/", root + "/later"}, []string{"db"})
	require.NoError(t, err)
	const denied = "--allow-dir"
	cases := map[string]string{
		// The source passes ".." to the kernel, and the sink removes it first.
		"wal2json:ok/exit/../file": denied, "sqlite:ok/exit/../file2": "",
		"wal2json:ok/deep/../../x": "", "sqlite:ok/deep/../../x": denied,
		"wal2json:ok/missing/../exit/x": denied,
		"wal2json:ok/x?follow=true":     "", "sqlite:ok/x?ledger=true": "",
		"sqlite:ok/x?vfs=unix": "unknown", "sqlite:ok/x?_pragma=query_only(1)": "unknown",
		"sqlite:file:ok/x": denied, "sqlite:out/x?/../../ok/x": "unknown", "sqlite:ok/x\x00": denied,
		"other:ok/x":                           "scheme",
		"postgres://u@db/d?sslrootcert=system": "", "postgres://u@db/d?passfile=ok/x&pass%66ile=out/file": denied,
	}
	for _, option := range []string{"sslcert", "sslkey", "sslrootcert"} {
		cases["postgres://u@db/d?"+option+"=out/file"] = denied
	}
	// The PostgreSQL driver does not decode a plus sign as a space.
	cases["postgres://u@db/d?passfile=ok/a+b"] = denied
	for _, prefix := range []string{
		"sqlite:", "wal2json:", "postgres://u@db/d?passfile=", "mysql://u@db/d?option-file=", "mysql://u@db/d?ssl-ca=",
		"mysql://u@db/d?ssl-key=ok/x&ssl-cert=", "mysql://u@db/d?ssl-cert=ok/x&ssl-key=",
	} {
		for _, path := range []string{"ok/x", root + "/ok//x", "alias/new/new/x", "ok/a/../x", "ok/pending", "later/x", "ok/..x"} {
			cases[prefix+path] = ""
		}
		for _, path := range []string{
			"x", "ok", "later", "ok2/x", "ok/../out/file", "ok/exit/x", "ok/file", "ok/dangling", "ok/dangling/x", "ok/loop", "ok/spiral",
		} {
			cases[prefix+path] = denied
		}
	}
	check(t, l, cases)
}

func TestHosts(t *testing.T) {
	t.Setenv("PGPORT", "")
	t.Setenv("PGHOST", "other")
	l, err := allowlist.New(nil, []string{"Any.example", "pg:5432", "my:3306", "2001:db8::1", "[2001:db8::2]:5", "/sockets/"})
	require.NoError(t, err)
	cases := map[string]string{
		"postgres://u@ANY.example:9/d?ddl=false": "", "postgres://u@pg/d?ledger=true": "", "mysql://u@my/d": "",
		"postgres://u@pg:5432,any.example:1/d": "", "postgres://u@[2001:db8:0::1]:7/d": "", "mysql://u@[2001:db8::2]:5/d": "",
		"postgres://u@%2Fsockets/d":          "",
		"postgres://u@%2Fsockets%2F..%2Fx/d": "--allow-host",
		"postgres://u@pg:5433/d":             `--allow-host "pg:5433"`,
		"postgres://u@pg:5432,other:1/d":     `--allow-host "other:1"`,
		"postgres://u@pg/d?host=other":       `--allow-host "other:5432"`,
		"postgres://u@pg/d?port=1":           `--allow-host "pg:1"`,
		"postgres://u@pg/d?servicefile=x":    "unknown",
		"postgres://u@:5432/d":               "--allow-host",
		"postgres://pg@other/d":              "--allow-host",
		"postgres://u@sub.any.example/d":     "--allow-host",
		"postgres://u:secret@pg/d":           "password",
		"mysql://u@pg/d":                     `--allow-host "pg:3306"`,
		"mysql://u@:3306/d":                  "--allow-host",
		"mysql://u@unix(x)/d":                "--allow-host",
		"mysql://u@my/d?allowAllFiles=true":  "unknown",
		"sqlite:x":                           "--allow-dir",
	}
	for _, option := range []string{"hostaddr", "service", "sslcrl", "sslcrldir", "sslkeylogfile"} {
		cases["postgres://u@pg/d?"+option+"=1"] = "not supported"
	}
	check(t, l, cases)
	t.Setenv("PGPORT", "6000")
	check(t, l, map[string]string{"postgres://u@pg/d": `--allow-host "pg:6000"`})
}

func TestInvalidFlags(t *testing.T) {
	for _, host := range []string{"", "*", "*.example", "db:", "db:0", "db:x", ":1", "192.0.2.0/24", "postgres://db", "u@db"} {
		_, err := allowlist.New(nil, []string{host})
		require.ErrorContains(t, err, "--allow-host", host)
	}
	for _, dir := range []string{"", "allowlist.go"} {
		_, err := allowlist.New([]string{dir}, nil)
		require.ErrorContains(t, err, "--allow-dir", dir)
	}
}
