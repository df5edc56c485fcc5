//go:build full

package conformance

import (
	"context"
	"fmt"
	"log"
	"os"
	"os/signal"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/internal/testing/process"
	"github.com/weir-project/weir/shards"
)

func TestMain(m *testing.M) {
	if len(os.Args) != 2 || os.Args[1] != "worker" {
		os.Exit(process.Main(m, 2))
	}
	ctx, _ := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	err := shards.Run(ctx, shards.Config{Group: Group, Lease: 2 * time.Second}, func(ctx context.Context, s *shards.Shard) error {
		fmt.Println("start", s.Name(), s.Token())
		for left := 5; left > 0 && s.Check() == nil; time.Sleep(20 * time.Millisecond) {
			fmt.Println("write", s.Name(), s.Token())
			if ctx.Err() != nil {
				left--
			}
		}
		return nil
	})
	if err != nil {
		log.Fatal(err)
	}
}

func requireConforms(t *testing.T, command ...string) {
	ran := 0
	Run(t.Context(), Config{Command: command, Env: os.Environ(), Parallel: 6}, func(r Result) {
		ran++
		assert.Empty(t, r.Problem, "%s\n%s", r.Name, r.Output)
	})
	require.Len(t, checks(), ran)
}

func TestTheGoPackageConforms(t *testing.T) { requireConforms(t, os.Args[0], "worker") }

func TestWeirRunConforms(t *testing.T) {
	requireConforms(t, process.Weir(t), "run", Group, "--lease", "2s", "--", "sh", "-c",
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
