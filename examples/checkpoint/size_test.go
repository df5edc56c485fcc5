package main

import (
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestWeirTakesAtMostFortyLines(t *testing.T) {
	text, err := os.ReadFile("main.go")
	require.NoError(t, err)
	_, code, found := strings.Cut(string(text), "\n)\n\n") // after the imports
	require.True(t, found)
	require.LessOrEqual(t, strings.Count(code, "\n"), 40)

	text, err = os.ReadFile("pipeline.go")
	require.NoError(t, err)
	require.NotContains(t, string(text), "weir-project")
}
