package workload_test

import (
	"context"
	"encoding/hex"
	"errors"
	"math/rand/v2"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/jepsen/history"
	"github.com/weir-project/weir/jepsen/internal/changelog"
	"github.com/weir-project/weir/jepsen/internal/workload"
)

func TestAContestWaitsForItsFirstListing(t *testing.T) {
	client := &workload.Client{Rand: rand.New(rand.NewPCG(1, 2))}
	race := &workload.Contest{Board: workload.NewClusterView(nil), Tables: 1, Most: 500, Nodes: []string{"n1"}}
	_, ok := race.Choose(client)
	require.False(t, ok)
	_, ok = race.ChooseRead(client.Rand)
	require.False(t, ok)
}

func TestAContestLimitsRequestsPerDispatcher(t *testing.T) {
	ctx, stop := context.WithCancel(t.Context())
	looks := 0
	race := &workload.Contest{
		Board: workload.NewClusterView(nil), Tables: 1, Most: 500, Nodes: []string{"n1", "n2"},
		Key: func(n int64) string { return hex.EncodeToString(changelog.IntegerKey(n)) },
		Look: func(context.Context) ([]workload.Target, error) {
			looks++
			if looks == 1 {
				return nil, errors.New("no leader")
			}
			stop()
			return []workload.Target{
				{ID: 3, Table: "t", To: hex.EncodeToString(changelog.IntegerKey(9000))},
				{ID: 4, Table: "t", From: hex.EncodeToString(changelog.IntegerKey(9000))},
			}, nil
		},
	}
	require.NoError(t, race.Run(ctx))
	client := &workload.Client{Rand: rand.New(rand.NewPCG(1, 2)), NoCancel: true}
	asked, kinds := map[uint64]int{}, map[history.Kind]int{}
	for {
		spec, ok := race.Choose(client)
		if !ok {
			break
		}
		kinds[spec.Kind]++
		for _, d := range append(spec.Sources, spec.Dispatcher) {
			asked[d]++
		}
	}
	require.Equal(t, 500, asked[3])
	require.GreaterOrEqual(t, asked[4], 500)
	for _, kind := range []history.Kind{history.Add, history.Move, history.Split, history.Merge} {
		require.Positive(t, kinds[kind], kind)
	}
}
