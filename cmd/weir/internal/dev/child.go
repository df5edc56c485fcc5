package dev

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"sync"
	"syscall"
	"time"

	"github.com/weir-project/weir/cmd/weir/internal/spawn"
)

// role distinguishes the kinds of children. That of a server or an agent is its subcommand.
type role string

const (
	roleServer role = "server"
	roleAgent  role = "agent"
	roleWorker role = "worker" // of the demo "shards"
)

// child is a named, restartable process.
type child struct {
	role      role
	name      string
	args      []string
	log       string
	addresses string // listen addresses, for display
	link      *link  // only for an agent of the demo "shop"

	mu sync.Mutex // guards the fields below
	// cmd is the latest process. done is closed once it has been reaped.
	cmd  *exec.Cmd
	done chan struct{}
	// pipe is the write end of the child's standard input. Closing it stops the child.
	pipe *os.File
	// expected is set when this process stops or kills the child.
	expected bool
}

// start starts a new process. The previous one must have exited.
func (c *child) start(s *spawn.Thread, program string) error {
	log, err := os.OpenFile(c.log, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		return fmt.Errorf("start %s %s: %w", c.role, c.name, err)
	}
	defer func() { _ = log.Close() }() // the child has its own descriptor
	read, write, err := os.Pipe()
	if err != nil {
		return fmt.Errorf("start %s %s: %w", c.role, c.name, err)
	}
	defer func() { _ = read.Close() }()                                  // the child has its own descriptor
	cmd := exec.CommandContext(context.Background(), program, c.args...) // fleet.stop stops children in order
	cmd.Stdin, cmd.Stdout, cmd.Stderr = read, log, log
	cmd.SysProcAttr = spawn.WithParent()
	if err := s.Start(cmd); err != nil {
		_ = write.Close()
		return fmt.Errorf("start %s %s: %w", c.role, c.name, err)
	}
	done := make(chan struct{})
	c.mu.Lock()
	c.cmd, c.done, c.pipe, c.expected = cmd, done, write, false
	c.mu.Unlock()
	go func() {
		_ = cmd.Wait() // the result is in ProcessState
		_ = write.Close()
		close(done)
	}()
	return nil
}

// pid returns the latest process's id, or 0 if none was started.
func (c *child) pid() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.cmd == nil {
		return 0
	}
	return c.cmd.Process.Pid
}

// ended returns a channel that is closed when the latest process exits.
func (c *child) ended() <-chan struct{} {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.done
}

func (c *child) running() bool {
	done := c.ended()
	if done == nil {
		return false
	}
	select {
	case <-done:
		return false
	default:
		return true
	}
}

// exitStatus describes how the latest process exited.
func (c *child) exitStatus() string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.cmd.ProcessState.String()
}

// unexpectedExit returns the exit code of the latest process if it has exited without being stopped by this one.
func (c *child) unexpectedExit() (code int, ok bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	select {
	case <-c.done:
		return c.cmd.ProcessState.ExitCode(), !c.expected
	default:
		return 0, false
	}
}

func (c *child) signal(s os.Signal) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.cmd.Process.Signal(s)
}

// expectExit returns the latest process, and records that the caller is about to end it.
func (c *child) expectExit() (cmd *exec.Cmd, done <-chan struct{}) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.expected = true
	return c.cmd, c.done
}

// kill sends SIGKILL and reports whether the process died of it.
func (c *child) kill() bool {
	if !c.running() {
		return false
	}
	cmd, done := c.expectExit()
	_ = cmd.Process.Kill() // fails only if the process has exited
	<-done
	return spawn.Killed(cmd.ProcessState)
}

// stop requests a graceful shutdown and kills the process after limit. It reports whether the process exited in time.
func (c *child) stop(limit time.Duration) bool {
	if !c.running() {
		return true
	}
	cmd, done := c.expectExit()
	if cmd.Process.Signal(syscall.SIGTERM) != nil {
		_ = c.pipe.Close() // without signals, EOF requests the shutdown
	}
	select {
	case <-done:
		return true
	case <-time.After(limit):
		_ = cmd.Process.Kill()
		<-done
		return false
	}
}
