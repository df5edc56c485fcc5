//go:build full

package nemesis

import (
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/jepsen/cluster"
	"github.com/weir-project/weir/jepsen/history"
)

// startAgent starts a cluster of one fake agent, which only sleeps.
func startAgent(t *testing.T) *cluster.Cluster {
	t.Helper()
	dir := t.TempDir()
	binary := filepath.Join(dir, "agent")
	require.NoError(t, os.WriteFile(binary, []byte("#!/bin/sh\nexec sleep 600\n"), 0o700))
	c, err := cluster.New(cluster.Config{Dir: dir, Binary: binary, Agents: 1, Cuttable: true})
	require.NoError(t, err)
	t.Cleanup(func() { c.Stop(time.Second) })
	require.NoError(t, c.Start())
	beginCall(t, c)
	return c
}

// beginCall leaves an unfinished sink call in the agent's ledger.
func beginCall(t *testing.T, c *cluster.Cluster) {
	t.Helper()
	require.NoError(t, os.WriteFile(c.Ledger("n1"), fmt.Appendf(nil, `{"event":"attempt","begun":%d}`+"\n", history.Now()), 0o600))
}

func TestAKillDoesNotHitTheCallsOfAnEarlierProcess(t *testing.T) {
	c := startAgent(t)
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	killer := &Killer{
		Cluster: c, Rand: rand.New(rand.NewPCG(1, 2)), Want: map[Class]int{Owner: 2},
		DownMax: 20 * time.Millisecond, LogFile: c.Path("nemesis.jsonl"),
		Tell: func(k Kill) {
			if k.N == 2 {
				cancel()
			}
		},
	}
	kills, err := killer.Run(ctx)
	require.NoError(t, err)
	require.GreaterOrEqual(t, len(kills), 2)
	for _, k := range kills {
		require.Equal(t, Owner, k.Class)
		require.Equal(t, k.N == 1, k.Hit, "kill %d", k.N)
	}
	require.Len(t, c.Agents[0].Incarnations(), len(kills)+1)
	require.FileExists(t, killer.LogFile)
}

func TestAgentFaultPlanAccumulatesFaultsOverRuns(t *testing.T) {
	c := startAgent(t)
	plan := &AgentFaultPlan{Cluster: c, Together: 1, Lease: time.Millisecond, LogFile: c.Path("nemesis.jsonl")}
	for i, kind := range []Kind{Cut, Stop} {
		plan.Want = map[Kind]int{kind: 1}
		all, err := plan.Run(t.Context())
		require.NoError(t, err)
		require.Len(t, all, i+1)
		require.Equal(t, i+1, all[i].N)
		require.Equal(t, kind, all[i].Kind)
		require.Greater(t, max(all[i].Healed, all[i].Resumed), all[i].Begun())
		require.Zero(t, plan.Want[kind])
	}
}
