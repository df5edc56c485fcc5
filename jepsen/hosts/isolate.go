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

// stage is the variable that tells a re-executed harness where it is.
const (
	stage   = "JEPSEN_NAMESPACES"
	asInit  = "init"
	inside  = "inside"
	without = "without" // set by people who want none
)

// Isolated says whether this process runs in namespaces of its own.
func Isolated() bool { return os.Getenv(stage) == inside }

// Isolate runs this very program again, with the same arguments, in PID, mount and network namespaces of its own: whoever
// kills it, or this process, ends everything that it started, mounted and connected. It returns the other one's exit code.
// Done is false in the process that shall do the work: the inner one, or this one when there is no isolation to be had; why
// says what it lacks.
func Isolate() (code int, done bool, why string) {
	switch os.Getenv(stage) {
	case inside:
		return 0, false, ""
	case asInit:
		code, err := beInit()
		if err != nil {
			fmt.Fprintln(os.Stderr, "jepsen: start in namespaces:", err)
			return 2, true, ""
		}
		return code, true, ""
	case without:
		return 0, false, stage + " says so"
	}
	if os.Getuid() != 0 {
		return 0, false, "that takes root"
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
	// The child gets its signal when the thread ends that started it: this one must not end before the process.
	runtime.LockOSThread()
	cmd := again(asInit)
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

// again is this program with its arguments.
func again(as string) *exec.Cmd {
	cmd := exec.Command("/proc/self/exe", os.Args[1:]...) //nolint:noctx,gosec // it ends with this process, and is the same program with the same arguments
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

// relay hands a request to stop on to a process. A Ctrl-C reaches it by itself.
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
	return func() { signal.Stop(signals); close(signals) }
}

// beInit is the first process of the namespaces: it starts the harness, buries whoever is left behind, and ends with it.
func beInit() (int, error) {
	runtime.LockOSThread()
	// What is mounted from here on is nobody else's.
	if err := unix.Mount("", "/", "", unix.MS_REC|unix.MS_PRIVATE, ""); err != nil {
		return 0, fmt.Errorf("keep mounts private: %w", err)
	}
	if err := unix.Mount("proc", "/proc", "proc", unix.MS_NOSUID|unix.MS_NODEV|unix.MS_NOEXEC, ""); err != nil {
		return 0, fmt.Errorf("mount /proc: %w", err)
	}
	if err := configure(onlyMe); err != nil {
		return 0, err
	}
	cmd := again(inside)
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
