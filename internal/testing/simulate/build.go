package main

import (
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"time"
)

const (
	tests = "./internal/testing/bubble"
	// experiment fixes the heap's base address, on which the order of pointer-keyed maps depends. Without cgo, only the
	// runtime creates threads.
	experiment, noC = "GOEXPERIMENT=norandomizedheapbase64", "CGO_ENABLED=0"
)

// build compiles the test binary unless it exists.
func build(ctx context.Context, s settings, out io.Writer) error {
	if _, err := os.Stat(s.binary); err == nil {
		printf(out, "using %s\n", s.binary)
		return nil
	}
	args, env := []string{"test", "-c", "-vet=off", "-o", s.binary}, os.Environ()
	if !s.plain { // a plain build shares the build cache with other tests
		dir, err := os.MkdirTemp("", "weir-runtime")
		if err != nil {
			return fmt.Errorf("create a directory for the patched runtime: %w", err)
		}
		defer remove(dir)
		overlay, err := writeOverlay(dir)
		if err != nil {
			return err
		}
		args = append(args, "-overlay", overlay)
		env = append(env, experiment, noC)
	}
	began := time.Now()
	printf(out, "building %s; the first build with a patched runtime recompiles the standard library\n", tests)
	cmd := exec.CommandContext(ctx, "go", append(args, tests)...)
	cmd.Env = env
	if text, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("build %s: %w\n%s", tests, err, text)
	}
	printf(out, "built in %v\n", time.Since(began).Round(time.Second))
	return nil
}
