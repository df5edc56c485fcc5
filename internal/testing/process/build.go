package process

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

const mainPackage = "github.com/weir-project/weir/cmd/weir"

// BinaryVariable is the environment variable that names a prebuilt weir.
const BinaryVariable = "WEIR_BINARY"

// Build puts weir into dir and returns its path. The file belongs to the caller. It is a copy of the prebuilt binary if there is
// one, and is otherwise compiled with the GOFLAGS of the environment. Build tags select a seeded bug, which is always compiled.
func Build(ctx context.Context, dir string, tags ...string) (string, error) {
	path := filepath.Join(dir, strings.Join(append([]string{"weir"}, tags...), "-"))
	if prebuilt := os.Getenv(BinaryVariable); prebuilt != "" && len(tags) == 0 {
		if err := copyProgram(ctx, prebuilt, path); err != nil {
			return "", fmt.Errorf("copy the program that %s names: %w", BinaryVariable, err)
		}
		return path, nil
	}
	if testing.Testing() {
		if err := dependOnSources(ctx, tags); err != nil {
			return "", fmt.Errorf("list the sources of the program under test: %w", err)
		}
	}
	if out, err := goCommand(ctx, "build", tags, "-o", path, mainPackage).CombinedOutput(); err != nil {
		return "", fmt.Errorf("build the program under test: %w\n%s", err, out)
	}
	return path, nil
}

// copyProgram leaves the copying to a child. If this process had the file open for writing, a child that another goroutine starts
// meanwhile would inherit the descriptor for a moment, and running the copy could fail with ETXTBSY.
func copyProgram(ctx context.Context, from, to string) error {
	// The test cache notices a new binary only if the test process itself has examined the file.
	if _, err := os.Stat(from); err != nil {
		return err
	}
	if out, err := exec.CommandContext(ctx, "install", "-m", "755", from, to).CombinedOutput(); err != nil {
		return fmt.Errorf("%w: %s", err, out)
	}
	return nil
}

// sourcesTemplate lists go.mod and the directory and files of each package of this module, one on a line.
const sourcesTemplate = `{{if and .Module .Module.Main}}{{.Module.GoMod}}
{{.Dir}}
{{range .GoFiles}}{{$.Dir}}/{{.}}
{{end}}{{range .EmbedFiles}}{{$.Dir}}/{{.}}
{{end}}{{end}}`

// dependOnSources makes a change to weir invalidate the cached result of the calling test. The go command reuses a result
// until the test binary changes, or a file that the test process itself has examined. It does not see which files a
// compiler reads in a child process.
func dependOnSources(ctx context.Context, tags []string) error {
	list := goCommand(ctx, "list", tags, "-deps", "-f", sourcesTemplate, mainPackage)
	list.Stderr = os.Stderr
	paths, err := list.Output()
	if err != nil {
		return err
	}
	for path := range strings.SplitSeq(strings.TrimSpace(string(paths)), "\n") {
		if _, err := os.Stat(path); err != nil {
			return err
		}
	}
	return nil
}

func goCommand(ctx context.Context, verb string, tags []string, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, "go", append([]string{verb, "-tags", strings.Join(tags, ",")}, args...)...)
	cmd.Env = append(os.Environ(), "CGO_ENABLED=0")
	return cmd
}
