package main

import (
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// Every line of main.go after the imports counts, blank ones too.
func TestWeirTakesAtMostFortyLines(t *testing.T) {
	text, err := os.ReadFile("main.go")
	require.NoError(t, err)
	_, code, found := strings.Cut(string(text), "\n)\n\n")
	require.True(t, found)
	require.LessOrEqual(t, strings.Count(code, "\n"), 40)

	for _, name := range []string{"lake.go", "s3.go", "table.go", "writer.go"} {
		text, err = os.ReadFile(name)
		require.NoError(t, err)
		require.NotContains(t, string(text), "weir-project")
	}
}
