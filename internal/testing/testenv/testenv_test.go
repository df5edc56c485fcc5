package testenv_test

import (
	"os"
	"path/filepath"
	"runtime"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/internal/testing/testenv"
)

// fakeTest records how a test was ended.
type fakeTest struct {
	testing.TB
	outcome, message string
}

func (f *fakeTest) Helper()           {}
func (f *fakeTest) Skip(args ...any)  { f.end("skipped", args) }
func (f *fakeTest) Fatal(args ...any) { f.end("failed", args) }

func (f *fakeTest) end(outcome string, args []any) {
	f.outcome = outcome
	f.message, _ = args[0].(string)
	runtime.Goexit()
}

// lookUp calls Program in a goroutine of its own, which a skip or a failure ends.
func lookUp(names ...string) (f *fakeTest, path string) {
	f = &fakeTest{outcome: "continued"}
	done := make(chan struct{})
	go func() {
		defer close(done)
		path = testenv.Program(f, names...)
	}()
	<-done
	return f, path
}

func TestAMissingProgramSkipsLocallyAndFailsInCI(t *testing.T) {
	dir := t.TempDir()
	installed := filepath.Join(dir, "installed")
	require.NoError(t, os.WriteFile(installed, nil, 0o700))
	t.Setenv("PATH", dir)

	for ci, want := range map[string]string{"": "skipped", "true": "failed"} {
		t.Setenv("CI", ci)
		f, _ := lookUp("absent")
		require.Equal(t, want, f.outcome)
		require.Contains(t, f.message, "absent is not installed")

		f, path := lookUp("absent", "installed")
		require.Equal(t, "continued", f.outcome)
		require.Equal(t, installed, path)
	}
}
