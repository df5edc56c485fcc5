package cluster

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"syscall"

	"github.com/weir-project/weir/jepsen/history"
)

// KillChild sends SIGKILL to the child of the process, such as a supervised agent. It returns the time just before the
// signal.
func (p *Process) KillChild() (int64, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.child == nil {
		return 0, fmt.Errorf("kill the child of %s: not running", p.Name)
	}
	pid, err := childOf(p.child.PID())
	if err != nil {
		return 0, fmt.Errorf("kill the child of %s: %w", p.Name, err)
	}
	at := history.Now()
	if err := syscall.Kill(pid, syscall.SIGKILL); err != nil {
		return 0, fmt.Errorf("kill the child of %s: %w", p.Name, err)
	}
	return at, nil
}

// childOf returns the pid of a live child of parent.
func childOf(parent int) (int, error) {
	paths, err := filepath.Glob("/proc/[0-9]*/stat")
	if err != nil {
		return 0, fmt.Errorf("list processes: %w", err)
	}
	for _, path := range paths {
		raw, err := os.ReadFile(path)
		if err != nil {
			continue // the process has exited
		}
		// The command name may contain any character, so parse from its closing parenthesis.
		fields := bytes.Fields(raw[bytes.LastIndexByte(raw, ')')+1:])
		if len(fields) > 1 && string(fields[0]) != "Z" && string(fields[1]) == strconv.Itoa(parent) {
			return strconv.Atoi(filepath.Base(filepath.Dir(path)))
		}
	}
	return 0, errors.New("no child process")
}
