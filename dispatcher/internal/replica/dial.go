package replica

import (
	"net"
	"syscall"
	"time"

	"github.com/weir-project/weir/dispatcher/internal/tcptimeout"
)

// networkTimeout is how long a peer may be unresponsive before its connection counts as broken. Commits are never cancelled,
// so this also bounds the wait for a commit during a network partition.
const networkTimeout = 5 * time.Second

// Dialer returns a dialer whose connections fail when the server's host stops responding at the TCP level. A slow server on
// a reachable host does not time out.
func Dialer() *net.Dialer {
	const probes = 5
	return &net.Dialer{
		Timeout:         networkTimeout,
		KeepAliveConfig: net.KeepAliveConfig{Enable: true, Idle: networkTimeout / probes, Interval: networkTimeout / probes, Count: probes - 1},
		Control:         func(_, _ string, c syscall.RawConn) error { return tcptimeout.Set(c, networkTimeout) },
	}
}
