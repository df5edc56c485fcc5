//go:build !linux

package replica

import (
	"syscall"
	"time"
)

// setUserTimeout is a no-op outside Linux, where the system's retransmission timeout applies.
func setUserTimeout(syscall.RawConn, time.Duration) error { return nil }
