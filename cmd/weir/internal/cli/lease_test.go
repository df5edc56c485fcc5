package cli

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestLeaseFlag(t *testing.T) {
	agent := []string{"agent", "--node", "n1", "--data", "/d", "--servers", "h:1", "--lease"}
	server := []string{"server", "--plaintext", "--id", "s1", "--data", "/d", "--peer", "s1=h:11=h:1", "--agent", "--lease"}
	require.Equal(t, 200*time.Millisecond, runIn(t.Context(), shop(), append(agent, "200ms")...).agent.Lease)
	r := runIn(t.Context(), shop(), append(server, "30s")...)
	require.Equal(t, 30*time.Second, r.server.Lease)
	require.Equal(t, 30*time.Second, r.server.Agent.Lease)
	for _, lease := range []string{"199ms", "31s", "1000500us"} {
		for _, command := range [][]string{agent, server} {
			r := runIn(t.Context(), shop(), append(command, lease)...)
			require.Equal(t, ExitUsage, r.code, lease)
			require.Contains(t, r.stderr, "Use 200ms to 30s")
		}
	}
}
