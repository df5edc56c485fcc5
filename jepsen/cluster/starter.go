package cluster

import (
	"os/exec"
	"runtime"
	"syscall"
)

// starter starts all child processes from one locked thread. The kernel sends them SIGKILL when that thread ends.
type starter struct {
	requests chan startRequest
}

type startRequest struct {
	cmd  *exec.Cmd
	on   func(start func() error) error // nil: the harness's namespace
	done chan error
}

func newStarter() *starter {
	s := &starter{requests: make(chan startRequest)}
	go func() {
		runtime.LockOSThread() // never unlocked: the thread ends with this goroutine
		for r := range s.requests {
			if r.on == nil {
				r.on = func(start func() error) error { return start() }
			}
			r.done <- r.on(r.cmd.Start)
		}
	}()
	return s
}

func (s *starter) start(cmd *exec.Cmd, on func(start func() error) error) error {
	// A separate process group keeps Ctrl-C from reaching the child directly.
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL, Setpgid: true}
	r := startRequest{cmd: cmd, on: on, done: make(chan error, 1)}
	s.requests <- r
	return <-r.done
}

// close terminates the thread, which kills any remaining children.
func (s *starter) close() { close(s.requests) }
