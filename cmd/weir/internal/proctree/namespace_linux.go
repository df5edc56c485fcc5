package proctree

import (
	"errors"
	"fmt"
	"os"
	"syscall"

	"golang.org/x/sys/unix"
)

// isolation is the way in which a watchdog is started. It is also the watchdog's first argument.
type isolation string

const (
	subreaper     isolation = "subreaper"
	pidNamespace  isolation = "pid-namespace"
	userNamespace isolation = "user-namespace" // a PID namespace inside a user namespace, which needs no privilege
)

// candidates returns the isolations to try, best first.
func (n Namespaces) candidates() []isolation {
	switch n {
	case Auto:
		return []isolation{pidNamespace, subreaper}
	case Always:
		return []isolation{pidNamespace, userNamespace}
	case Never:
	}
	return []isolation{subreaper}
}

func (i isolation) attributes() *syscall.SysProcAttr {
	attributes := &syscall.SysProcAttr{Setsid: true} // Ctrl-Z pauses the wrapper's whole process group
	if i != subreaper {
		attributes.Cloneflags = syscall.CLONE_NEWPID | syscall.CLONE_NEWNS
	}
	if i == userNamespace {
		attributes.Cloneflags |= syscall.CLONE_NEWUSER
		attributes.UidMappings = []syscall.SysProcIDMap{{ContainerID: os.Geteuid(), HostID: os.Geteuid(), Size: 1}}
		attributes.GidMappings = []syscall.SysProcIDMap{{ContainerID: os.Getegid(), HostID: os.Getegid(), Size: 1}}
		attributes.AmbientCaps = []uintptr{unix.CAP_SYS_ADMIN} // to mount /proc, and to choose process ids
	}
	return attributes
}

// enter completes the isolation inside the watchdog. Capabilities belong to a thread, so it must run on the one that starts the command.
func (i isolation) enter() error {
	if i == subreaper {
		return adoptOrphans()
	}
	if os.Getpid() != 1 {
		return errors.New("the watchdog is not in a namespace of its own")
	}
	// Programs expect /proc to agree with their process ids. The new mount must not propagate to the host.
	if err := unix.Mount("", "/", "", unix.MS_REC|unix.MS_SLAVE, ""); err != nil {
		return fmt.Errorf("stop the propagation of mounts: %w", err)
	}
	if err := unix.Mount("proc", "/proc", "proc", unix.MS_NOSUID|unix.MS_NODEV|unix.MS_NOEXEC, ""); err != nil {
		return fmt.Errorf("mount /proc: %w", err)
	}
	if err := enterPIDRange(); err != nil {
		return err
	}
	if i == userNamespace {
		return unix.Prctl(unix.PR_CAP_AMBIENT, unix.PR_CAP_AMBIENT_CLEAR_ALL, 0, 0, 0)
	}
	return nil
}
