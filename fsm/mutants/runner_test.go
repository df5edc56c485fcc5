package mutants

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// scriptOutput is what a failing script of TestScenarios prints.
func scriptOutput(diff ...string) string {
	text := "    scenario_test.go:35: testdata/held.txt:48: the output is not the expected one (- expected, + came)\n"
	for _, line := range diff {
		text += "        " + line + "\n"
	}
	return text + "        \n        after a change that is right: go test ./fsm -run Scenario -update\n"
}

// A script that differs only in prose or hashes has not caught the mutant.
func TestOnlyStructuredDifferencesCount(t *testing.T) {
	for name, output := range map[string]string{
		"a state hash": scriptOutput("- hash ebccf331a842bd68a0cf73f43e24b8cc", "+ hash 00ccf331a842bd68a0cf73f43e24b8cc"),
		"a detail": scriptOutput(
			`- n1#1 epoch=2 placed=5 ended=8 reason=OPERATOR detail="move 1.3" at=25`,
			`+ n1#1 epoch=2 placed=5 ended=8 reason=OPERATOR detail="a move" at=25`),
		"a sentence": scriptOutput(
			"- removal 1.3 still holds keys of dispatcher 2's range; wait for it",
			"+ the removal 1.3 holds keys of dispatcher 2's range; wait for it"),
		"nothing": scriptOutput("  9 add: ACCEPTED op=3"),
	} {
		_, counts := firstDifference(output)
		require.False(t, counts, name)
	}
	for want, diff := range map[string][2]string{
		"a verdict":     {"9 add: RANGE_REMOVING op=3 dispatcher=d2", "9 add: ACCEPTED op=4 dispatcher=d2"},
		"a phase":       {"  d1: running n1#1 epoch=2 at=10 -> stopping n1#1 epoch=2", "  d1: running n1#1 epoch=2 at=10 -> absent at=10"},
		"an order":      {"start d1 epoch=2 op=1", "stop d1 epoch=2 op=1"},
		"a position":    {"d1 public.a: absent at=40", "d1 public.a: absent at=10"},
		"a status":      {"  changefeed shop: running", "  changefeed shop: paused"},
		"what is left ": {"  table 1: gone", "  table 1: dropping"},
	} {
		line, counts := firstDifference(scriptOutput("- "+diff[0], "+ "+diff[1], "- hash 1", "+ hash 2"))
		require.True(t, counts, want)
		require.Equal(t, "held.txt:48: "+strings.TrimSpace(diff[0])+" came as "+strings.TrimSpace(diff[1]), line)
	}
	line, counts := firstDifference(scriptOutput("- hash 1", "+ hash 2") + scriptOutput("+ op 3: done"))
	require.True(t, counts, "the second block")
	require.Equal(t, "held.txt:48: came op 3: done", line)
}

func TestFailuresMapToCatchers(t *testing.T) {
	kinds := func(test, output string) []string {
		var all []string
		for _, c := range failedCatchers(failure{test, output}) {
			all = append(all, c.by.String())
		}
		return all
	}
	broken := "Error: invariant violated: spans of a table never overlap: dispatchers 1 and 2\n"
	require.Equal(t, []string{`invariant "spans of a table never overlap"`, "`TestField_B01_X`"}, kinds("TestField_B01_X/one", broken))
	require.Equal(t, []string{`invariant "spans of a table never overlap"`, "script `held.txt`"}, kinds("TestScenarios/held.txt", broken))
	require.Equal(t, []string{"`TestX`"}, kinds("TestX", "invariant violated: the state hash covers every row: 1, should be 2\n"))
	require.Empty(t, kinds("TestX", "Not equal: expected: fsm.Digest{A:0x1} actual: fsm.Digest{A:0x2}"))
	require.Empty(t, kinds("TestScenarios/held.txt", scriptOutput("- hash 1", "+ hash 2")))
}

