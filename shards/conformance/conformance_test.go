//go:build full

package conformance

import (
	"log"
	"os"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/internal/testing/process"
)

func TestMain(m *testing.M) {
	if len(os.Args) != 2 || os.Args[1] != "worker" {
		os.Exit(process.Main(m, 2))
	}
	if err := runWorker(); err != nil {
		log.Fatal(err)
	}
}

func requireConforms(t *testing.T, features []string, command ...string) {
	ran := 0
	Run(t.Context(), Config{Command: command, Env: os.Environ(), Features: features, Parallel: 12}, func(r Result) {
		ran++
		assert.Empty(t, r.Problem, "%s\n%s", r.Name, r.Output)
	})
	require.Len(t, checks(features...), ran)
}

func TestTheGoPackageConforms(t *testing.T) {
	requireConforms(t, []string{allFeatures}, os.Args[0], "worker")
}

func TestWeirRunConforms(t *testing.T) {
	requireConforms(t, nil, process.Weir(t), "run", Group, "--lease", "2s", "--", "sh", "-c",
		`echo start $WEIR_SHARD $WEIR_TOKEN; while echo write $WEIR_SHARD $WEIR_TOKEN; do sleep 0.02; done`)
}

func TestAWorkerThatExitsIsExplained(t *testing.T) {
	var results []Result
	Run(t.Context(), Config{Command: []string{"sh", "-c", "echo no such module >&2; exit 3"}, Only: []string{"start"}}, func(r Result) {
		results = append(results, r)
	})
	require.Len(t, results, 1)
	require.Contains(t, results[0].Problem, "exit status 3")
	require.Equal(t, "no such module\n", results[0].Output)
}
