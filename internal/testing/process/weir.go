package process

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"strconv"
	"sync"
	"testing"
)

// sharedBinary is nil outside of Main.
var sharedBinary func() (string, error)

// Main runs the tests of a package that calls [Weir], removes the binary afterwards, and returns the exit code. parallel is the
// default of -parallel: tests of processes mostly wait, so more of them than processors can run at once.
func Main(m *testing.M, parallel int) int {
	dir, err := os.MkdirTemp("", "weir-binary-")
	if err == nil {
		defer os.RemoveAll(dir) //nolint:errcheck // it is a temporary directory
		// Some tests run the binary as another user.
		err = errors.Join(os.Chmod(dir, 0o755), flag.Set("test.parallel", strconv.Itoa(parallel)))
	}
	if err != nil {
		_, _ = fmt.Fprintln(os.Stderr, err)
		return 1
	}
	// The first test that needs the binary builds it, because the test cache does not see the files that TestMain examines.
	sharedBinary = sync.OnceValues(func() (string, error) { return Build(context.Background(), dir) })
	return m.Run()
}

// Weir returns the path of the binary under test, from one [Build] for all tests. The file is named weir and is alone in its
// directory, so a test can put that directory into PATH.
func Weir(t testing.TB) string {
	t.Helper()
	if sharedBinary == nil {
		t.Fatal("the package's TestMain must call process.Main")
	}
	path, err := sharedBinary()
	if err != nil {
		t.Fatal(err)
	}
	return path
}
