//go:build !linux

package tcptimeout

import (
	"syscall"
	"time"
)

// Set is a no-op outside Linux, where the system's retransmission timeout applies.
func Set(syscall.RawConn, time.Duration) error { return nil }
