package docs_test

import (
	"path"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestFieldReportsMatchTheirTests(t *testing.T) {
	var tests, tested, testedInFSM []string
	for name, source := range readFiles(t, "_test.go") {
		names := captures(`\nfunc (Test\w+)`, source)
		ids := captures(`TestField_(B\d\d)`, strings.Join(names, " "))
		tests, tested = append(tests, names...), append(tested, ids...)
		if path.Dir(name) == "fsm" {
			testedInFSM = append(testedInFSM, ids...)
		}
	}
	slices.Sort(tested)

	const id = `\n- (B\d\d)`
	sections := strings.Split(readFiles(t, ".md")["docs/internals/field-reports.md"], "\n## ")
	require.Len(t, sections, 4)
	stateMachine, cluster, other := captures(id, sections[1]), captures(id, sections[2]), sections[3]
	assert.GreaterOrEqual(t, len(stateMachine), 29)
	assert.Subset(t, testedInFSM, stateMachine)
	assert.ElementsMatch(t, slices.Compact(tested), slices.Concat(stateMachine, cluster))

	assert.GreaterOrEqual(t, len(captures(id, other)), 22)
	for _, report := range strings.Split(other, "\n- ")[1:] {
		assert.Regexp(t, "`Test|not tested", report)
		for _, name := range captures("`(Test\\w+)`", report) {
			if !slices.Contains(tests, name) {
				t.Errorf("docs/internals/field-reports.md names %s, which does not exist", name)
			}
		}
	}
}
