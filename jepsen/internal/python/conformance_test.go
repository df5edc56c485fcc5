//go:build full

package python

import (
	"encoding/json"
	"maps"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/internal/testing/process"
)

// problemsOf runs the conformance test, and returns the problem of each check that has failed.
func problemsOf(t *testing.T, worker []string, flags ...string) map[string]string {
	sdk := sdkDir(t)
	line := append([]string{process.Weir(t), "conformance", "--output", "json"}, flags...)
	cmd := command(t, sdk, slices.Concat(line, []string{"--"}, worker)...)
	cmd.Env = append(cmd.Env, "PYTHONPATH=src")
	out, failed := cmd.Output()
	var report struct {
		Checks []struct{ Name, Problem, Output string }
	}
	require.NoError(t, json.Unmarshal(out, &report), "%s", out)
	require.NotEmpty(t, report.Checks)
	problems := map[string]string{}
	for _, check := range report.Checks {
		if check.Problem != "" {
			problems[check.Name] = check.Problem + "\n" + check.Output
		}
	}
	require.Equal(t, len(problems) > 0, failed != nil, "the exit status")
	return problems
}

func conformanceWorker(style string) []string {
	return []string{interpreter, "tests/conformance_worker.py", style}
}

// The nightly run has all checks for both styles.
func TestBothStylesOfThePackageConform(t *testing.T) {
	require.Empty(t, problemsOf(t, conformanceWorker("threads"), "--features", "handlers,lag,tls,barriers,transactions"))
	// The styles differ only in how the application's functions are called.
	const calls = "stop,lapse,shutdown,handler-panic,hung,slow-confirm,lag,lag-hang,barrier-action,barrier-store,barrier-stop"
	require.Empty(t, problemsOf(t, conformanceWorker("asyncio"), "--only", calls))
}

// expectedProblems returns, for each check, a part of the problem that its broken worker must cause.
func expectedProblems(t *testing.T) (problems map[string]string) {
	cmd := command(t, sdkDir(t), interpreter, "tests/broken_workers.py")
	cmd.Env = append(cmd.Env, "PYTHONPATH=src")
	out, err := cmd.CombinedOutput()
	require.NoError(t, err, "%s", out)
	require.NoError(t, json.Unmarshal(out, &problems))
	return problems
}

func TestEveryCheckHasABrokenWorker(t *testing.T) {
	checks := problemsOf(t, []string{"false"}, "--features", "all")
	require.Equal(t, slices.Sorted(maps.Keys(checks)), slices.Sorted(maps.Keys(expectedProblems(t))))
}

func requireBugsAreFound(t *testing.T, checks ...string) {
	expected := expectedProblems(t)
	for _, check := range checks {
		t.Run(check, func(t *testing.T) {
			t.Parallel()
			require.NotEmpty(t, expected[check])
			require.Contains(t, problemsOf(t, []string{interpreter, "tests/broken_workers.py", check}, "--only", check)[check], expected[check])
		})
	}
}

func TestBrokenWorkersDoNotConform(t *testing.T) {
	requireBugsAreFound(t, "lapse", "late-ack", "orders-term", "late-order", "stop")
}
