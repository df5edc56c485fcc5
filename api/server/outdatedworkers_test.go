package server_test

import (
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/metadata"

	"github.com/weir-project/weir/api/internal/apitest"
	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/dispatcher/session"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/rpc/outcome"
)

func TestOnlyTheWorkersOfRelease030AreRefused(t *testing.T) {
	hedged := []string{outcome.MetaHedge, "id"}
	for name, row := range map[string]struct {
		node     fsm.NodeName
		version  string
		metadata []string
		refused  bool
	}{
		"release 0.3.0":                        {node: "g/w", metadata: hedged, refused: true},
		"a later release":                      {node: "g/w", metadata: hedged, version: "v0.6.0"},
		"an agent":                             {node: "n1", metadata: hedged},
		"a minimal custom worker":              {node: "g/w"},
		"a custom worker that hedges":          {node: "g/w", metadata: []string{outcome.MetaHedge, "id", outcome.MetaCluster, apitest.ClusterID}},
		"a custom worker with its own version": {node: "g/w", version: "0.3.0"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := apitest.New(t, 1)
				stream, err := weirv1.NewNodeSessionClient(c.Conn("s1")).Session(metadata.AppendToOutgoingContext(t.Context(), row.metadata...))
				require.NoError(t, err)
				send(t, stream, session.FromNode{Hello: &session.Hello{Node: row.node, Incarnation: 999, Protocol: session.Protocol, Version: row.version}})
				header, err := stream.Header()
				require.NoError(t, err)
				require.Equal(t, row.refused, len(header.Get(outcome.MetaSession)) == 0)
				if row.refused {
					_, err = stream.Recv()
					requireStatusReason(t, "NODE_TOO_OLD", err)
					require.ErrorContains(t, err, "upgrade the worker")
				}
			})
		})
	}
}
