//go:build full

package postgres

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/internal/testing/doctest"
)

// tutorialMasks hide the values that differ between two runs of the tutorial. Everything else must be as the page shows it,
// including rows, dispatcher ids, reason codes and the node that the scheduler chooses.
func tutorialMasks() []doctest.Mask {
	return []doctest.Mask{
		// Progress reports, of which a slow machine prints more.
		{Pattern: `(?m)^(waiting: |move \S+ of dispatcher 1: running|compared \d+ of ).*$`},
		{Pattern: `\S*/tmp\.\w+`, Replacement: "DIRECTORY"},
		{Pattern: `127\.0\.0\.1:\d+`, Replacement: "ADDRESS"},
		{Pattern: `\b\d{8}\.\d+`, Replacement: "TOKEN"}, // an epoch, operator id or incarnation
		{Pattern: `\b\d{8}/(none|rows|ddl)`, Replacement: "POSITION"},
		{Pattern: `entry \d+`, Replacement: "INDEX"},
		{Pattern: `\b[\d.]+(µs|ms|s)\b`, Replacement: "-"}, // a duration; a lag that is not known yet is printed as a dash
	}
}

// TestTutorial runs the commands of docs/replication/tutorial.md verbatim, in one shell, and compares their output with the page.
func TestTutorial(t *testing.T) {
	needPostgreSQL(t)
	root := filepath.Join("..", "..")
	examples := doctest.Read(t, filepath.Join(root, "docs", "replication", "tutorial.md"))

	// The shell exits at the first command that fails. The trap then stops the processes that the tutorial has started.
	const cleanUp = `trap '[ ! -d "${WEIR_EXAMPLE:-}" ] || examples/postgres/stop' EXIT` + "\n"
	shell := exec.CommandContext(t.Context(), "bash", "-euc", cleanUp+examples.Script())
	shell.Dir = root
	shell.Env = append(os.Environ(), "PSQLRC=/dev/null", "LC_ALL=C", "WEIR_EXAMPLE=")
	printed, err := shell.CombinedOutput()
	require.NoError(t, err, "%s", printed)
	examples.Check(t, string(printed), tutorialMasks()...)
}
