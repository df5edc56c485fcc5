package cli

import (
	"bytes"
	"encoding/json"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/cmd/weir/internal/cli/cluster"
	"github.com/weir-project/weir/fsm"
)

func TestBackupAndRestore(t *testing.T) {
	dir := t.TempDir()
	file := filepath.Join(dir, "backup")
	described := func(got result) (row cluster.BackupRow) {
		require.Equal(t, ExitOK, got.code, got.stderr)
		require.NoError(t, json.Unmarshal([]byte(got.stdout), &row))
		row.Source = ""
		return row
	}
	restore := func(into string, args ...string) result {
		return run(t, &fakeServer{},
			append([]string{"server", "restore", "-o", "json", "--id", "s1", "--data", filepath.Join(dir, into)}, args...)...)
	}
	var want cluster.BackupRow
	synctest.Test(t, func(t *testing.T) {
		r := newClusterRig(t)
		r.apply(&fsm.CreateChangefeed{Name: "f", Source: "x:a", Sink: "x:b", SinkFenced: true})
		require.NoError(t, json.Unmarshal([]byte(r.must("backup create -o json "+file).stdout), &want))
		state, err := r.server.Node().StateAt(t.Context(), want.Index)
		require.NoError(t, err)
		require.Equal(t, want.StateHash, state.Hash().String())
	})
	require.EqualValues(t, 1, want.Changefeeds)
	want.Source = ""

	whole, err := os.ReadFile(file)
	require.NoError(t, err)
	require.Contains(t, run(t, &fakeServer{backup: whole[:len(whole)/2]}, "backup", "create", file).stderr, "BACKUP_INVALID")
	require.Equal(t, want, described(run(t, &fakeServer{}, "backup", "verify", "-o", "json", file)), "the previous backup survives")
	require.Equal(t, want, described(restore("first", file, "--dry-run")))
	entries, err := os.ReadDir(dir)
	require.NoError(t, err)
	require.Len(t, entries, 1)

	require.Equal(t, want, described(restore("first", file)))
	require.JSONEq(t, `{"entries": []}`, run(t, &fakeServer{}, "log", "show", "-o", "json", "--data-dir", filepath.Join(dir, "first")).stdout)
	require.Contains(t, restore("first", file).stderr, "DATA_DIR_NOT_EMPTY")
	want.Created = "" // only a backup file has that time
	require.Equal(t, want, described(restore("second", "--from", filepath.Join(dir, "first"))))
	require.Equal(t, ExitUsage, restore("third").code)

	for at := 0; at < len(whole); at += 13 {
		flipped := bytes.Clone(whole)
		flipped[at] ^= 0x10
		for _, damaged := range [][]byte{flipped, whole[:at]} {
			require.NoError(t, os.WriteFile(file, damaged, 0o600))
			require.Contains(t, restore("third", file).stderr, "BACKUP_INVALID", "byte %d", at)
			require.NoDirExists(t, filepath.Join(dir, "third"))
		}
	}
}
