//go:build full

package proctree

import (
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"sync"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestReadDescendantsReadsNoOtherProcess(t *testing.T) {
	self := os.Getpid()
	if _, err := os.Stat(fmt.Sprintf("/proc/%d/task/%[1]d/children", self)); err != nil {
		t.Skip("this kernel does not list children")
	}
	want := processTable{}
	// The kernel lists a child under the thread that has started it, and no other goroutine can run on this one.
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	first := startFamily(t, want)
	children := []int{first}
	var other sync.WaitGroup
	other.Go(func() { children = append(children, startFamily(t, want)) })
	other.Wait()

	got := processTable{}
	require.NoError(t, got.addChildren(self))
	require.ElementsMatch(t, children, got[self])
	delete(got, self)
	require.Equal(t, want, got)

	// Only a tree that does not change is sure to be read by itself, and this process may start a thread at any time.
	got, err := readDescendants(first)
	require.NoError(t, err)
	require.Equal(t, processTable{first: want[first]}, got)
}

func TestReadDescendantsReadsAllProcessesIfAListIsMissing(t *testing.T) {
	got, err := readDescendants(0)
	require.NoError(t, err)
	require.Contains(t, got[os.Getppid()], os.Getpid())
}

// startFamily starts a shell with one child, which it adds to the table.
func startFamily(t *testing.T, table processTable) int {
	shell := exec.Command("sh", "-c", "sleep 100 & echo $!; wait")
	shell.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	out, err := shell.StdoutPipe()
	require.NoError(t, err)
	require.NoError(t, shell.Start())
	t.Cleanup(func() {
		_ = syscall.Kill(-shell.Process.Pid, syscall.SIGKILL)
		_ = shell.Wait()
	})
	var child int
	_, err = fmt.Fscan(out, &child)
	require.NoError(t, err)
	table[shell.Process.Pid] = []int{child}
	return shell.Process.Pid
}
