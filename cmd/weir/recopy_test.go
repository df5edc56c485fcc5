//go:build full

package main

import (
	"path/filepath"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/jepsen/database"
)

func TestRecopyCopiesANewTableButNotADroppedOne(t *testing.T) {
	t.Parallel()
	source := database.New(t, database.Logical)
	db, err := source.Open()
	require.NoError(t, err)
	defer func() { require.NoError(t, db.Close()) }()
	_, err = db.Exec("CREATE TABLE t (id int PRIMARY KEY); CREATE TABLE unwanted (id int PRIMARY KEY)")
	require.NoError(t, err)
	cluster := quickStart(t, source.URL(), "sqlite:"+filepath.Join(t.TempDir(), "sink.db"), "--table", "public.*")
	defer func() {
		require.NoError(t, cluster.Signal(syscall.SIGINT))
		cluster.RequireExit(t, 0)
	}()
	run := commandsAt(t, cluster)
	run("table", "drop", "app", "--table", "unwanted")
	run("changefeed", "pause", "app")
	_, err = db.Exec("CREATE TABLE late (id int PRIMARY KEY); INSERT INTO late VALUES (1), (2)")
	require.NoError(t, err)
	require.Regexp(t, `(?s)TABLE_NOT_ADDED.*public.unwanted.*TABLE_ADDED: table public.late`, run("changefeed", "resume", "app", "--recopy"))
	run("changefeed", "wait", "app")
	require.Contains(t, run("changefeed", "verify", "app"), "compared 2 rows in 2 tables: 2 equal")
}
