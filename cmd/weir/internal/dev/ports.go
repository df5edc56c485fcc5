package dev

import (
	"context"
	"math/rand/v2"
	"net"
	"slices"

	"github.com/weir-project/weir/internal/base/advice"
)

// Ports come from below the ephemeral range, so that outgoing connections cannot take a killed server's port before it
// restarts. Random blocks start at multiples of blockSize from lowestPort, so they never overlap in part.
const (
	lowestPort  = 10_000
	highestPort = 32_000
	blockSize   = 50
)

// portBlock holds the addresses of all servers.
type portBlock struct {
	grpc, raft, http []string
	// claim is a listener on one port of the block. It keeps another weir dev from choosing the block while a server is
	// down, or has not bound its ports yet.
	claim net.Listener
}

// choosePorts claims a block of free loopback ports, preferably starting at first. The caller closes the claim.
func choosePorts(ctx context.Context, first, servers int) (portBlock, error) {
	if first != 0 {
		if block, ok := claimBlock(ctx, first, servers); ok {
			return block, nil
		}
	}
	const most = 200
	for range most {
		if block, ok := claimBlock(ctx, lowestPort+blockSize*rand.IntN((highestPort-lowestPort)/blockSize), servers); ok {
			return block, nil
		}
	}
	return portBlock{}, advice.Errorf("no free ports on 127.0.0.1").Next("stop the processes that use them")
}

func claimBlock(ctx context.Context, first, servers int) (portBlock, bool) {
	var lc net.ListenConfig
	claim, err := lc.Listen(ctx, "tcp", address(first+claimOffset))
	if err != nil {
		return portBlock{}, false
	}
	b := portBlock{claim: claim}
	for port := first; port < first+servers; port++ {
		b.grpc = append(b.grpc, address(port))
		b.raft = append(b.raft, address(port+raftOffset))
		b.http = append(b.http, address(port+httpOffset))
	}
	for _, a := range slices.Concat(b.grpc, b.raft, b.http) {
		if l, err := lc.Listen(ctx, "tcp", a); err != nil || l.Close() != nil {
			_ = claim.Close()
			return portBlock{}, false
		}
	}
	return b, true
}
