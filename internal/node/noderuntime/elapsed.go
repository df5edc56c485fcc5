package noderuntime

import (
	"time"

	"github.com/weir-project/weir/fence/clock"
)

// One instant on the system's lease clock and on Go's monotonic clock.
var originBoot, originGo = clock.System().Now().Boot, clock.Wall() //nolint:gochecknoglobals // they never change

// Elapsed returns the time since the origin of the node's clock. It is for scheduling retransmissions and measuring progress.
// Only the gate decides whether the lease is valid.
//
// Like the timers that it is used with, it may leave out a suspend. That spares it the lease clock's two system calls, which take
// microseconds on some virtual machines.
func (n *Node) Elapsed() time.Duration {
	if _, isSystem := n.cfg.Clock.(clock.SystemClock); isSystem {
		return originBoot + clock.Wall().Sub(originGo)
	}
	return n.cfg.Clock.Now().Boot
}
