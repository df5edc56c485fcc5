//go:build full

package dev

import (
	"net"
	"net/netip"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
)

// No server has bound a port yet, as when several runs start at once.
func TestConcurrentRunsGetDistinctPorts(t *testing.T) {
	seen, first := map[string]bool{}, 0
	for range 20 {
		block, err := choosePorts(t.Context(), first, 5)
		require.NoError(t, err)
		t.Cleanup(func() { _ = block.claim.Close() })
		for _, a := range slices.Concat(block.grpc, block.raft, block.http) {
			require.False(t, seen[a], a)
			require.Less(t, int(netip.MustParseAddrPort(a).Port()), highestPort)
			seen[a] = true
		}
		first = int(netip.MustParseAddrPort(block.grpc[0]).Port()) // the next run prefers the same block
	}
	require.Len(t, seen, 20*5*3)
}

func TestRestartKeepsAddresses(t *testing.T) {
	dir := t.TempDir()
	start := func() State {
		f := &fleet{dir: dir}
		require.NoError(t, f.addresses(t.Context(), &Config{Servers: 3}))
		require.NoError(t, f.claim.Close())
		return f.state
	}
	before := start()
	require.NoError(t, (&State{Servers: before.Servers, Raft: before.Raft}).write(dir)) // as written before there was HTTP
	taken, err := net.Listen("tcp", before.HTTP[1])
	require.NoError(t, err)
	defer func() { _ = taken.Close() }()
	after := start()
	require.Equal(t, before.Servers, after.Servers)
	require.Equal(t, before.Raft, after.Raft)
	require.Len(t, after.HTTP, 3)
	require.NotContains(t, after.HTTP, before.HTTP[1])
}
