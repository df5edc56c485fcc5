package proctree

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"strconv"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/weir-project/weir/internal/base/advice"
)

// processTable maps each process to its children, including zombies. It is not an atomic snapshot, so callers repeat their kills.
type processTable map[int][]int

func readProcesses() (processTable, error) {
	entries, err := os.ReadDir("/proc")
	if err != nil {
		return nil, err
	}
	table := processTable{}
	for _, entry := range entries {
		pid, err := strconv.Atoi(entry.Name())
		if err != nil {
			continue
		}
		stat, err := os.ReadFile("/proc/" + entry.Name() + "/stat")
		if errors.Is(err, os.ErrNotExist) || errors.Is(err, syscall.ESRCH) || errors.Is(err, os.ErrPermission) {
			continue
		}
		if err != nil {
			return nil, err
		}
		// The line begins "PID (NAME) STATE PARENT", and the name can contain spaces and parentheses.
		if fields := bytes.Fields(stat[bytes.LastIndexByte(stat, ')')+1:]); len(fields) > 1 {
			parent, _ := strconv.Atoi(string(fields[1]))
			table[parent] = append(table[parent], pid)
		}
	}
	return table, nil
}

// readDescendants returns a table that has at least the descendants of a process. It follows the kernel's lists of children, because
// watchdogs that stop together would otherwise each read all processes of the others. Not every kernel has those lists, and they can
// skip a child while a sibling exits, so they count only if a second reading agrees.
func readDescendants(pid int) (processTable, error) {
	first, second := processTable{}, processTable{}
	if first.addChildren(pid) == nil && second.addChildren(pid) == nil && maps.EqualFunc(first, second, slices.Equal) {
		return first, nil
	}
	return readProcesses()
}

// addChildren adds the descendants of a process. Each thread has its own list.
func (t processTable) addChildren(pid int) error {
	tasks := "/proc/" + strconv.Itoa(pid) + "/task/"
	threads, err := os.ReadDir(tasks)
	if err != nil {
		return err
	}
	for _, thread := range threads {
		list, err := os.ReadFile(tasks + thread.Name() + "/children")
		if err != nil {
			return err
		}
		for id := range bytes.FieldsSeq(list) {
			child, err := strconv.Atoi(string(id))
			if err != nil {
				return err
			}
			t[pid] = append(t[pid], child)
			if err := t.addChildren(child); err != nil {
				return err
			}
		}
	}
	return nil
}

// signalDescendants signals parents before their children, so that a script cannot proceed to its next command. It consumes the
// entries that it visits.
func (t processTable) signalDescendants(pid int, signal syscall.Signal) {
	children := t[pid]
	delete(t, pid)
	for _, child := range children {
		_ = syscall.Kill(child, signal) // the callers wait for the processes to disappear
		t.signalDescendants(child, signal)
	}
}

// adoptOrphans makes this process a subreaper, and checks that the ids in /proc are those that it can signal.
func adoptOrphans() error {
	if self, _ := os.Readlink("/proc/self"); self != strconv.Itoa(os.Getpid()) {
		return advice.Errorf("/proc does not show this PID namespace, so the command's processes cannot be found").
			Next("mount it")
	}
	if err := unix.Prctl(unix.PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0); err != nil {
		return fmt.Errorf("become a subreaper: %w", err)
	}
	return nil
}

// repeatUntil has no time limit, because a process that survives SIGKILL, for example in disk I/O, may still have an effect.
func repeatUntil(done func() bool) {
	for delay := time.Millisecond; !done(); delay = min(2*delay, 100*time.Millisecond) {
		time.Sleep(delay)
	}
}
