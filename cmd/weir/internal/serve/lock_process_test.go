//go:build full

package serve

import (
	"bufio"
	"os"
	"os/exec"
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
