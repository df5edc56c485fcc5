//go:build full

package replication

import (
	"context"
	"fmt"
	"os"
	"testing"

	"github.com/weir-project/weir/internal/testing/process"
	"github.com/weir-project/weir/jepsen/internal/release"
)

// workDir holds the clusters.
var workDir string

func TestMain(m *testing.M) {
	var err error
	workDir, err = os.MkdirTemp("", "weir-replication-")
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	if nightly {
		// Compiling would slow down the running clusters, so it comes first. The tests that need the release report any error.
		_, _ = release.First.Build(context.Background())
	}
	code := process.Main(m, sized(6, 4))
	if shared.cluster != nil {
		shared.cluster.Stop(0)
	}
	if code == 0 {
		_ = os.RemoveAll(workDir)
	} else {
		fmt.Println("the logs of servers and agents are in", workDir)
	}
	os.Exit(code)
}

// sized chooses between the sample and the nightly run.
func sized[T any](sample, whole T) T {
	if nightly {
		return whole
	}
	return sample
}
