package cli

import (
	"strings"
	"testing"

	"github.com/alecthomas/kong"
	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/cmd/weir/internal/cli/call"
	"github.com/weir-project/weir/cmd/weir/internal/cli/changefeed"
	"github.com/weir-project/weir/fsm"
)

func TestEquivalentCommandLines(t *testing.T) {
	for line, same := range map[string]string{
		"help":                           "--help",
		"-o json help changefeed delete": "changefeed remove --help",
		"-o json changefeed list":        "changefeed list -o json",
		"--stale -ojson --timeout=5s node --servers a:1 get n2": "node get n2 -o json",
		"--output json status":                       "status -o json",
		"--timeout 5s tls revoke --help":             "tls revoke --help",
		"changefeed delete shop":                     "changefeed remove shop",
		"table drop shop --table accounts,audit.log": "table drop shop --table accounts --table audit.log",
		"__complete -o json changefeed l":            "__complete changefeed l",
	} {
		got := run(t, shop(), strings.Fields(line)...)
		require.Equal(t, ExitOK, got.code, "%s: %s", line, got.stderr)
		require.Equal(t, run(t, shop(), strings.Fields(same)...), got, line)
	}
	wrapped := strings.Fields("run delete -- job -o json")
	require.Equal(t, wrapped, canonicalArgs(wrapped))
	require.Contains(t, run(t, shop(), "-o", "json", "nosuch").stderr, `"summary":"Unknown command nosuch`)
}

func TestANumberWithALeadingZeroIsNotReadAsOctal(t *testing.T) {
	for _, line := range []string{"dispatcher list --limit 010", "changefeed update shop --sync-point-every=010"} {
		got := run(t, shop(), strings.Fields(line)...)
		require.Equal(t, ExitUsage, got.code, line)
		require.Contains(t, got.stderr, `"010" is not a decimal integer`)
	}
}

func TestEveryConnectionFlagIsGlobal(t *testing.T) {
	for _, f := range kong.Must(&call.Connection{}, kong.NoDefaultHelp()).Model.Flags {
		require.Equal(t, map[bool]int{true: 1, false: 2}[f.IsBool()], globalFlags["--"+f.Name], f.Name)
	}
}

func TestHelpListsOwnFlagsFirst(t *testing.T) {
	own, common, _ := strings.Cut(run(t, shop(), "help", "changefeed", "create").stdout, "Common flags:")
	require.Regexp(t, `Flags:\n +--source`, own)
	require.Regexp(t, `(?s)--servers.*--dry-run`, common)
}

func TestCommasSeparateTablesButNotKeysOrNames(t *testing.T) {
	require.Equal(t, []string{"a", "b,split=2", `c,at=(1,"x,y"):(2,z)`, "d", "f(x,y)"},
		changefeed.SplitTableSpecs([]string{`a,b,split=2,c,at=(1,"x,y"):(2,z), d`, "f(x,y)"}))
	require.Equal(t, []string{"a,b", "a,b*", "c", "d*", "e,f", "g", "*,*", "h,"},
		changefeed.SplitNames([]string{"a,b", "a,b*", "c,d*", `e\,f,g`, "*,*", "h,"}, []fsm.TableRef{{Schema: "public", Name: "a,b"}}))
	f := shop()
	f.tables[0].Name = "a,b"
	require.Regexp(t, "^a,b dropped", run(t, f, "table", "drop", "shop", "--table", "a,b").stdout)
}
