package sqltoken

import (
	"flag"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

var update = flag.Bool("update", false, "rewrite the golden file")

// TestGoldenSchema pins the schema of fence rows, which persist across upgrades.
func TestGoldenSchema(t *testing.T) {
	for _, dialect := range []Dialect{SQLite(), PostgreSQL(), MySQL()} {
		file := filepath.Join("testdata", dialect.Name+".sql")
		got := strings.Join(dialect.Schema, ";\n") + ";\n"
		if *update {
			require.NoError(t, os.MkdirAll("testdata", 0o750))
			require.NoError(t, os.WriteFile(file, []byte(got), 0o600))
		}
		want, err := os.ReadFile(file)
		require.NoError(t, err)
		require.Equal(t, string(want), got, "the layout of fence rows has changed")
	}
}
