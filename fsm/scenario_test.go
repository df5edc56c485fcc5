package fsm_test

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/fsm/scenario"
	"github.com/weir-project/weir/internal/testing/testflag"
)

// runScript runs a script and compares its output with what it expects, or rewrites it.
func runScript(t *testing.T, path string, o scenario.Options) scenario.Result {
	t.Helper()
	data, err := os.ReadFile(path)
	require.NoError(t, err)
	require.Contains(t, string(data), "\n----\n", "%s expects nothing", path)
	result, err := scenario.Run(strings.NewReader(string(data)), path, o)
	if testflag.Update() && err == nil {
		require.NoError(t, os.WriteFile(path, []byte(result.Script), 0o600))
		result.Mismatches = nil
	}
	require.NoError(t, err, "%s", result.Script)
	for _, m := range result.Mismatches {
		t.Errorf("%s\nif the change is intended: go test ./fsm -run Scenario -update", m)
	}
	return result
}

func scripts(t *testing.T) []string {
	t.Helper()
	paths, err := filepath.Glob("testdata/*.txt")
	require.NoError(t, err)
	require.NotEmpty(t, paths)
	return paths
}

// TestScenarios runs every script, and checks that together they visit the whole admission table.
func TestScenarios(t *testing.T) {
	visited, ran := map[fsm.Cell]int{}, 0
	for _, path := range scripts(t) {
		t.Run(filepath.Base(path), func(t *testing.T) {
			require.NotZero(t, runScript(t, path, scenario.Options{Cell: func(c fsm.Cell) { visited[c]++ }}).Entries)
			ran++
		})
	}
	if ran == len(scripts(t)) { // -run may have selected only some
		requireAllCellsVisited(t, visited)
	}
}

// TestEveryReasonIsReached fails on a reason that no script shows.
func TestEveryReasonIsReached(t *testing.T) {
	shown, comment := map[string]bool{}, regexp.MustCompile(`# .*`)
	for _, path := range scripts(t) {
		data, err := os.ReadFile(path)
		require.NoError(t, err)
		for word := range strings.FieldsFuncSeq(comment.ReplaceAllString(string(data), ""), func(r rune) bool { return r != '_' && (r < 'A' || r > 'Z') }) {
			shown[word] = true
		}
	}
	require.NotEmpty(t, fsm.Reasons())
	for _, r := range fsm.Reasons() {
		require.True(t, shown[r.String()], "no script of testdata shows %s", r)
	}
}

func requireAllCellsVisited(t *testing.T, visited map[fsm.Cell]int) {
	t.Helper()
	// A dispatcher is held only from its creation, and admits no operator until the hold ends, so there is none to cancel.
	// Only shards warm up, and a request to remove one is rejected before the table is consulted.
	unreachable := []fsm.Cell{
		{Slot: fsm.SlotHeld, Ask: fsm.RequestCancel},
		{Slot: fsm.SlotMoveWarming, Ask: fsm.RequestRemove},
	}
	require.Subset(t, fsm.AdmissionCells(), unreachable)
	for _, cell := range fsm.AdmissionCells() {
		switch {
		case slices.Contains(unreachable, cell) && visited[cell] != 0:
			t.Errorf("a script visits %s, which is listed as unreachable", cell)
		case !slices.Contains(unreachable, cell) && visited[cell] == 0:
			t.Errorf("no script of testdata visits %s", cell)
		}
	}
}
