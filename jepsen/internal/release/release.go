// Package release builds the released weir binaries from the Git history, for tests of upgrades and rollbacks.
package release

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

// Release is a released commit.
type Release struct {
	// Version is the number by which docs, messages and fixtures name the release.
	Version string
	Commit  string
	// EnvBinary is the environment variable that names a prebuilt binary of Commit.
	EnvBinary string
}

// All lists the releases that the current build must stay compatible with, oldest first. .ci/compatibility reads the commits
// from these lines.
var All = []Release{
	{Commit: "40eab12", Version: "0.1.0", EnvBinary: "WEIR_RELEASE_BINARY"},
	{Commit: "6a412ac", Version: "0.2.0", EnvBinary: "WEIR_RELEASE_BINARY_0_2_0"},
}

// First is the oldest release. It supports only feature level 1 and wal2json, and has no TLS.
var First = All[0]

// ErrNoHistory means that a release's commit cannot be read, as in a shallow clone or a source archive.
var ErrNoHistory = errors.New("is not in the Git history")

// Check returns the reason why Build has nothing to build from, or nil. It compiles nothing.
func (r Release) Check(ctx context.Context) error {
	if path := os.Getenv(r.EnvBinary); path != "" {
		_, err := r.prebuilt(path)
		return err
	}
	_, err := r.repository(ctx)
	return err
}

// Build returns the absolute path of the released binary, which callers must not modify. The first call builds it in the
// user's cache directory. Concurrent callers, in any process, wait for that build.
func (r Release) Build(ctx context.Context) (string, error) {
	if path := os.Getenv(r.EnvBinary); path != "" {
		return r.prebuilt(path)
	}
	cache, err := os.UserCacheDir()
	if err != nil {
		return "", fmt.Errorf("build release %s: %w", r.Commit, err)
	}
	dir := filepath.Join(cache, "weir", "release-"+r.Commit)
	held, err := lock(ctx, dir)
	if err != nil {
		return "", fmt.Errorf("lock %s: %w", dir, err)
	}
	defer held.Close() //nolint:errcheck // nothing was written
	binary := filepath.Join(dir, "weir")
	if _, err := os.Stat(binary); err == nil {
		return binary, nil
	}
	if err := r.compile(ctx, filepath.Join(dir, "src"), binary); err != nil {
		return "", fmt.Errorf("build release %s: %w", r.Commit, err)
	}
	return binary, nil
}

func (r Release) prebuilt(path string) (string, error) {
	path, err := filepath.Abs(path)
	if err == nil {
		_, err = exec.LookPath(path)
	}
	if err != nil {
		return "", fmt.Errorf("%s: %w", r.EnvBinary, err)
	}
	return path, nil
}

// repository returns the root of the enclosing Git repository, if that has the commit.
func (r Release) repository(ctx context.Context) (string, error) {
	out, err := run(ctx, "", "git", "rev-parse", "--show-toplevel", r.Commit+"^{commit}")
	if err != nil {
		return "", fmt.Errorf("commit %s %w: run `git fetch --unshallow` in a clone, or set %s to a binary built from that commit (%w)",
			r.Commit, ErrNoHistory, r.EnvBinary, err)
	}
	root, _, _ := strings.Cut(out, "\n")
	return root, nil
}

// lock creates dir and locks it until the returned file is closed.
func lock(ctx context.Context, dir string) (*os.File, error) {
	if err := os.MkdirAll(dir, 0o750); err != nil {
		return nil, err
	}
	file, err := os.Open(dir)
	if err != nil {
		return nil, err
	}
	for {
		err := unix.Flock(int(file.Fd()), unix.LOCK_EX|unix.LOCK_NB)
		if err == nil {
			return file, nil
		}
		if !errors.Is(err, unix.EWOULDBLOCK) || ctx.Err() != nil {
			return nil, errors.Join(err, ctx.Err(), file.Close())
		}
		time.Sleep(100 * time.Millisecond)
	}
}

// compile extracts the commit into src and builds it. The path of src is part of Go's cache keys, so it must not vary.
func (r Release) compile(ctx context.Context, src, binary string) error {
	root, err := r.repository(ctx)
	if err != nil {
		return err
	}
	if err := errors.Join(os.RemoveAll(src), os.Mkdir(src, 0o750)); err != nil {
		return err
	}
	archive := filepath.Join(src, "source.tar")
	for _, args := range [][]string{
		{"git", "-C", root, "archive", "--output", archive, r.Commit},
		{"tar", "-xf", archive},
		{"nice", "go", "build", "-buildvcs=false", "-o", "weir.new", "./cmd/weir"}, // at low priority, because clusters may be running
	} {
		if _, err := run(ctx, src, args...); err != nil {
			return err
		}
	}
	return errors.Join(os.Rename(filepath.Join(src, "weir.new"), binary), os.RemoveAll(src))
}

func run(ctx context.Context, dir string, args ...string) (string, error) {
	var stderr strings.Builder
	cmd := exec.CommandContext(ctx, args[0], args[1:]...)
	cmd.Dir, cmd.Stderr = dir, &stderr
	// cluster.Build disables cgo too, so both builds share their compiled dependencies.
	cmd.Env = append(os.Environ(), "CGO_ENABLED=0", "GOWORK=off")
	out, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("%s: %w: %s", strings.Join(args, " "), err, strings.TrimSpace(stderr.String()))
	}
	return string(out), nil
}
