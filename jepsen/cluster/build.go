package cluster

import (
	"context"

	"github.com/weir-project/weir/internal/testing/process"
)

// Build puts weir into dir and returns its path. It copies the binary that WEIR_BINARY names, and compiles one if the variable is
// not set. Build tags select a seeded bug, which is always compiled.
func Build(ctx context.Context, dir string, tags ...string) (string, error) {
	return process.Build(ctx, dir, tags...)
}
