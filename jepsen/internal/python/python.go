// Package python prepares programs that use the package in sdk/python. Its tests install and test that package.
package python

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"github.com/weir-project/weir/jepsen/internal/release"
)

// source is the directory that contains the package.
const source = "sdk/python/src"

// interpreter is by default the system's, which sees the modules from Debian's packages.
var interpreter = cmp.Or(os.Getenv("WEIR_PYTHON"), "/usr/bin/python3")

// ErrMissing means that a package is not installed.
var ErrMissing = errors.New("a package for Python is missing; .ci/run lists the Debian packages")

// Command returns the command line that runs a script with the package of the working tree.
// The script's path is relative to the repository. modules are its third-party imports other than gRPC.
func Command(ctx context.Context, script string, modules ...string) ([]string, error) {
	root, err := prepare(ctx, modules)
	if err != nil {
		return nil, err
	}
	return []string{"env", "PYTHONPATH=" + filepath.Join(root, source), interpreter, "-B", filepath.Join(root, script)}, nil
}

// ReleasedCommand is Command with a release's package. The script is still that of the working tree.
func ReleasedCommand(ctx context.Context, of release.Release, dir, script string, modules ...string) ([]string, error) {
	root, err := prepare(ctx, modules)
	if err != nil {
		return nil, err
	}
	tree := filepath.Join(dir, "python-"+of.Version)
	if err := of.Extract(ctx, tree, source); err != nil {
		return nil, err
	}
	return []string{"env", "PYTHONPATH=" + filepath.Join(tree, source), interpreter, "-B", filepath.Join(root, script)}, nil
}

// prepare checks that the modules are installed, and returns the repository's root.
func prepare(ctx context.Context, modules []string) (string, error) {
	imports := strings.Join(append([]string{"import grpc, google.protobuf"}, modules...), ", ")
	if out, err := exec.CommandContext(ctx, interpreter, "-c", imports).CombinedOutput(); err != nil {
		return "", fmt.Errorf("%w: %w: %s", ErrMissing, err, out)
	}
	goMod, err := exec.CommandContext(ctx, "go", "env", "GOMOD").Output()
	if err != nil {
		return "", fmt.Errorf("find the repository: %w", err)
	}
	return filepath.Dir(string(goMod)), nil
}
