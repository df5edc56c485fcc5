//go:build full

package main

import (
	"os/exec"
	"testing"

	"github.com/stretchr/testify/require"
)

// Only the nightly run simulates, and a new release of Go can break the patches without changing the text that they replace.
func TestThePatchedRuntimeCompiles(t *testing.T) {
	overlay, err := writeOverlay(t.TempDir())
	require.NoError(t, err)
	out, err := exec.CommandContext(t.Context(), "go", "build", "-overlay", overlay, "runtime").CombinedOutput()
	require.NoError(t, err, "%s", out)
}
