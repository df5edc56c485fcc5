//go:build full

package cluster

import (
	"os"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// The process appends a line to a file after each line of output.
func TestBlockedOutputStopsAWriterAndLosesNothing(t *testing.T) {
	c := &Cluster{config: Config{Dir: t.TempDir(), Binary: "sh", PipeOutput: true}}
	p := c.process(AgentRole, "n1", []string{"-c", "while :; do echo line >&2; echo line >>progress; sleep 0.01; done"})
	lines := func(path string) int {
		data, _ := os.ReadFile(path)
		require.NotContains(t, string(data), filler)
		return strings.Count(string(data), "line\n")
	}
	require.NoError(t, p.Start())
	defer p.Stop(time.Second)
	require.Eventually(t, func() bool { return lines(c.Path("progress")) > 0 }, time.Minute, 10*time.Millisecond)

	unblock, blocked := p.BlockOutput()
	require.True(t, blocked)
	before := lines(c.Path("progress"))
	time.Sleep(300 * time.Millisecond)
	require.LessOrEqual(t, lines(c.Path("progress")), before+1)
	unblock()
	require.Eventually(t, func() bool { return lines(p.LogFile) > before+5 }, time.Minute, 10*time.Millisecond)
}

func TestAProcessThatDoesNotStopIsAskedForItsStacks(t *testing.T) {
	c := &Cluster{config: Config{Dir: t.TempDir(), Binary: "sh"}}
	p := c.process(AgentRole, "n1", []string{"-c", "trap '' TERM; trap 'exit 2' ABRT; touch ready; while :; do sleep 0.01; done"})
	require.NoError(t, p.Start())
	require.Eventually(t, func() bool { _, err := os.Stat(c.Path("ready")); return err == nil }, time.Minute, 10*time.Millisecond)
	require.Equal(t, []string{"n1"}, stopAll([]*Process{p}, 10*time.Millisecond))
	require.Equal(t, "exit status 2", p.Incarnations()[0].Status)
}
