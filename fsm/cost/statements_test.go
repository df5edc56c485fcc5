//go:build full

package cost

import (
	"flag"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// A nested loop need not allocate, so this test counts the statements that Apply executes, with the counters of Go's coverage
// tool. Loops inside the standard library, such as that of slices.Contains, are not counted; BenchmarkApply shows those.
func TestStatementsAreLinear(t *testing.T) {
	binary := filepath.Join(t.TempDir(), "cost.test")
	out, err := exec.CommandContext(t.Context(), "go", "test", "-c", "-tags", "full", "-o", binary,
		"-covermode=count", "-coverpkg=..,../internal/...").CombinedOutput()
	require.NoError(t, err, "%s", out)
	for _, load := range scalable() {
		t.Run(load.name, func(t *testing.T) {
			executed := func(n int) float64 {
				return countStatements(t, binary, load, n, true) - countStatements(t, binary, load, n, false)
			}
			n := min(load.limit, 1_000)
			small, large := executed(n/growth), executed(n)
			t.Logf("%.0f statements for %d, %.0f for %d: ratio %.1f", small, n/growth, large, n, large/small)
			require.Positive(t, small)
			require.Less(t, large/small, maxStatementRatio)
		})
	}
}

// countStatements runs a workload in a process of its own, because a test cannot read its own coverage counters.
func countStatements(t *testing.T, binary string, load workload, n int, apply bool) (total float64) {
	path := filepath.Join(t.TempDir(), "profile")
	child := exec.CommandContext(t.Context(), binary, "-test.run=^TestChild$", "-test.coverprofile="+path,
		load.name, strconv.Itoa(n), strconv.FormatBool(apply))
	out, err := child.CombinedOutput()
	require.NoError(t, err, "%s", out)
	profile, err := os.ReadFile(path)
	require.NoError(t, err)
	for line := range strings.Lines(string(profile)) {
		if fields := strings.Fields(line); len(fields) == 3 { // block, statements, executions
			statements, err := strconv.ParseFloat(fields[1], 64)
			require.NoError(t, err)
			executions, err := strconv.ParseFloat(fields[2], 64)
			require.NoError(t, err)
			total += statements * executions
		}
	}
	return total
}

// TestChild is the process that countStatements starts. Its arguments are a workload, its size, and whether to apply the command
// or only prepare it. Without them it runs nothing.
func TestChild(t *testing.T) {
	for _, load := range workloads() {
		if load.name != flag.Arg(0) {
			continue
		}
		size, err := strconv.Atoi(flag.Arg(1))
		require.NoError(t, err)
		w := newWorld(t)
		command := load.prepare(w, size)
		if flag.Arg(2) == "true" {
			w.apply(command)
		}
	}
}
