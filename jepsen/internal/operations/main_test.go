//go:build nightly

package operations

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/internal/testing/process"
	"github.com/weir-project/weir/internal/testing/testenv"
	"github.com/weir-project/weir/jepsen/internal/hosts"
	"github.com/weir-project/weir/jepsen/internal/release"
	"github.com/weir-project/weir/jepsen/internal/upgrade/shardworker"
)

const (
	binaryVar  = process.BinaryVariable
	releaseVar = "WEIR_RELEASE_BINARY"
	// workDirVar is set in the child process that runs one test.
	workDirVar = "WEIR_OPERATIONS_DIR"
)

func TestMain(m *testing.M) {
	code, err := run(m)
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		code = 1
	}
	os.Exit(code)
}

func run(m *testing.M) (int, error) {
	switch {
	case filepath.Base(os.Args[0]) == "systemctl":
		return 0, systemctl(os.Args[1:])
	case os.Args[0] == consumerProgram:
		return 0, shardworker.Main(os.Args[1])
	case os.Args[0] == soakWorkerProgram:
		return 0, soakWorker(os.Args[1], os.Args[2])
	case os.Getenv(workDirVar) != "":
		code, done, why := hosts.Isolate()
		if done {
			return code, nil
		}
		if why != "" {
			return 0, fmt.Errorf("create namespaces: %s", why)
		}
		return m.Run(), nil
	}
	return process.Main(m, 8), nil
}

// isolated runs the test in a child process with its own namespaces, so that tests can use the same addresses in parallel
// and no process or mount outlives them. env is added to the child's environment.
func isolated(t *testing.T, test func(*testing.T), env ...string) {
	if os.Getenv(workDirVar) != "" {
		logTails(t)
		test(t)
		return
	}
	dir, err := os.MkdirTemp("", "weir-operations-") //nolint:usetesting // kept after a failure
	require.NoError(t, err)
	timeout := "-test.timeout=" + (12*time.Minute + 2*soakTime(t)).String()
	cmd := exec.CommandContext(t.Context(), os.Args[0], "-test.v", timeout, "-test.run=^"+strings.ReplaceAll(t.Name(), "/", "$/^")+"$")
	cmd.Env = append(append(os.Environ(), env...), binaryVar+"="+process.Weir(t), workDirVar+"="+dir)
	output := filepath.Join(dir, "test.out")
	child, err := process.StartLogged(cmd, output)
	require.NoError(t, err)
	err = child.Wait()
	printed := readFile(t, output)
	t.Log("\n" + printed)
	require.NoError(t, err, "logs and data directories are in %s", dir)
	require.NoError(t, os.RemoveAll(dir))
	require.Contains(t, printed, "--- PASS: "+t.Name(), "the test was skipped")
}

// withRelease builds a release, which may need the network, and returns the variable that names it.
func withRelease(t *testing.T, from release.Release) string {
	binary, err := from.Build(t.Context())
	if errors.Is(err, release.ErrNoHistory) {
		testenv.Missing(t, err.Error())
	}
	require.NoError(t, err)
	return releaseVar + "=" + binary
}

func workPath(elements ...string) string {
	return filepath.Join(os.Getenv(workDirVar), filepath.Join(elements...))
}

// logTails prints the end of each process log if the test fails.
func logTails(t *testing.T) {
	t.Cleanup(func() {
		paths, err := filepath.Glob(workPath("*.log"))
		require.NoError(t, err)
		for _, path := range paths {
			if text := readFile(t, path); t.Failed() {
				t.Logf("end of %s:\n%s", filepath.Base(path), text[max(0, len(text)-1000):])
			}
		}
	})
}

// eventually retries a check for longer than a restored cluster may take to resume its work.
func eventually(t *testing.T, check func(context.Context, *assert.CollectT)) {
	t.Helper()
	require.EventuallyWithT(t, func(try *assert.CollectT) {
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
		defer cancel()
		check(ctx, try)
	}, 2*time.Minute, 250*time.Millisecond)
}

// count prints how much was exercised, and fails the test if it is below the minimum.
func count(t *testing.T, what string, n, minimum int) {
	t.Helper()
	t.Logf("%s: %d (minimum %d)", what, n, minimum)
	assert.GreaterOrEqual(t, n, minimum, what)
}
