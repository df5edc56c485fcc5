package cli

import (
	"bytes"
	"encoding/json"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/cmd/weir/internal/cli/cluster"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/fsm/logcodec"
)

// clusterAt returns a server whose backup has this cluster id. Its generations after the first are restores.
func clusterAt(t *testing.T, cluster string, generations ...fsm.Generation) *fakeServer {
	commands := []fsm.Command{
		&fsm.BeginTerm{Server: "s1"},
		&fsm.BeginGeneration{Generation: generations[0], Cluster: cluster, Why: fsm.GenerationBootstrap},
		&fsm.AnnounceServer{Server: "s1", Address: "h:1", HighestLevel: fsm.HighestLevel},
		&fsm.SetFeatureLevel{Level: fsm.HighestLevel},
	}
	for _, g := range generations[1:] {
		commands = append(commands, &fsm.BeginGeneration{Generation: g, Cluster: cluster, Why: fsm.GenerationRestore})
	}
	state := fsm.New()
	for i, c := range commands {
		verdict := state.Apply(fsm.Entry{Index: uint64(i + 1), Term: 1, Proposals: []fsm.Proposal{{Term: 1, Command: c}}})[0]
		require.True(t, verdict.OK(), "%s: %v", c.Kind(), verdict)
	}
	var snapshot bytes.Buffer
	require.NoError(t, logcodec.WriteSnapshot(&snapshot, state.View()))
	return &fakeServer{backup: snapshot.Bytes()}
}

func TestBackupHasItsCreationTime(t *testing.T) {
	file := filepath.Join(t.TempDir(), "backup")
	require.Equal(t, ExitOK, run(t, clusterAt(t, "a", 7), "backup", "create", file).code)
	var row cluster.BackupRow
	require.NoError(t, json.Unmarshal([]byte(run(t, &fakeServer{}, "backup", "verify", "-o", "json", file).stdout), &row))
	require.Equal(t, "2000-01-01T00:00:00Z", row.Created, "run uses fake time")
	require.Contains(t, run(t, &fakeServer{}, "server", "restore", "--id", "s1", "--data", t.TempDir(), file).stdout, row.Created)

	whole, err := os.ReadFile(file)
	require.NoError(t, err)
	for at := len(whole) - 19; at < len(whole); at++ {
		flipped := bytes.Clone(whole)
		flipped[at] ^= 1
		for _, damaged := range [][]byte{flipped, whole[:at]} {
			require.NoError(t, os.WriteFile(file, damaged, 0o600))
			require.Contains(t, run(t, &fakeServer{}, "backup", "verify", file).stderr, "BACKUP_INVALID", "byte %d", at)
		}
	}
}

func TestBackupReplacesOnlyThatOfTheSameCluster(t *testing.T) {
	file := filepath.Join(t.TempDir(), "backup")
	require.NoError(t, os.WriteFile(file, []byte("not a backup"), 0o600))
	require.Equal(t, ExitOK, run(t, clusterAt(t, "a", 7), "backup", "create", file).code)
	before, err := os.ReadFile(file)
	require.NoError(t, err)
	for name, other := range map[string]*fakeServer{
		"another id": clusterAt(t, "b", 7), "founded again with the same id": clusterAt(t, "a", 8),
	} {
		r := run(t, other, "backup", "create", file)
		require.Equal(t, ExitRejected, r.code, name)
		require.Contains(t, r.stderr, "BACKUP_OF_OTHER_CLUSTER", name)
		after, err := os.ReadFile(file)
		require.NoError(t, err)
		require.Equal(t, before, after, name)
	}
	require.Equal(t, ExitOK, run(t, clusterAt(t, "a", 7), "backup", "create", file).code)
	require.Equal(t, ExitOK, run(t, clusterAt(t, "a", 7, 8), "backup", "create", file).code, "after a restore")
}

func TestRestoreSaysThatTheGenerationIsAhead(t *testing.T) {
	file := filepath.Join(t.TempDir(), "backup")
	require.NoError(t, os.WriteFile(file, clusterAt(t, "a", fsm.Generation(time.Now().Unix()/60+43200)).backup, 0o600))
	restore := []string{"server", "restore", "--dry-run", "--id", "s1", "--data", t.TempDir(), file}
	r := run(t, &fakeServer{}, restore...)
	require.Equal(t, ExitOK, r.code, r.stderr)
	require.Contains(t, r.stderr, "ahead of this clock")
	require.Contains(t, run(t, &fakeServer{}, append(restore, "--after-generation", "4000000000")...).stderr, "the highest possible")
}
