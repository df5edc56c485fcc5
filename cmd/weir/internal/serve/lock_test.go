package serve

import (
	"bufio"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"runtime/debug"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"
)

// holderEnv makes the test binary lock its working directory, print "held", and wait for EOF on standard input.
const holderEnv = "WEIR_TEST_HOLD_FOLDER"

func holdDir() {
	if _, err := lockDir("."); err != nil {
		os.Stdout.WriteString(err.Error() + "\n") //nolint:errcheck // whoever reads will notice
		os.Exit(1)
	}
	for range 10 { // let finalizers close unreferenced files
		runtime.GC()
		debug.FreeOSMemory()
	}
	os.Stdout.WriteString("held\n")             //nolint:errcheck // whoever reads will notice
	_, _ = bufio.NewReader(os.Stdin).ReadByte() // any result ends the wait
	os.Exit(0)
}

// held starts a process that holds the directory's lock until end is called.
func held(t *testing.T, dir string) (end func()) {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), os.Args[0])
	cmd.Dir, cmd.Env = dir, append(os.Environ(), holderEnv+"=yes")
	_, err := cmd.StdinPipe() // closed when either process exits
	require.NoError(t, err)
	out, err := cmd.StdoutPipe()
	require.NoError(t, err)
	require.NoError(t, cmd.Start())
	line, err := bufio.NewReader(out).ReadString('\n')
	require.NoError(t, err)
	require.Equal(t, "held\n", line)
	return func() {
		require.NoError(t, cmd.Process.Signal(syscall.SIGKILL))
		require.Error(t, cmd.Wait())
	}
}

// The lock is held for the life of the process and released immediately on any kind of exit.
func TestTheLockLastsAsLongAsItsProcess(t *testing.T) {
	dir := t.TempDir()
	end := held(t, dir)
	_, err := lockDir(dir)
	require.ErrorContains(t, err, "is in use by another agent")
	end()
	again, err := lockDir(dir)
	require.NoError(t, err)
	if runtime.GOOS == "linux" {
		require.NotEmpty(t, again.BootID)
	}
	runtime.GC()
	_, err = lockDir(dir)
	require.ErrorContains(t, err, "is in use by another agent", "not even this process gets it twice")
}

// A copy of the directory has its own free lock, with a different identity.
func TestTheCopyOfADirectoryHasAnotherLock(t *testing.T) {
	first, second := t.TempDir(), filepath.Join(t.TempDir(), "copy")
	original, err := lockDir(first)
	require.NoError(t, err)
	if !original.Proves() {
		t.Skip("the temporary directory is on a file system whose locks prove nothing")
	}
	require.NoError(t, os.CopyFS(second, os.DirFS(first)))
	copied, err := lockDir(second)
	require.NoError(t, err)
	require.Equal(t, original.BootID, copied.BootID)
	require.NotEqual(t, original, copied)
}

// A replaced lock file can be locked, which proves nothing about the holder of the old one.
func TestAReplacedLockFileIsAnotherLock(t *testing.T) {
	dir := t.TempDir()
	original, err := lockDir(dir)
	require.NoError(t, err)
	if !original.Proves() {
		t.Skip("the temporary directory is on a file system whose locks prove nothing")
	}
	require.NoError(t, os.Remove(filepath.Join(dir, "agent.lock")))
	replaced, err := lockDir(dir)
	require.NoError(t, err)
	require.NotEqual(t, original, replaced, "the old file is still open, so that its inode is not used again")
}
