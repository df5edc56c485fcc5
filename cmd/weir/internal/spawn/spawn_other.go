//go:build !linux

package spawn

import (
	"os"
	"syscall"
)

// WithParent returns nil. On this platform a child detects its parent's exit by EOF on standard input.
func WithParent() *syscall.SysProcAttr { return nil }

// Killed reports whether the process was terminated instead of exiting.
func Killed(s *os.ProcessState) bool { return !s.Exited() }
