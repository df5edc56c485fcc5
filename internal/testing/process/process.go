package process

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
)

// Process is a child that has been started. It is reaped as soon as it exits.
type Process struct {
	cmd    *exec.Cmd
	exited chan struct{}
	err    error // the result of cmd.Wait; set before exited is closed
	// output is what the process has printed, if Launch collects it.
	output buffer
}

// Start starts cmd. The caller must not call cmd.Wait.
func Start(cmd *exec.Cmd) (*Process, error) { return StartIn(nil, cmd) }

// StartIn is [Start] in another namespace. enter must move the calling thread there while it calls start. It may be nil.
func StartIn(enter func(start func() error) error, cmd *exec.Cmd) (*Process, error) {
	p := &Process{cmd: cmd}
	if err := p.start(enter); err != nil {
		return nil, err
	}
	return p, nil
}

// StartLogged is [Start] with the standard output and error appended to a file.
func StartLogged(cmd *exec.Cmd, logFile string) (*Process, error) {
	log, err := os.OpenFile(logFile, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		return nil, fmt.Errorf("open the log: %w", err)
	}
	defer log.Close() //nolint:errcheck // the child has its own descriptor
	cmd.Stdout, cmd.Stderr = log, log
	return Start(cmd)
}

func (p *Process) start(enter func(start func() error) error) error {
	if enter == nil {
		enter = func(start func() error) error { return start() }
	}
	dieWithParent(p.cmd)
	p.exited = make(chan struct{})
	started := make(chan error, 1)
	go func() {
		// The kernel kills the child when the thread that started it ends, even if the rest of this process lives on. So the
		// thread is reserved until the child has exited.
		runtime.LockOSThread()
		defer runtime.UnlockOSThread()
		err := enter(p.cmd.Start)
		started <- err
		if err == nil {
			p.err = p.cmd.Wait()
			close(p.exited)
		}
	}()
	return <-started
}

// PID returns the process id.
func (p *Process) PID() int { return p.cmd.Process.Pid }

// Signal sends a signal. It returns [os.ErrProcessDone] if the process has exited.
func (p *Process) Signal(s os.Signal) error { return p.cmd.Process.Signal(s) }

// Kill sends SIGKILL, unless the process has exited already, and waits for the exit.
func (p *Process) Kill() error {
	if err := p.cmd.Process.Kill(); err != nil && !errors.Is(err, os.ErrProcessDone) {
		return err
	}
	<-p.exited
	return nil
}

// Wait waits for the exit and returns the result of [exec.Cmd.Wait]. It may be called repeatedly.
func (p *Process) Wait() error {
	<-p.exited
	return p.err
}

// Running reports whether [Process.Wait] would block.
func (p *Process) Running() bool {
	select {
	case <-p.exited:
		return false
	default:
		return true
	}
}

// Paused reports whether every thread of a process has stopped. It needs Linux. Sending SIGSTOP does not ensure that: one
// thread receives the signal, and the others continue until that thread is scheduled.
func Paused(pid int) bool {
	threads, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/stat", pid)) // fails only for a malformed pattern
	for _, path := range threads {
		stat, err := os.ReadFile(path) // fails if the thread has ended
		state := stat[bytes.LastIndexByte(stat, ')')+1:]
		if err == nil && !bytes.HasPrefix(state, []byte(" T")) && !bytes.HasPrefix(state, []byte(" Z")) {
			return false
		}
	}
	return len(threads) > 0
}
