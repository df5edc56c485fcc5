// Package release lists the releases, and builds their binaries from the Git history for tests of upgrades and rollbacks.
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
	// Level is the highest feature level that the release supports.
	Level uint32
	// EnvBinary is the environment variable that names a prebuilt binary of Commit.
	EnvBinary string
}

// All lists the releases, oldest first. The current build must open the data of each. This is the only place in the code that
// maps version numbers to commits. docs/operate/releases.md shows it, and scripts read it through the command in ./releases.
var All = []Release{
	{Version: "0.1.0", Commit: "40eab12", Level: 1, EnvBinary: "WEIR_RELEASE_BINARY"},
	{Version: "0.2.0", Commit: "6a412ac", Level: 3, EnvBinary: "WEIR_RELEASE_BINARY_0_2_0"},
	{Version: "0.3.0", Commit: "1165b1b5", Level: 4, EnvBinary: "WEIR_RELEASE_BINARY_0_3_0"},
	{Version: "0.4.0", Commit: "d29b089e", Level: 5, EnvBinary: "WEIR_RELEASE_BINARY_0_4_0"},
	{Version: "0.5.0", Commit: "9bb67f25", Level: 6, EnvBinary: "WEIR_RELEASE_BINARY_0_5_0"},
	{Version: "0.6.0", Commit: "3a19cf93", Level: 7, EnvBinary: "WEIR_RELEASE_BINARY_0_6_0"},
	{Version: "0.7.0", Commit: "460c4bd4", Level: 8, EnvBinary: "WEIR_RELEASE_BINARY_0_7_0"},
}

// First is the oldest release. It supports only feature level 1 and wal2json, and has no TLS.
var First = All[0]

// Newest is the last release, and the only one from which a rolling upgrade starts.
var Newest = All[len(All)-1]

// Find returns the release with a version number, or the last one for "newest".
func Find(version string) (Release, error) {
	if version == "newest" {
		return Newest, nil
	}
	for _, r := range All {
		if r.Version == version {
			return r, nil
		}
	}
	return Release{}, fmt.Errorf("there is no release %q; docs/operate/releases.md lists them", version)
}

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
		return "", fmt.Errorf("build release %s: %w", r.Version, err)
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
	// Without -trimpath, the path of the source tree is part of Go's cache keys, so it must not vary.
	src := filepath.Join(dir, "src")
	err = r.Extract(ctx, src)
	if err == nil {
		err = r.compile(ctx, src, "./cmd/weir", binary)
	}
	if err != nil {
		return "", fmt.Errorf("build release %s: %w", r.Version, err)
	}
	return binary, nil
}

// BuildProgram builds a program of the working tree against the release's libraries. It copies dir, which is relative to the
// repository's root, into the release's source tree, and compiles the main package pkg there. Nothing is cached.
// A build tag such as release0.7.0 lets the program adapt to what those libraries lack.
func (r Release) BuildProgram(ctx context.Context, dir, pkg, binary string) error {
	root, err := r.repository(ctx)
	if err != nil {
		return err
	}
	src := binary + ".src"
	if err := r.Extract(ctx, src); err != nil {
		return err
	}
	target := filepath.Join(src, dir)
	if err := errors.Join(os.RemoveAll(target), os.CopyFS(target, os.DirFS(filepath.Join(root, dir)))); err != nil {
		return err
	}
	return r.compile(ctx, src, pkg, binary)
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
		return "", fmt.Errorf("release %s %w: run `git fetch --unshallow` in a clone, or set %s to a binary of that release (%w)",
			r.Version, ErrNoHistory, r.EnvBinary, err)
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

// Extract replaces src with the release's source tree, or with only the given paths of it.
func (r Release) Extract(ctx context.Context, src string, paths ...string) error {
	root, err := r.repository(ctx)
	if err != nil {
		return err
	}
	if err := errors.Join(os.RemoveAll(src), os.Mkdir(src, 0o750)); err != nil {
		return err
	}
	archive := filepath.Join(src, "source.tar")
	if _, err := run(ctx, root, append([]string{"git", "archive", "--output", archive, r.Commit}, paths...)...); err != nil {
		return err
	}
	_, err = run(ctx, src, "tar", "-xf", archive)
	return err
}

// compile builds a main package of the source tree src, and removes the tree. The binary appears only when it is complete.
func (r Release) compile(ctx context.Context, src, pkg, binary string) error {
	if _, err := run(ctx, src, "go", "build", "-buildvcs=false", "-tags", "release"+r.Version, "-o", "program.new", pkg); err != nil {
		return err
	}
	return errors.Join(os.Rename(filepath.Join(src, "program.new"), binary), os.RemoveAll(src))
}

func run(ctx context.Context, dir string, args ...string) (string, error) {
	var stderr strings.Builder
	cmd := exec.CommandContext(ctx, args[0], args[1:]...)
	cmd.Dir, cmd.Stderr = dir, &stderr
	// The build inherits GOFLAGS and disables cgo, as the Makefile does, so it reuses every package that has not changed since.
	cmd.Env = append(os.Environ(), "CGO_ENABLED=0", "GOWORK=off")
	out, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("%s: %w: %s", strings.Join(args, " "), err, strings.TrimSpace(stderr.String()))
	}
	return string(out), nil
}
