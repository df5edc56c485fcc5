// Package testenv decides what happens to a test that needs a program which is not installed.
//
// On a contributor's machine the test is skipped, so that Go alone is enough to run the tests. In CI it fails: a skip there
// would let the build pass without a test that everyone assumes has run. CI is recognized by CI=true in the environment, which
// .ci/run and `make nightly` set. A test that needs a new program must add it to .ci/run or .ci/databases.
package testenv

import (
	"os"
	"os/exec"
	"strings"
	"testing"
)

// Missing ends a test that lacks something which CI installs. The reason should say how to install it.
func Missing(t testing.TB, reason string) {
	t.Helper()
	if os.Getenv("CI") == "true" {
		t.Fatal(reason + "; with CI=true this fails the test instead of skipping it")
	}
	t.Skip(reason)
}

// Program returns the path of the first of the programs that is in PATH. If there is none, it ends the test with [Missing].
func Program(t testing.TB, alternatives ...string) string {
	t.Helper()
	for _, name := range alternatives {
		if path, err := exec.LookPath(name); err == nil {
			return path
		}
	}
	Missing(t, strings.Join(alternatives, " or ")+" is not installed")
	return ""
}