// A failure of an unlisted test does not count.
func TestOnlyANamedCatcherCounts(t *testing.T) {
	m := &mutant{id: "x", catchers: []catcher{test("TestHazard_Held"), script("held"), invariant("barriers end")}}
	says := func(failures ...failure) string {
		c, ok := countsFor(m, testRun{failures: failures})
		if !ok {
			return ""
		}
		return c.by.String() + " " + c.message
	}
	verdict := scriptOutput("- 9 add: RANGE_REMOVING op=3", "+ 9 add: ACCEPTED op=4")
	other := failure{"TestField_B01_X", "field_test.go:9: Error: bad"}
	require.Empty(t, says(other, failure{"TestScenarios/other.txt", verdict}, failure{"TestX", "invariant violated: no orphans: x"}))
	require.Equal(t, "`TestHazard_Held_Y` review_test.go:7: Not equal: expected 1, actual 2 (nobody)",
		says(other, failure{"TestHazard_Held_Y", "review_test.go:7: \n Error:  Not equal: \n expected: 1\n actual  : 2\n Messages: nobody\n"}))
	require.Equal(t, "`TestHazard_Held_Y` review_test.go:7: Received unexpected error: invariant violated: no orphans: x",
		says(failure{"TestHazard_Held_Y", "review_test.go:7: \n Error:  Received unexpected error:\n   invariant violated: no orphans: x\n"}))
	require.Equal(t, "script `held.txt` held.txt:48: 9 add: RANGE_REMOVING op=3 came as 9 add: ACCEPTED op=4",
		says(other, failure{"TestScenarios/held.txt", verdict}))
	require.Equal(t, `invariant "barriers end" nobody is left`,
		says(failure{"TestZ", "an invariant is broken: invariant violated: barriers end: nobody is left\n"}))
	_, ok := countsFor(m, testRun{failures: []failure{{"TestHazard_Held_Y", ""}}, panicked: true})
	require.False(t, ok, "a panic does not count")
}

func TestTest2JSONOutputIsParsed(t *testing.T) {
	var b strings.Builder
	say := func(action, name, output string) {
		line, err := json.Marshal(event{Action: action, Test: name, Output: output})
		require.NoError(t, err)
		fmt.Fprintf(&b, "%s\n", line)
	}
	say("run", "TestA", "")
	say("output", "TestA/one", "first\n")
	say("output", "TestA/one", "second\n")
	say("fail", "TestA/one", "")
	say("fail", "TestA", "")
	say("pass", "TestB", "")
	say("fail", "", "")
	run, err := readEvents(strings.NewReader(b.String()))
	require.NoError(t, err)
	require.Equal(t, testRun{failures: []failure{{"TestA/one", "first\nsecond\n"}}, passed: 1}, run)

	say("output", "TestC", "panic: runtime error\n")
	run, err = readEvents(strings.NewReader(b.String()))
	require.NoError(t, err)
	require.True(t, run.panicked)
	_, err = readEvents(strings.NewReader("flag provided but not defined\n"))
	require.ErrorContains(t, err, "flag provided")
}

func TestAMutantThatDoesNotFitIsAnError(t *testing.T) {
	dir := t.TempDir()
	require.NoError(t, os.WriteFile(filepath.Join(dir, "x.go"), []byte("package x\n\nvar a, b = 1, 1\n"), 0o600))
	for want, m := range map[string]mutant{
		"occurs in x.go 0 times": {old: "c = 1", new: "c = 2"},
		"occurs in x.go 2 times": {old: "1", new: "2"},
		"changes nothing":        {old: "a, b", new: "a, b"},
		"expected":               {old: "a, b =", new: "a, b = ="},
	} {
		m.id, m.file = "x", "x.go"
		_, err := m.mutated(dir)
		require.ErrorContains(t, err, want)
	}
	m := mutant{id: "x", file: "x.go", old: "1, 1", new: "1, 2"}
	text, err := m.mutated(dir)
	require.NoError(t, err)
	require.Equal(t, "package x\n\nvar a, b = 1, 2\n", text)
}

