package proctree

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"sync"
	"syscall"
	"time"

	"github.com/weir-project/weir/fence/clock"
)

// Wrapper runs commands. A process may have only one, and must start no other children, which would be taken for orphans.
type Wrapper struct {
	isolation isolation

	mu sync.Mutex
	// spared holds the children that are not orphans of a command: the watchdogs, and any that this process had before its exec.
	spared map[int]bool
}

// NewWrapper chooses the best isolation that works here, by starting a watchdog without a command.
func NewWrapper(namespaces Namespaces) (*Wrapper, error) {
	if err := adoptOrphans(); err != nil {
		return nil, err
	}
	table, err := readProcesses()
	if err != nil {
		return nil, err
	}
	w := &Wrapper{spared: map[int]bool{}}
	for _, pid := range table[os.Getpid()] {
		w.spared[pid] = true
	}
	for _, w.isolation = range namespaces.candidates() {
		err = w.Run(context.Background(), Command{Env: os.Environ(), Remaining: func() time.Duration { return time.Minute }, Poll: time.Second})
		if err == nil {
			return w, nil
		}
	}
	return nil, fmt.Errorf("this system does not allow the isolation %s: %w", w.isolation, err)
}

// UsesNamespaces reports whether commands run in PID namespaces.
func (w *Wrapper) UsesNamespaces() bool { return w.isolation != subreaper }

// Run runs a command until it exits, its time runs out, or ctx is done, which sends SIGTERM to all its processes. Run returns only
// when all of them are gone. The error describes the command's end, even if its exit status was 0.
func (w *Wrapper) Run(ctx context.Context, c Command) error {
	ordersOut, orders, err := os.Pipe()
	if err != nil {
		return err
	}
	defer closeAll(ordersOut, orders)
	result, resultIn, err := os.Pipe()
	if err != nil {
		return err
	}
	defer closeAll(result, resultIn)
	watchdog := &exec.Cmd{
		Path: "/proc/self/exe", // the same version, even after an upgrade has replaced the file
		Args: append([]string{watchdogName, string(w.isolation)}, c.Args...), Env: c.Env,
		Stdin: ordersOut, Stderr: os.Stderr, ExtraFiles: []*os.File{resultIn},
		SysProcAttr: w.isolation.attributes(),
	}
	if c.Stdout != nil {
		watchdog.Stdout = c.Stdout
	}
	if err := w.start(watchdog); err != nil {
		return fmt.Errorf("start a watchdog: %w", err)
	}
	closeAll(ordersOut, resultIn)

	err = supervise(ctx, c, watchdog, orders)
	w.mu.Lock()
	delete(w.spared, watchdog.Process.Pid)
	w.mu.Unlock()
	if err != nil {
		if !w.UsesNamespaces() {
			repeatUntil(w.killOrphans)
		}
		return err
	}
	return readResult(result)
}

func (w *Wrapper) start(watchdog *exec.Cmd) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	if err := watchdog.Start(); err != nil {
		return err
	}
	w.spared[watchdog.Process.Pid] = true
	return nil
}

// supervise sends orders until the watchdog has exited. It returns nil if the watchdog has removed its tree.
func supervise(ctx context.Context, c Command, watchdog *exec.Cmd, orders *os.File) error {
	exited := make(chan error, 1)
	go func() { exited <- watchdog.Wait() }()
	canceled := ctx.Done()
	var graceEnds time.Time
	var sent order
	for {
		now := clock.System().Now() // read first, so that a pause here can only shorten the deadline
		remaining := c.Remaining()
		if !graceEnds.IsZero() {
			remaining = min(remaining, time.Until(graceEnds))
		}
		if next := sent.update(now, remaining, !graceEnds.IsZero()); next != sent {
			// A watchdog that gets no order keeps its earlier deadline, so a failure is safe.
			_ = orders.SetWriteDeadline(time.Now().Add(c.Poll))
			if binary.Write(orders, binary.NativeEndian, next) == nil {
				sent = next
			}
		}
		// A paused watchdog would enforce nothing. Killing it instead would leave the tree to this process, which may be paused next.
		_ = watchdog.Process.Signal(syscall.SIGCONT)
		select {
		case err := <-exited:
			if err != nil {
				return fmt.Errorf("the command was killed because its watchdog has died (%w)", err)
			}
			return nil
		case <-canceled:
			canceled = nil
			graceEnds = time.Now().Add(c.Grace)
		case <-time.After(c.Poll):
		}
	}
}

// killOrphans kills the trees that dead watchdogs have left to this process, and reports whether none was left. Only this function
// reaps their roots, so a root stays visible until its own children have been passed to this process.
func (w *Wrapper) killOrphans() (none bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	table, err := readProcesses()
	if err != nil {
		return false
	}
	none = true
	for _, pid := range table[os.Getpid()] {
		if w.spared[pid] {
			continue
		}
		none = false
		_ = syscall.Kill(pid, syscall.SIGKILL)
		table.signalDescendants(pid, syscall.SIGKILL)
		_, _ = syscall.Wait4(pid, nil, syscall.WNOHANG|syscall.WALL, nil)
	}
	return none
}

func readResult(r io.Reader) error {
	text, err := io.ReadAll(r)
	switch {
	case err != nil || len(text) == 0:
		return err
	case string(text) == ErrExpired.Error():
		return ErrExpired
	case string(text) == ErrExitedZero.Error():
		return ErrExitedZero
	default:
		return errors.New(string(text))
	}
}

func closeAll(files ...*os.File) {
	for _, f := range files {
		_ = f.Close()
	}
}
