//go:build full

package clock

import (
	"bufio"
	"fmt"
	"os"
	"os/exec"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// TestMain doubles as the target process, which prints the time on request.
func TestMain(m *testing.M) {
	if os.Getenv("JEPSEN_TEST_CLOCK") == "" {
		os.Exit(m.Run())
	}
	begun := time.Now()
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		now := time.Now()
		fmt.Println(now.UnixNano(), int64(now.Sub(begun)))
	}
	os.Exit(0)
}

func TestAClockJumpsAndRunsFast(t *testing.T) {
	if why := Missing(); why != "" {
		t.Skip(why)
	}
	self, err := os.Executable()
	require.NoError(t, err)
	watch := exec.CommandContext(t.Context(), self)
	watch.Env = append(os.Environ(), "JEPSEN_TEST_CLOCK=yes")
	in, err := watch.StdinPipe()
	require.NoError(t, err)
	out, err := watch.StdoutPipe()
	require.NoError(t, err)
	require.NoError(t, watch.Start())
	responses := bufio.NewReader(out)
	ask := func() (off, mono time.Duration) {
		_, err := fmt.Fprintln(in)
		require.NoError(t, err)
		var wall, since int64
		_, err = fmt.Fscan(responses, &wall, &since)
		require.NoError(t, err)
		return time.Duration(wall - time.Now().UnixNano()), time.Duration(since)
	}
	off, before := ask()
	require.InDelta(t, 0, off, float64(time.Minute))

	c, err := Of(watch.Process.Pid)
	require.NoError(t, err)
	require.NoError(t, c.Set(time.Hour, 1))
	off, after := ask()
	require.InDelta(t, time.Hour, off, float64(time.Minute))
	require.GreaterOrEqual(t, after, before)

	require.NoError(t, c.Set(-time.Hour, 50))
	_, before = ask()
	begun := time.Now()
	time.Sleep(50 * time.Millisecond)
	least := time.Since(begun)
	_, after = ask()
	require.Greater(t, after-before, 40*least)

	require.NoError(t, c.Set(0, 1))
	off, healed := ask()
	require.InDelta(t, 0, off, float64(time.Minute))
	require.GreaterOrEqual(t, healed, after)
	require.NoError(t, in.Close())
	require.NoError(t, watch.Wait())
}
