//go:build full && unix

package main

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/internal/testing/process"
	"github.com/weir-project/weir/jepsen/database"
)

func TestMain(m *testing.M) { os.Exit(process.Main(m, 1)) }

// wrongCheckpoints counts those that differ from the log up to their offsets, or lack a partition.
const wrongCheckpoints = `SELECT count(*) FROM checkpoints c WHERE jsonb_array_length(offsets) <> 8 OR (changes, total) <> (
	SELECT count(*), coalesce(sum(val), 0)::bigint FROM jsonb_array_elements(c.offsets) a
	JOIN log ON barrier = '' AND key % 8 = (a->>'Shard')::int AND pos <= (a->>'Value')::bigint)`

func TestCheckpointsMatchTheLogThroughAKillAndADeploy(t *testing.T) {
	program := filepath.Join(t.TempDir(), "checkpoint")
	out, err := exec.Command("go", "build", "-o", program).CombinedOutput()
	require.NoError(t, err, "%s", out)
	at := database.New(t, database.PostgreSQL)
	db, err := at.Open()
	require.NoError(t, err)
	defer func() { _ = db.Close() }()
	schema, err := os.ReadFile("schema.sql")
	require.NoError(t, err)
	_, err = db.Exec(string(schema))
	require.NoError(t, err)
	number := func(query string) (n int) {
		require.NoError(t, db.QueryRow(query).Scan(&n))
		return n
	}

	dir := t.TempDir()
	cluster := process.Launch(t, process.Command(t, "dev", "--dir", dir, "--port", "0", "--servers", "1", "--agents", "0"))
	defer func() {
		require.NoError(t, cluster.Signal(os.Interrupt))
		cluster.RequireExit(t, 0)
	}()
	require.Eventually(t, func() bool { return strings.Contains(cluster.Output(), "stays up") }, process.WaitLimit, 50*time.Millisecond)
	weir := func(args ...string) {
		process.Launch(t, process.Command(t, append(args, "--dir", dir)...)).RequireExit(t, 0)
	}
	start := func() (signal func(os.Signal) error) {
		cmd := exec.CommandContext(t.Context(), program)
		cmd.Env = []string{"WEIR_DIR=" + dir, "DATABASE_URL=" + at.URL()}
		return process.Launch(t, cmd).Signal
	}
	weir("group", "create", "pipeline", "--shards", "8")
	killed, deployed := start(), start()

	ctx, stopWriting := context.WithCancel(t.Context())
	var writer sync.WaitGroup
	writer.Go(func() {
		for ; ctx.Err() == nil; time.Sleep(20 * time.Millisecond) {
			_, err := db.Exec("CALL changes(50)")
			assert.NoError(t, err)
		}
	})
	for i, fault := range []func() error{
		func() error { return nil }, func() error { return killed(os.Kill) }, func() error { return deployed(os.Interrupt) },
	} {
		weir("group", "barrier", "pipeline", fmt.Sprint("requested-", i))
		_, err := db.Exec("CALL barrier($1)", fmt.Sprint("found-", i))
		require.NoError(t, err)
		start()
		require.NoError(t, fault())
		weir("group", "barrier", "pipeline", fmt.Sprint("found-", i), "--wait-only")
	}
	stopWriting()
	writer.Wait()
	weir("group", "watermark", "pipeline", "--wait", fmt.Sprint(number("SELECT max(pos) FROM log")))

	require.Equal(t, number("SELECT count(*) FROM log WHERE barrier = ''"), number("SELECT count(*) FROM applied"))
	require.Equal(t, 6, number("SELECT count(*) FROM checkpoints"))
	require.Equal(t, 6, number("SELECT count(DISTINCT name) FROM checkpoints"))
	require.Zero(t, number(wrongCheckpoints))
	require.Equal(t, 3*8, number(`SELECT count(*) FROM checkpoints JOIN log ON barrier = name, jsonb_array_elements(offsets) a
		WHERE (a->>'Value')::bigint = pos - 1`), "every partition stops just before a barrier in the log")
}
