//go:build full

package process

import (
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestBuildCopiesThePrebuiltBinary(t *testing.T) {
	prebuilt := filepath.Join(t.TempDir(), "prebuilt")
	require.NoError(t, os.WriteFile(prebuilt, []byte("#!/bin/sh\necho prebuilt\nexit 3\n"), 0o700))
	t.Setenv(BinaryVariable, prebuilt)
	dir := t.TempDir()
	path, err := Build(t.Context(), dir)
	require.NoError(t, err)
	require.Equal(t, filepath.Join(dir, "weir"), path)
	require.Equal(t, "prebuilt\n", Run(t, 3, exec.CommandContext(t.Context(), path)))

	t.Setenv("PATH", "")
	_, err = Build(t.Context(), dir, "weirfault")
	require.ErrorContains(t, err, `"go"`, "a seeded bug needs a build of its own")
	require.NoError(t, os.Remove(prebuilt))
	_, err = Build(t.Context(), dir)
	require.ErrorContains(t, err, BinaryVariable)
}

// A goroutine that ends while it is locked to its thread ends the thread too.
func TestAChildOutlivesTheThreadOfItsCaller(t *testing.T) {
	started := make(chan *Process)
	const callers = 4 // the runtime never ends the main thread, which one of them may get
	for range callers {
		go func() {
			runtime.LockOSThread()
			p, _ := Start(exec.CommandContext(t.Context(), "sleep", "600"))
			started <- p
		}()
	}
	for range callers {
		p := <-started
		require.NotNil(t, p)
		require.Never(t, func() bool { return !p.Running() }, 100*time.Millisecond, 10*time.Millisecond)
		require.NoError(t, p.Kill())
		require.Equal(t, -1, p.AwaitExit(t))
	}
}

func TestFreeAddressesAreNotReused(t *testing.T) {
	all := append(FreeAddresses(t, 3), FreeAddresses(t, 3)...)
	slices.Sort(all)
	require.Len(t, slices.Compact(all), 6)
}

// Another process starts its search elsewhere, and may arrive at a port on which this test's server does not listen yet.
func TestAFreeAddressIsReservedBeforeAServerListensOnIt(t *testing.T) {
	require.False(t, reserve(t, FreeAddresses(t, 1)[0]))
}
