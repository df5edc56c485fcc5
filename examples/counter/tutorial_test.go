//go:build full && unix

package main

import (
	"context"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/internal/testing/doctest"
)

const tutorial = "../../docs/shards/tutorial.md"

func TestTheTutorialShowsThisProgram(t *testing.T) {
	page, err := os.ReadFile(tutorial)
	require.NoError(t, err)
	source, err := os.ReadFile("main.go")
	require.NoError(t, err)
	_, declarations, _ := strings.Cut(string(source), "\n)\n\n")
	require.Contains(t, string(page), "```go\n"+declarations+"```")
}

// TestTutorial runs the page's commands verbatim, in one shell, and compares their output with the page.
func TestTutorial(t *testing.T) {
	examples := doctest.Read(t, tutorial)
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Minute) // the page builds weir
	defer cancel()
	// After a failure, the trap stops the workers and the cluster. A paused worker has to continue before it can exit.
	const cleanUp = `trap 'for job in $(jobs -p); do kill "$job"; kill -CONT "$job"; done; wait' EXIT` + "\n"
	shell := exec.CommandContext(ctx, "bash", "-euc", cleanUp+examples.Script())
	shell.Cancel = func() error { return shell.Process.Signal(syscall.SIGTERM) }
	shell.Dir = "../.."
	shell.Env = append(os.Environ(), "TMPDIR="+t.TempDir(), "WEIR_SERVERS=")
	printed, err := shell.CombinedOutput()
	require.NoError(t, err, "%s", printed)
	examples.Check(t, string(printed),
		// Either move can win, and on a slow machine it can end before the other is sent.
		doctest.Mask{Pattern: `weir: (OPERATOR_EXISTS|NOT_OWNER): .*`, Replacement: "REJECTED"},
		doctest.Mask{Pattern: `\b\d{19}\b|\b\d{8}\.\d+`, Replacement: "TOKEN"},
		doctest.Mask{Pattern: `(\d+[/-]\d\d[/-]\d\d )?\d\d:\d\d:\d\d`, Replacement: "TIME"},
	)
	require.NotRegexp(t, "(?i)dispatcher|span|incarnation|changefeed", string(printed))
}
