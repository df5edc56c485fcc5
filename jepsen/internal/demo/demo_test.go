//go:build full

package demo

import (
	"os"
	"os/exec"
	"regexp"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/internal/testing/process"
)

func TestMain(m *testing.M) { os.Exit(process.Main(m, 3)) }

// The demo checks its own result: rows, barriers, injected faults and handovers.
func TestDemoPasses(t *testing.T) {
	t.Parallel()
	output := requirePasses(t, process.Command(t, "dev", "--demo", "shop", "--exit", "--port", "0"))
	readme, err := os.ReadFile("../../../README.md")
	require.NoError(t, err)
	shown := regexp.MustCompile("(?s)```text\n(.*?)```").FindStringSubmatch(string(readme))[1]
	numbers := regexp.MustCompile(`\d[\d.]*(m?s)?`)
	require.Contains(t, numbers.ReplaceAllString(output, "N"), numbers.ReplaceAllString(shown, "N")+"weir dev: stopping",
		"the output does not end as the README shows")
}

func TestShardsDemoPasses(t *testing.T) {
	t.Parallel()
	requirePasses(t, process.Command(t, "dev", "--demo", "shards", "--exit", "--port", "0", "--pace", "1s"))
}

// requirePasses sets no limit on the duration, because a demo has its own.
func requirePasses(t *testing.T, cmd *exec.Cmd) (output string) {
	t.Helper()
	demo := process.Launch(t, cmd)
	require.NoError(t, demo.Wait())
	require.Contains(t, demo.Output(), "\npassed: ")
	return demo.Output()
}
