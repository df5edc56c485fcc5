package mutants

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/fsm"
)

// mutants returns all state machine mutants.
func mutants() []mutant {
	all := slices.Concat(
		admissionMutants(), nodeMutants(), requestMutants(), placementMutants(), spanMutants(), barrierMutants(), workMutants(),
		generationMutants(), tableStartMutants(), scopeMutants(), syncPointSkipMutants(), groupMutants(),
	)
	for i := range all {
		all[i].number = i + 1
	}
	return all
}

const minMutants = 40

// invariants lists the state machine's invariants by their numbers in docs/internals/testing.md. Those about writes in real time are
// checked on histories instead.
func invariants() []string {
	var all []string
	for n := range 20 {
		all = append(all, fmt.Sprintf("invariant %d", n+1))
	}
	return all
}

// hazards lists the state machine's hazards: failure sequences that each need a mutant.
func hazards() []string {
	return strings.Fields("duplicate-start rejected-tick tick-incarnation held-range restore lost-participant exit-proof " +
		"batched-ids barrier-order permission-lifetime unknown-outcome duplicate-report passed-barrier barrier-watermark " +
		"pause-resume unordered-stop late-retry table-start merge-removal trigger split-targets first-tick drain-watermark " +
		"slot-states barrier-spec aggregate-report stale-server drain orphan sync-points lost-destination deadline backoff unknown-command")
}

func TestThereAreEnoughMutants(t *testing.T) {
	ids := map[string]bool{}
	for _, m := range mutants() {
		require.False(t, ids[m.id], "two mutants are called %s", m.id)
		ids[m.id] = true
		require.Regexp(t, `^[a-z0-9-]+$`, m.id)
		require.NotEmpty(t, m.rules, m.id)
		require.NotEmpty(t, m.breaks, m.id)
		require.NotEmpty(t, m.catchers, m.id)
	}
	require.GreaterOrEqual(t, len(ids), minMutants)
}

func TestEveryRuleHasAMutant(t *testing.T) {
	broken := map[string]int{}
	for _, m := range mutants() {
		for _, rule := range m.rules {
			broken[rule]++
		}
	}
	var rules []string
	for _, cell := range fsm.AdmissionCells() {
		rules = append(rules, "row "+cell.Slot.String())
	}
	rules = append(append(rules, invariants()...), hazards()...)
	for _, rule := range slices.Compact(rules) {
		if broken[rule] == 0 {
			t.Errorf("no mutant breaks %s", rule)
		}
	}
}

// TestMutantsFitTheSource fails when a rule was rewritten and its mutant was not.
func TestMutantsFitTheSource(t *testing.T) {
	for _, m := range mutants() {
		_, err := m.mutated(root)
		if err != nil {
			t.Error(err)
		}
	}
	_, err := variants(root, mutants())
	require.NoError(t, err)
	var seeded []mutant
	for _, b := range seededBugs() {
		_, err := b.mutated(root)
		if err != nil {
			t.Error(err)
		}
		seeded = append(seeded, b.mutant)
	}
	_, err = variants(root, seeded)
	require.NoError(t, err)
}

// genericTests fail on almost any change, so they cannot serve as catchers.
var genericTests = []string{"TestGolden", "TestEightReplicas", "TestReplay", "TestEqualSeeds", "TestTheExamples", "TestScenarios"}

// Each catcher must exist and be specific to a rule.
func TestCatchersExist(t *testing.T) {
	functions := testFunctions(t)
	checks := invariantNames(t)
	for _, m := range mutants() {
		for _, c := range m.catchers {
			switch c.kind {
			case byScript:
				data, err := os.ReadFile(filepath.Join(root, "fsm", "testdata", c.name+".txt"))
				require.NoError(t, err, m.id)
				require.True(t, strings.HasPrefix(string(data), "# "), "%s names no rule: it has no comment at its head", c)
			case byTest:
				require.False(t, slices.ContainsFunc(genericTests, func(p string) bool { return strings.HasPrefix(c.name, p) }), "%s: %s", m.id, c)
				require.True(t, slices.ContainsFunc(functions, func(f string) bool { return strings.HasPrefix(f, c.name) }),
					"%s: there is no %s", m.id, c)
			case byInvariant:
				require.NotContains(t, c.name, "state hash", m.id)
				require.Contains(t, checks, c.name, m.id)
			default:
				t.Errorf("%s has a catcher of no kind", m.id)
			}
		}
	}
}

// testFunctions are the tests of the stages' packages.
func testFunctions(t *testing.T) []string {
	t.Helper()
	var found []string
	for _, s := range stages() {
		paths, err := filepath.Glob(filepath.Join(root, s.pkg, "*_test.go"))
		require.NoError(t, err)
		require.NotEmpty(t, paths, s.pkg)
		for _, path := range paths {
			f, err := parser.ParseFile(token.NewFileSet(), path, nil, parser.SkipObjectResolution)
			require.NoError(t, err)
			for _, d := range f.Decls {
				if fn, ok := d.(*ast.FuncDecl); ok && fn.Recv == nil && strings.HasPrefix(fn.Name.Name, "Test") {
					found = append(found, fn.Name.Name)
				}
			}
		}
	}
	return found
}

// invariantNames returns the string literals of the invariant checks, which include the rule names.
func invariantNames(t *testing.T) []string {
	t.Helper()
	var found []string
	paths, err := filepath.Glob(filepath.Join(root, "fsm", "invariant*.go"))
	require.NoError(t, err)
	require.NotEmpty(t, paths)
	for _, path := range paths {
		f, err := parser.ParseFile(token.NewFileSet(), path, nil, parser.SkipObjectResolution)
		require.NoError(t, err)
		ast.Inspect(f, func(n ast.Node) bool {
			if lit, ok := n.(*ast.BasicLit); ok && lit.Kind == token.STRING {
				found = append(found, strings.Trim(lit.Value, `"`))
			}
			return true
		})
	}
	return found
}
