package main

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/api/weirv1"
)

func TestTheCheckForExpiriesNeedsEveryWorkerInItsFirstIncarnation(t *testing.T) {
	var workers []*weirv1.Node
	for i := range uint64(shardWorkers) {
		workers = append(workers, &weirv1.Node{Incarnation: i + 1, Status: weirv1.NodeStatus_NODE_STATUS_LIVE})
	}
	require.NoError(t, checkFirstIncarnations(workers))
	require.Error(t, checkFirstIncarnations(nil), "an empty list proves nothing")

	workers[0].Incarnation = shardWorkers + 1
	require.Error(t, checkFirstIncarnations(workers), "a worker has registered again")
	workers[0] = &weirv1.Node{Incarnation: 1, Status: weirv1.NodeStatus_NODE_STATUS_EXPIRED}
	require.Error(t, checkFirstIncarnations(workers))
}
