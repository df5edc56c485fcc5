//go:build full

package replication

import (
	"context"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"testing"

	"github.com/weir-project/weir/jepsen/cluster"
)

var (
	// workDir holds the binary and the clusters.
	workDir string

	// binary is always named weir, so that advice can be run verbatim.
	binary = sync.OnceValues(func() (string, error) {
		prebuilt := os.Getenv("WEIR_BINARY")
		if prebuilt == "" {
			return cluster.Build(context.Background(), workDir)
		}
		link := filepath.Join(workDir, "weir")
		return link, os.Symlink(prebuilt, link)
	})
)

func TestMain(m *testing.M) {
	// The tests mostly wait, so more of them than processors can run at once. The command line overrides this.
	err := flag.Set("test.parallel", sized("6", "4"))
	if err == nil {
		workDir, err = os.MkdirTemp("", "weir-replication-")
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	code := m.Run()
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

func onlyNightly(t *testing.T) {
	t.Helper()
	if !nightly {
		t.Skip("runs with -tags full,nightly")
	}
}
