package version

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestEveryBuildHasANumber(t *testing.T) {
	require.Regexp(t, `^v\d+\.\d+\.\d+(-dev)?$`, String())
	for module, want := range map[string]string{
		"":                                   "v2.0.0-dev",
		"(devel)":                            "v2.0.0-dev",
		"v0.0.0-20261229021500-0123456789ab": "v2.0.0-dev+0123456789ab",
		"v1.2.4-0.20261229021500-0123456789ab+dirty": "v2.0.0-dev+0123456789ab.dirty",
		"v1.2.3":               "v1.2.3",
		"v0.0.1-test.g0123456": "v0.0.1-test.g0123456",
	} {
		require.Equal(t, want, choose("", module, "v2.0.0-dev"))
		require.Equal(t, "v3.0.0", choose("v3.0.0", module, "v2.0.0-dev"))
	}
}
