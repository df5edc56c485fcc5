package proctree

import (
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"runtime"
	"syscall"
	"time"

	"github.com/weir-project/weir/cmd/weir/internal/spawn"
	"github.com/weir-project/weir/fence/clock"
)

const (
	// resultFD is the pipe on which a watchdog describes the end of its command. Its standard input carries the orders.
	resultFD = 3
	// maxResult keeps that description within a pipe's buffer, since the wrapper reads it only after the watchdog has exited.
	maxResult = 1000
	// orderSlack covers the difference between two readings of one lease.
	orderSlack = time.Millisecond
	// watchdogName is a watchdog's argument 0. It lacks "weir", so that killing the wrapper by name spares the watchdog.
	watchdogName = "shard-watchdog"
)

// order is a message from the wrapper. The deadline is absolute, so that a delayed message cannot extend it. Linux has the same
// clock readings in both processes.
type order struct {
	Deadline  clock.Reading
	Terminate bool
}

func (o order) remaining() time.Duration { return -clock.MaxElapsed(o.Deadline, clock.System().Now()) }

// update returns the order that the watchdog needs now. Each message wakes a process, so that is o unless something has changed. Its
// deadline may be early by twice orderSlack, and is never late.
func (o order) update(now clock.Reading, remaining time.Duration, terminate bool) order {
	early := remaining + clock.MaxElapsed(o.Deadline, now)
	if o != (order{}) && o.Terminate == terminate && 0 <= early && early <= 2*orderSlack {
		return o
	}
	return order{Deadline: now.Add(remaining - orderSlack), Terminate: terminate}
}

// A watchdog never reaches main. Go would first initialize all other packages of the executable, such as the database drivers and the
// API's messages, and each shard and each health check would pay for that with time and memory.
func init() { //nolint:gochecknoinits // see above
	if len(os.Args) > 1 && os.Args[0] == watchdogName {
		os.Exit(runWatchdog())
	}
}

// runWatchdog is the main function of a watchdog. The exit code 0 certifies that no process of the command outlives it. Without a
// command, it only tests its isolation.
func runWatchdog() int {
	runtime.LockOSThread() // the command dies with the thread that has started it
	runtime.GOMAXPROCS(1)  // or else each wake-up would rouse a second thread, to look for work
	syscall.CloseOnExec(resultFD)
	// A service manager may signal all processes at once. Ignored signals would stay ignored in the command, so they are caught.
	signal.Notify(make(chan os.Signal, 1), syscall.SIGTERM, syscall.SIGINT, syscall.SIGHUP)
	err := isolation(os.Args[1]).enter()
	if err == nil && len(os.Args) > 2 {
		err = watch(os.Args[2:], readOrders())
	}
	if err != nil {
		_, _ = fmt.Fprintf(os.NewFile(resultFD, "result"), "%.*s", maxResult, err) // the wrapper may be gone
	}
	return 0
}

// readOrders closes the channel when the wrapper has exited.
func readOrders() <-chan order {
	_ = syscall.SetNonblock(syscall.Stdin, true) // a read that blocks works too, but keeps the only processor for a moment
	r := os.NewFile(uintptr(syscall.Stdin), "orders")
	orders := make(chan order)
	go func() {
		defer close(orders)
		var next order
		for binary.Read(r, binary.NativeEndian, &next) == nil {
			orders <- next
		}
	}()
	return orders
}

// watch runs the command, and returns the cause of its end.
func watch(args []string, orders <-chan order) error {
	current := <-orders
	if current.remaining() <= 0 {
		return ErrExpired
	}
	alarm, err := newAlarm()
	if err != nil {
		return err
	}
	exits := make(chan os.Signal, 1)
	signal.Notify(exits, syscall.SIGCHLD)
	cmd := exec.Command(args[0], args[1:]...) //nolint:noctx,gosec // the user's command, which the loop below ends
	cmd.Stdout, cmd.Stderr, cmd.SysProcAttr = os.Stdout, os.Stderr, spawn.WithParent()
	if err := cmd.Start(); err != nil {
		return fmt.Errorf("start the command: %w", err)
	}
	t := &tree{root: cmd.Process.Pid}
	defer t.kill()
	for terminating := false; current.remaining() > 0; {
		if current.Terminate && !terminating {
			terminating = true
			t.signal(syscall.SIGTERM)
		}
		if err := alarm.set(current.Deadline); err != nil {
			return err
		}
		select {
		case current = <-orders: // a closed channel yields a deadline in the past
		case <-alarm.rings:
		case <-exits:
			// A shell exits at once on SIGTERM, so the grace period continues for its children.
			if empty := t.reap(); empty || t.exit != nil && !terminating {
				return t.exit
			}
		}
	}
	return ErrExpired
}

// tree is all descendants of the watchdog.
type tree struct {
	root int
	exit error // set once root has been reaped
}

// reap collects the children that have exited. A subreaper without children has no descendants, so empty is exact.
func (t *tree) reap() (empty bool) {
	for {
		var status syscall.WaitStatus
		pid, err := syscall.Wait4(-1, &status, syscall.WNOHANG|syscall.WALL, nil)
		switch {
		case pid <= 0:
			return errors.Is(err, syscall.ECHILD)
		case pid == t.root && status.Signaled():
			t.exit = fmt.Errorf("the command was ended by signal %d (%[1]v)", status.Signal())
		case pid == t.root:
			t.exit = fmt.Errorf("the command exited with status %d", status.ExitStatus())
		}
	}
}

func (*tree) signal(s syscall.Signal) {
	if table, err := readDescendants(os.Getpid()); err == nil { // kill tries again
		table.signalDescendants(os.Getpid(), s)
	}
}

func (t *tree) kill() {
	if os.Getpid() == 1 {
		// The kernel would kill the namespace's other processes too, but only after it has closed this one's files. One of those is
		// the wrapper's lock, which must not be free while the command runs.
		repeatUntil(func() bool {
			_ = syscall.Kill(-1, syscall.SIGKILL) // all processes of this namespace
			return t.reap()
		})
		return
	}
	if t.exit == nil { // until root is reaped, no other process group can have its id
		_ = syscall.Kill(-t.root, syscall.SIGKILL) // usually the whole tree, and faster than reading /proc
	}
	repeatUntil(func() bool {
		if t.reap() {
			return true
		}
		t.signal(syscall.SIGKILL)
		return false
	})
}
