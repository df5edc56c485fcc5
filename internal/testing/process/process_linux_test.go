//go:build full

package process

import (
	"os/exec"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestAProcessIsPausedOnlyBetweenSIGSTOPAndSIGCONT(t *testing.T) {
	p := Launch(t, exec.CommandContext(t.Context(), "sleep", "600"))
	require.False(t, Paused(p.PID()))
	require.NoError(t, p.Signal(syscall.SIGSTOP))
	require.Eventually(t, func() bool { return Paused(p.PID()) }, WaitLimit, time.Millisecond)
	require.NoError(t, p.Signal(syscall.SIGCONT))
	require.False(t, Paused(p.PID()))
	require.NoError(t, p.Kill())
	require.False(t, Paused(p.PID()), "a process that has exited is not paused")
}
