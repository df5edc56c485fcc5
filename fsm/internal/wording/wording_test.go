package wording

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestDisplayReplacesOnlyWholeTexts(t *testing.T) {
	for stored, want := range map[string]string{
		"its lease is over":                     "the node's lease expired",
		"the changefeed was set back to 5/rows": "the changefeed was rewound to 5/rows",
		"planned stop of the database":          "planned stop of the database",
		"the sink says: its lease is over":      "the sink says: its lease is over",
		"":                                      "",
	} {
		require.Equal(t, want, Display(stored))
	}
}

// A replacement with a misspelled stored text would silently never apply.
func TestTheStateMachineStoresEveryReplacedText(t *testing.T) {
	paths, err := filepath.Glob("../../*.go")
	require.NoError(t, err)
	concatenation := regexp.MustCompile(`" \+\s+"`)
	var source strings.Builder
	for _, path := range paths {
		data, err := os.ReadFile(path)
		require.NoError(t, err)
		if !strings.HasSuffix(path, "_test.go") {
			source.Write(concatenation.ReplaceAll(data, nil))
		}
	}
	for _, r := range Replacements() {
		if !strings.Contains(source.String(), `"`+r.Stored+`"`) {
			t.Errorf("package fsm does not store %q", r.Stored)
		}
	}
}
