//go:build full && unix

package main

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/internal/testing/process"
	"github.com/weir-project/weir/jepsen/database"
)

func TestMain(m *testing.M) { os.Exit(process.Main(m, 1)) }

func TestReplicatesPostgreSQLThroughPgoutputAndResumesACopy(t *testing.T) {
	const rows = 20000
	program := filepath.Join(t.TempDir(), "embed")
	out, err := exec.Command("go", "build", "-o", program).CombinedOutput()
	require.NoError(t, err, "%s", out)
	server, err := database.StartWith(t.Context(), database.Logical, database.Options{Crashable: true})
	if err != nil {
		database.SkipOrFail(t, err)
	}
	defer func() { require.NoError(t, server.Stop()) }()
	at, err := server.Create(t.Context(), "shop")
	require.NoError(t, err)
	db, err := at.Open()
	require.NoError(t, err)
	defer func() { _ = db.Close() }()
	execute := func(statement string) {
		_, err := db.Exec(statement)
		require.NoError(t, err)
	}
	text := func(query string) (s string) {
		require.NoError(t, db.QueryRow(query).Scan(&s))
		return s
	}
	execute(fmt.Sprintf("CREATE TABLE t (id int PRIMARY KEY, x float8, y float8); INSERT INTO t SELECT g, g, g FROM generate_series(1, %d) g", rows))

	dir, address := t.TempDir(), process.FreeAddresses(t, 1)[0]
	_, port, _ := strings.Cut(address, ":")
	cluster := process.Launch(t, process.Command(t, "dev", "--dir", dir, "--port", port, "--servers", "1", "--agents", "1"))
	defer func() {
		require.NoError(t, cluster.Signal(os.Interrupt))
		cluster.RequireExit(t, 0)
	}()
	cluster.AwaitOutput(t, "stays up")
	weir := func(code int, args ...string) string {
		return process.Run(t, code, process.Command(t, append(args, "--dir", dir)...))
	}
	start := func(node string) *process.Process {
		worker := process.Launch(t, exec.CommandContext(t.Context(), program, "-servers", address, "-node", node))
		require.Eventually(t, func() bool { return strings.Contains(weir(0, "node", "list"), node) }, process.WaitLimit, 50*time.Millisecond)
		return worker
	}
	first := start("first")
	replica := &cellWriter{path: filepath.Join(t.TempDir(), "shop.public.t.json")}
	weir(0, "source", "install", at.URL())
	weir(0, "changefeed", "create", "shop", "--source", at.URL(), "--sink", "cells:"+filepath.Dir(replica.path), "--table", "t")
	require.Equal(t, "pgoutput", text("SELECT string_agg(DISTINCT plugin, ' ') FROM pg_replication_slots WHERE database = current_database()"))

	// The worker is killed while the test holds the table's lock. A copy that started again would remove the mark.
	errTooEarly := errors.New("no page has been written yet")
	for err = errTooEarly; errors.Is(err, errTooEarly); time.Sleep(time.Millisecond) {
		require.True(t, first.Running(), first.Output())
		err = replica.change(yes, func(table *cellTable) error {
			if len(table.Rows) == 0 {
				return errTooEarly
			}
			require.Less(t, len(table.Rows), rows)
			for _, row := range table.Rows {
				if row["id"] == "1" {
					row["x"] = "mark"
				}
			}
			return first.Kill()
		})
	}
	require.NoError(t, err)
	execute("DELETE FROM t WHERE id IN (2, 19000); UPDATE t SET x = 'NaN', y = NULL WHERE id = 3") // wal2json stops at such a row
	execute("CREATE TABLE unrelated (id int PRIMARY KEY)")
	start("second")
	weir(0, "changefeed", "wait", "shop", "--timeout", "60s")

	table, err := replica.read()
	require.NoError(t, err)
	var have []string
	for _, row := range table.Rows {
		have = append(have, fmt.Sprint(row["id"], " ", row["x"], " ", row["y"]))
	}
	want := strings.Split(text(`SELECT string_agg(concat_ws(' ', id, CASE id WHEN 1 THEN 'mark' ELSE x::text END, coalesce(y::text, '<nil>')), ',')
		FROM t`), ",")
	slices.Sort(want)
	slices.Sort(have)
	require.Equal(t, want, have)

	require.Contains(t, weir(2, "table", "copy", "shop", "--table", "t"), "UNSUPPORTED_SINK")

	// Weir can neither verify nor copy this sink, so it reports each doubt until the user has decided.
	requireDoubt := func() {
		t.Helper()
		require.Contains(t, weir(3, "changefeed", "wait", "shop", "--for", "60s"), "REPLICA_UNVERIFIED")
		require.Contains(t, weir(0, "changefeed", "get", "shop"), "weir changefeed update shop --verify-every 0")
	}
	execute("ALTER EVENT TRIGGER weir_tables_rewrite DISABLE; ALTER EVENT TRIGGER weir_tables DISABLE;" +
		"ALTER TABLE t ALTER y TYPE float8 USING y + 1; ALTER EVENT TRIGGER weir_tables_rewrite ENABLE ALWAYS; ALTER EVENT TRIGGER weir_tables ENABLE ALWAYS")
	requireDoubt()
	weir(0, "changefeed", "update", "shop", "--verify-every", "0")
	weir(0, "changefeed", "wait", "shop", "--for", "60s")

	require.NoError(t, server.Crash(t.Context()))
	requireDoubt()
	weir(0, "table", "drop", "shop", "--table", "t")
	require.NoError(t, os.Remove(replica.path))
	weir(0, "table", "add", "shop", "--table", "t")
	weir(0, "changefeed", "wait", "shop", "--for", "60s")
	table, err = replica.read()
	require.NoError(t, err)
	require.Len(t, table.Rows, rows-2)

	execute("ALTER EVENT TRIGGER weir_tables DISABLE; ALTER TABLE t ADD r regclass; ALTER EVENT TRIGGER weir_tables ENABLE ALWAYS")
	requireDoubt()
	weir(0, "changefeed", "update", "shop", "--verify-every", "0")
	weir(0, "changefeed", "wait", "shop", "--for", "60s")
	require.Contains(t, weir(0, "changefeed", "get", "shop"), "CHANGE_UNDETECTED")
	weir(0, "changefeed", "remove", "shop")
}
