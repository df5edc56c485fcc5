package spawn

import (
	"os"
	"syscall"
)

// WithParent makes a child die with the thread that starts it. A separate process group shields the child from Ctrl-C, so
// that the parent can stop its children in order.
func WithParent() *syscall.SysProcAttr {
	return &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL, Setpgid: true}
}

// Killed reports whether the process died of SIGKILL.
func Killed(s *os.ProcessState) bool {
	status, ok := s.Sys().(syscall.WaitStatus)
	return ok && status.Signaled() && status.Signal() == syscall.SIGKILL
}
