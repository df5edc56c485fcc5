package sqltoken

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// TestGoldenSchema pins the schema of fence rows, which persist across upgrades. The golden files hold the tables that the
// releases have created, so no flag rewrites them.
func TestGoldenSchema(t *testing.T) {
	for _, dialect := range []Dialect{SQLite(), PostgreSQL(), MySQL()} {
		file := filepath.Join("testdata", dialect.Name+".sql")
		got := strings.Join(dialect.Schema, ";\n") + ";\n"
		want, err := os.ReadFile(file)
		require.NoError(t, err)
		require.Equal(t, string(want), got, "the layout of fence rows has changed")
	}
}
