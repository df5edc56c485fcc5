//go:build full

package cli

import (
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/internal/testing/testenv"
)

func TestManualIsValidRoff(t *testing.T) {
	testenv.Program(t, "mandoc")
	pages, err := filepath.Glob(filepath.Join(writeManual(t), "*.1"))
	require.NoError(t, err)
	out, err := exec.Command("mandoc", append([]string{"-Tlint", "-Wwarning"}, pages...)...).CombinedOutput()
	require.NoError(t, err, "%s", out)
}