// Covers a method, a function without results, and a variadic function.
func TestVariantsCoexistInOneFile(t *testing.T) {
	dir := t.TempDir()
	src := `package x

// T has words.
type T struct{}

// f is documented.
func (t *T) f(a, b int, _ string) (sum int, err error) {
	return a + b, nil
}

func g(xs ...int) { println(len(xs)) }

func h[A any](a A) A { return a }

var v = 1
`
	require.NoError(t, os.WriteFile(filepath.Join(dir, "x.go"), []byte(src), 0o600))
	all := []mutant{
		{id: "minus", file: "x.go", old: "a + b", new: "a - b"},
		{id: "one", file: "x.go", old: "len(xs)", new: "1"},
		{id: "times", file: "x.go", old: "a + b", new: "a * b"},
	}
	files, err := variants(dir, all)
	require.NoError(t, err)
	require.Equal(t, `package x

// T has words.
type T struct{}

// f is documented.
func (r0 *T) f(a0 int, a1 int, a2 string) (sum int, err error) {
	switch chosenMutant {
	case 1:
		return r0.f__1(a0, a1, a2)
	case 3:
		return r0.f__3(a0, a1, a2)
	}
	return r0.f__0(a0, a1, a2)
}

func (t *T) f__0(a, b int, _ string) (sum int, err error) {
	return a + b, nil
}

func (t *T) f__1(a, b int, _ string) (sum int, err error) {
	return a - b, nil
}

func (t *T) f__3(a, b int, _ string) (sum int, err error) {
	return a * b, nil
}


func g(a0 ...int)  {
	switch chosenMutant {
	case 2:
		g__2(a0...)
		return
	}
	g__0(a0...)
}

func g__0(xs ...int) { println(len(xs)) }

func g__2(xs ...int) { println(1) }


func h[A any](a A) A { return a }

var v = 1
`, files["x.go"])
	require.Contains(t, files["zz_mutants.go"], "package x\n")
	for _, old := range []string{"return a }", "v = 1", "package x"} {
		_, err := variants(dir, []mutant{{id: "nowhere", file: "x.go", old: old, new: "x"}})
		require.ErrorContains(t, err, "nowhere: its text does not lie in the body of one function")
	}
}

func TestTableEscapesItsCells(t *testing.T) {
	text := table([]outcome{{
		mutant: &mutant{id: "held-add", rules: []string{"row held", "held-range"}, breaks: "a | b", file: "fsm/admission.go"},
		caught: caught{by: invariant("barriers end"), test: "TestX", message: "came `x`\n\tand | y"}, ok: true, seconds: 3.6,
	}})
	require.Contains(t, text,
		"| held-add | row held, held-range | a \\| b | admission.go | invariant \"barriers end\" in `TestX` | `came 'x' and \\| y` | 4 |\n")
}

func TestMutantsAreSelectedBySampleOrKeyword(t *testing.T) {
	require.Len(t, choose("all"), len(mutants()))
	require.Len(t, choose("sample"), sampleSize)
	held := choose("row held,no such rule")
	require.NotEmpty(t, held)
	for _, m := range held {
		require.Contains(t, m.rules, "row held")
	}
	require.Empty(t, choose("no such rule"))
}

func TestARunThatIsOnlyLateDetectsNothing(t *testing.T) {
	show := byRun("run", "converges", "exited")
	detect := func(text string) detection {
		var s summary
		require.NoError(t, json.Unmarshal([]byte(text), &s))
		return s.detection(&show)
	}
	require.Equal(t, detection{By: "converges", Message: "stuck"}, detect(`{"reports": [{"check": "converges", "count": 1, "violations": ["stuck"]}]}`))
	require.Contains(t, detect(`{"reports": [{"check": "converges", "count": 1, "violations": ["late"], "timely": true}]}`).Why, "late")
	require.Contains(t, detect(`{"reports": [{"check": "converges"}], "violations": ["timed out"]}`).Why, "timed out")
	require.Equal(t, detection{By: "the harness", Message: "s1 exited"}, detect(`{"violations": ["timed out", "s1 exited"]}`))
}

func TestOnlyARejectedSnapshotDetectsAnIncompleteOne(t *testing.T) {
	bugs := seededBugs()
	i := slices.IndexFunc(bugs, func(b seededBug) bool { return b.id == "snapshot-without-answers" })
	require.NotEqual(t, -1, i)
	detect := func(status int) detection {
		s := summary{Violations: []string{fmt.Sprintf("s1 (pid 7) exited unexpectedly: exit status %d; see s1.log", status)}}
		return s.detection(&bugs[i].show)
	}
	const panicked, diskFailed, snapshotRejected = 2, 73, 74
	require.Empty(t, detect(snapshotRejected).Why)
	require.Contains(t, detect(diskFailed).Why, "unrelated")
	require.Contains(t, detect(panicked).Why, "unrelated")
}
