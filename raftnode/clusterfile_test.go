//go:build full

package raftnode_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/internal/base/identity/identitytest"
	"github.com/weir-project/weir/raftnode"
)

func TestClusterFile_a_sole_founder_founds_again_only_when_asked(t *testing.T) {
	cfg := single(t)
	filled(t, cfg) // as a release without the file has
	cfg.ClusterFile = filepath.Join(t.TempDir(), "id")
	record := func(cfg raftnode.Config) string {
		s := run(t, cfg)
		var text []byte
		eventually(t, func() bool {
			text, _ = os.ReadFile(cfg.ClusterFile)
			return len(text) > 0
		})
		require.NoError(t, s.node.Close())
		return strings.TrimSpace(string(text))
	}
	first := record(cfg)

	emptied := cfg
	emptied.DataDir = t.TempDir()
	for _, emptied.Cluster = range []string{first, ""} {
		requireOpenFails(t, emptied, raftnode.ReasonDirectoryLost, first, cfg.ClusterFile)
	}
	require.NoError(t, os.WriteFile(cfg.ClusterFile, []byte("\ufeff"+first+"\r\n"), 0o600))
	record(cfg)

	joiner := cfg
	joiner.DataDir, joiner.Join = t.TempDir(), true
	record(joiner)

	require.NoError(t, os.Remove(cfg.ClusterFile))
	emptied.Cluster = "second"
	require.Equal(t, "second", record(emptied))
	requireOpenFails(t, cfg, raftnode.ReasonOtherCluster, first, "second")
}

func TestClusterFile_a_useless_path_is_rejected(t *testing.T) {
	cfg := single(t)
	cfg.ClusterFile = filepath.Join(cfg.DataDir, "id")
	requireOpenFails(t, cfg, "another volume")
	cfg.ClusterFile = filepath.Join(t.TempDir(), "missing", "id")
	requireOpenFails(t, cfg, "cannot be written")
}

func TestClusterFile_is_required_to_found_off_loopback(t *testing.T) {
	cfg := single(t)
	cfg.TLS = identitytest.New(t).Store("s1.server")
	cfg.Peers[0].RaftAddress = "192.0.2.1:7421" // only advertised: the server listens on loopback, and has no peer to dial
	requireOpenFails(t, cfg, "CLUSTER_FILE_REQUIRED")

	founder := cfg
	founder.ClusterFile = filepath.Join(t.TempDir(), "id")
	require.NoError(t, run(t, founder).stop(t))
	require.NoError(t, run(t, cfg).stop(t), "a server that has data needs none")
}
