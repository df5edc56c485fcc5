package cli

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/alecthomas/kong"
	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/cmd/weir/internal/cli/call"
)

func writeManual(t *testing.T) (dir string) {
	t.Helper()
	dir = t.TempDir()
	r := run(t, shop(), "manual", dir, "--date", "2026-01-02")
	require.Equal(t, ExitOK, r.code, r.stderr)
	return dir
}

func TestManualHasEveryCommandAndFlag(t *testing.T) {
	dir := writeManual(t)
	page := func(name string) string {
		text, err := os.ReadFile(filepath.Join(dir, name+".1"))
		require.NoError(t, err)
		return strings.ReplaceAll(string(text), `\-`, "-")
	}
	parser, err := newParser(&call.Call{}, nil)
	require.NoError(t, err)
	for _, command := range visibleChildren(parser.Model.Node) {
		require.Contains(t, page("weir"), "weir-"+command.Name+" (1)")
		text := page("weir-" + command.Name)
		require.NoError(t, kong.Visit(command, func(v kong.Visitable, next kong.Next) error {
			switch v := v.(type) {
			case *kong.Node:
				require.Equal(t, !v.Hidden, strings.Contains(text, v.Path()), v.Path())
				if v.Hidden {
					return nil
				}
			case *kong.Flag:
				require.Equal(t, !v.Hidden, strings.Contains(text, "--"+v.Name), "%s %s", command.Name, v)
			}
			return next(nil)
		}))
	}
}
