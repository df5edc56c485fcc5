// Package spawn starts child processes that do not outlive their parent. It is independent of what they run.
package spawn

import (
	"os/exec"
	"runtime"
)

// Thread starts processes from one locked OS thread. Linux sends Pdeathsig when the starting thread exits, and the Go
// runtime may terminate other threads at any time, which would kill their children.
type Thread struct {
	requests chan request
	stopped  chan struct{}
}

type request struct {
	cmd    *exec.Cmd
	result chan error
}

// New starts the thread.
func New() *Thread {
	s := &Thread{requests: make(chan request), stopped: make(chan struct{})}
	go func() {
		runtime.LockOSThread() // never unlocked: the thread ends with the goroutine
		defer close(s.stopped)
		for r := range s.requests {
			r.result <- r.cmd.Start()
		}
	}()
	return s
}

// Start starts the command.
func (s *Thread) Start(cmd *exec.Cmd) error {
	r := request{cmd: cmd, result: make(chan error, 1)}
	s.requests <- r
	return <-r.result
}

// Close terminates the thread, which kills any remaining children. It must not be called concurrently with Start.
func (s *Thread) Close() {
	close(s.requests)
	<-s.stopped
}
