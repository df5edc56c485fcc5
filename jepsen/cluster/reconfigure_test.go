package cluster

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestResolveFollowsMovesAndBypassesTheRelay(t *testing.T) {
	c := &Cluster{Servers: []*Process{{}}, addresses: []address{{grpc: "new:2", advertised: "new:3", former: []string{"old:2"}}}}
	for _, target := range []string{"new:2", "new:3", "old:2"} {
		got, err := c.Resolve(target)
		require.NoError(t, err)
		require.Equal(t, "new:2", got)
	}
	c.Hide(c.Servers[0])
	_, err := c.Resolve("old:2")
	require.Error(t, err)
}
