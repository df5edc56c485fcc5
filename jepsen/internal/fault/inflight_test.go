//go:build full

package fault

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/jepsen/cluster"
	"github.com/weir-project/weir/jepsen/history"
)

// The agent only sleeps, and its ledger has one sink call that never returns.
func TestAKillDoesNotHitTheCallsOfAnEarlierProcess(t *testing.T) {
	dir := t.TempDir()
	binary := filepath.Join(dir, "agent")
	require.NoError(t, os.WriteFile(binary, []byte("#!/bin/sh\nexec sleep 600\n"), 0o700))
	c, err := cluster.New(cluster.Config{Dir: dir, Binary: binary, Agents: 1, Cuttable: true})
	require.NoError(t, err)
	t.Cleanup(func() { c.Stop(time.Second) })
	require.NoError(t, c.Start())
	require.NoError(t, os.WriteFile(c.Ledger("n1"), fmt.Appendf(nil, `{"event":"attempt","begun":%d}`+"\n", history.Now()), 0o600))

	s := &Scheduler{Scene: &Environment{Cluster: c}, Seed: 1, LogFile: c.Path("faults.jsonl")}
	kills, err := s.Script(func() error {
		s.Fill(t.Context(), &Quota{Goals: []Goal{{Kind: Named("kill-agent").WithDuration(20*time.Millisecond, 20*time.Millisecond), Count: 2, CountMisses: true}}})
		return nil
	})
	require.NoError(t, err)
	require.Len(t, kills, 2)
	require.True(t, kills[0].Hit())
	require.False(t, kills[1].Hit())
	require.Len(t, c.Agents[0].Incarnations(), 3)
}
