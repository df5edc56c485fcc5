package hosts

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"runtime"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"
)

// A harness that is killed must leave no process, mount or network device behind. Cleanup code cannot ensure that, so the
// kernel does it: the harness runs as three processes, which are all the same binary.
//
//  1. The process that the user started creates new PID, mount and network namespaces, and starts the second in them.
//  2. The second is PID 1 there. It starts the third, and reaps orphans.
//  3. The third does the work.
//
// The second process ends when either of the others does. The kernel then kills everything in its PID namespace, which releases
// the other namespaces. Control groups are not covered by that; see sweep.

// stage is the environment variable that gives a re-executed harness its role.
const (
	stage   = "JEPSEN_NAMESPACES"
	asInit  = "init"
	inside  = "inside"
	without = "without" // set by the user to disable namespaces
)

// Isolated reports whether this process runs in namespaces of its own.
func Isolated() bool { return os.Getenv(stage) == inside }

// Isolate re-executes the program in new PID, mount and network namespaces and returns its exit code. Killing either process
// releases all child processes, mounts and networks.
//
// done is false in the process that should do the work: the inner one, or the caller if isolation is unavailable, in which
// case why gives the reason.
func Isolate() (code int, done bool, why string) {
	switch os.Getenv(stage) {
	case inside:
		return 0, false, ""
	case asInit:
		code, err := runInit()
		if err != nil {
			fmt.Fprintln(os.Stderr, "jepsen: start in namespaces:", err)
			return 2, true, ""
		}
		return code, true, ""
	case without:
		return 0, false, stage + " disables namespaces"
	}
	if os.Getuid() != 0 {
		return 0, false, "requires root"
	}
	if _, err := os.Stat(tunDevice); err != nil {
		return 0, false, fmt.Sprintf("there is no %s", tunDevice)
	}
	if _, err := exec.LookPath("ip"); err != nil {
		return 0, false, "ip (package iproute2) is not installed"
	}
	sweeper, err := sweep()
	if err != nil {
		return 0, false, err.Error()
	}
	defer sweeper()
	// Pdeathsig is tied to the parent thread, which must therefore live as long as the process.
	runtime.LockOSThread()
	cmd := reexec(asInit)
	cmd.SysProcAttr = &syscall.SysProcAttr{Cloneflags: unix.CLONE_NEWPID | unix.CLONE_NEWNS | unix.CLONE_NEWNET, Pdeathsig: syscall.SIGKILL}
	if err := cmd.Start(); err != nil {
		return 0, false, err.Error()
	}
	stop := relay(cmd.Process.Pid)
	defer stop()
	if err := cmd.Wait(); err != nil {
		if exit, ok := errors.AsType[*exec.ExitError](err); ok && exit.ExitCode() >= 0 {
			return exit.ExitCode(), true, ""
		}
		fmt.Fprintln(os.Stderr, "jepsen:", err)
		return 1, true, ""
	}
	return 0, true, ""
}

// reexec returns a command that runs this program with the same arguments at the given stage.
func reexec(as string) *exec.Cmd {
	cmd := exec.Command("/proc/self/exe", os.Args[1:]...) //nolint:noctx,gosec // re-executes this program, and dies with it
	cmd.Args[0] = os.Args[0]
	cmd.Stdin, cmd.Stdout, cmd.Stderr = os.Stdin, os.Stdout, os.Stderr
	for _, v := range os.Environ() {
		if !strings.HasPrefix(v, stage+"=") {
			cmd.Env = append(cmd.Env, v)
		}
	}
	cmd.Env = append(cmd.Env, stage+"="+as)
	return cmd
}

// relay forwards SIGTERM to pid. Ctrl-C reaches it through the process group.
func relay(pid int) (stop func()) {
	signals := make(chan os.Signal, 1)
	signal.Notify(signals, syscall.SIGTERM, os.Interrupt)
	go func() {
		for s := range signals {
			if s == syscall.SIGTERM {
				_ = syscall.Kill(pid, syscall.SIGTERM) // it may be gone
			}
		}
	}()
	return func() {
		signal.Stop(signals)
		close(signals)
	}
}

// runInit acts as PID 1: it starts the harness and reaps orphans until the harness exits.
func runInit() (int, error) {
	runtime.LockOSThread()
	// Keep later mounts from propagating to the host.
	if err := unix.Mount("", "/", "", unix.MS_REC|unix.MS_PRIVATE, ""); err != nil {
		return 0, fmt.Errorf("keep mounts private: %w", err)
	}
	if err := unix.Mount("proc", "/proc", "proc", unix.MS_NOSUID|unix.MS_NODEV|unix.MS_NOEXEC, ""); err != nil {
		return 0, fmt.Errorf("mount /proc: %w", err)
	}
	if err := configure(narrowLoopback); err != nil {
		return 0, err
	}
	cmd := reexec(inside)
	pid, err := syscall.ForkExec("/proc/self/exe", cmd.Args, &syscall.ProcAttr{
		Env: cmd.Env, Files: []uintptr{0, 1, 2}, Sys: &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL},
	})
	if err != nil {
		return 0, fmt.Errorf("start the harness: %w", err)
	}
	stop := relay(pid)
	defer stop()
	for {
		var status syscall.WaitStatus
		gone, err := syscall.Wait4(-1, &status, 0, nil)
		switch {
		case errors.Is(err, syscall.EINTR):
		case err != nil:
			return 0, fmt.Errorf("wait for the harness: %w", err)
		case gone == pid && status.Exited():
			return status.ExitStatus(), nil
		case gone == pid:
			return 1, fmt.Errorf("the harness was ended by signal %v", status.Signal())
		}
	}
}
