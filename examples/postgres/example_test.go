//go:build full

package postgres

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/internal/testing/testenv"
)

func needPostgreSQL(t *testing.T) {
	t.Helper()
	if found, err := filepath.Glob("/usr/lib/postgresql/*/bin/initdb"); err != nil || len(found) == 0 {
		testenv.Missing(t, "PostgreSQL is not installed; `make databases` installs it")
	}
}

// TestFiveCommands runs the README's commands verbatim.
func TestFiveCommands(t *testing.T) {
	needPostgreSQL(t)
	readme, err := os.ReadFile("README.md")
	require.NoError(t, err)
	block := regexp.MustCompile("(?s)```bash\n(.*?)```").FindSubmatch(readme)
	require.NotNil(t, block)
	commands := strings.Split(strings.TrimSpace(string(block[1])), "\n")
	require.Len(t, commands, 5)
	// Even after a failure, the last command stops the processes that the first one started.
	script := strings.Join(commands[:4], " &&\n") + "\nresult=$?\n" + commands[4] + "\nexit $result\n"
	shell := exec.CommandContext(t.Context(), "bash", "-c", script)
	shell.Dir = filepath.Join("..", "..")
	out, err := shell.CombinedOutput()
	t.Logf("%s", out)
	require.NoError(t, err)
	require.Equal(t, 4, strings.Count(string(out), " is equal: "))
	require.Contains(t, string(out), "pgbench_accounts is equal: 100000 rows")
	require.Contains(t, string(out), "everything has stopped")
}
