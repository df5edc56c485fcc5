package main

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/jepsen/internal/release"
)

func TestRun(t *testing.T) {
	output := func(line string) (string, error) {
		var out strings.Builder
		err := run(t.Context(), strings.Fields(line), &out)
		return out.String(), err
	}
	for line, want := range map[string]string{
		"list 0.2.0 0.1.0": "0.2.0\n0.1.0\n",
		"list newest":      release.All[len(release.All)-1].Version + "\n",
		"commit 0.1.0":     release.First.Commit + "\n",
	} {
		got, err := output(line)
		require.NoError(t, err)
		require.Equal(t, want, got, line)
	}
	all, err := output("list")
	require.NoError(t, err)
	require.Len(t, strings.Fields(all), len(release.All))
	for line, want := range map[string]string{"": "usage", "print": "usage", "commit 0.0.9": `no release "0.0.9"`} {
		_, err := output(line)
		require.ErrorContains(t, err, want, line)
	}
}
