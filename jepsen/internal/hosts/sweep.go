package hosts

import (
	_ "embed" // the sweeper's script
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"syscall"
)

// groupName is the variable with the name of the harness's control groups.
const groupName = "JEPSEN_CGROUP"

// cgroupRoot is where cgroup v1 controllers are mounted.
const cgroupRoot = "/sys/fs/cgroup"

//go:embed sweep.sh
var sweepScript string

// sweep starts a process that thaws and removes the harness's cgroups after it exits or is killed. Namespaces do not clean
// up cgroups.
func sweep() (stop func(), err error) {
	name := "weir-jepsen-" + strconv.Itoa(os.Getpid())
	if err := os.Setenv(groupName, name); err != nil {
		return nil, err
	}
	cmd := exec.Command("sh", "-c", sweepScript, "weir-jepsen-sweeper", cgroupRoot, name) //nolint:noctx // it must outlive this process
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	alive, err := cmd.StdinPipe()
	if err != nil {
		return nil, fmt.Errorf("start sweeper: %w", err)
	}
	if err := cmd.Start(); err != nil {
		return nil, fmt.Errorf("start sweeper: %w", err)
	}
	return func() { _ = errors.Join(alive.Close(), cmd.Wait()) }, nil // best-effort cleanup
}

// Group creates a cgroup for a process under a controller ("cpu", "freezer") and returns its directory.
func Group(controller, process string) (string, error) {
	name := os.Getenv(groupName)
	if name == "" {
		return "", errors.New("cgroups require private namespaces: call Isolate first")
	}
	dir := filepath.Join(cgroupRoot, controller, name, process)
	if err := os.MkdirAll(dir, 0o750); err != nil { //nolint:gosec // the harness generates the name
		return "", fmt.Errorf("make control group: %w", err)
	}
	return dir, nil
}
