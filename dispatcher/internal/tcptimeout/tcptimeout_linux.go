package tcptimeout

import (
	"errors"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// Set bounds how long sent data may remain unacknowledged. By default Linux retransmits for about 15 minutes.
func Set(c syscall.RawConn, limit time.Duration) error {
	var sockErr error
	err := c.Control(func(fd uintptr) {
		sockErr = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_USER_TIMEOUT, int(limit.Milliseconds()))
	})
	if errors.Is(sockErr, unix.ENOPROTOOPT) || errors.Is(sockErr, unix.EOPNOTSUPP) {
		return err // a Unix socket
	}
	return errors.Join(err, sockErr)
}
