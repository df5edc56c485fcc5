package tiers

import (
	"io/fs"
	"os"
	"path"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// The nightly run names its packages, so the tag alone would make a test run nowhere.
func TestEveryPackageWithNightlyTestsHasAStep(t *testing.T) {
	repository := os.DirFS("../../..")
	read := func(name string) string {
		text, err := fs.ReadFile(repository, name)
		require.NoError(t, err)
		return string(text)
	}
	steps := read(".ci/nightly-steps") + read("Makefile") + read("deploy/kubernetes-test/run")
	var missing []string
	require.NoError(t, fs.WalkDir(repository, ".", func(name string, entry fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case name == "tmp" || name == "jepsen/store" || (name == ".git" && entry.IsDir()) || path.Base(name) == "node_modules":
			return fs.SkipDir
		case strings.HasSuffix(name, "_test.go") && strings.HasPrefix(read(name), "//go:build nightly"):
			if !regexp.MustCompile(`(\./|cd )` + regexp.QuoteMeta(path.Dir(name)) + `[ "]`).MatchString(steps) {
				missing = append(missing, name)
			}
		}
		return nil
	}))
	require.Empty(t, missing, "add a step to .ci/nightly-steps")
}
