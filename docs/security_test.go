package docs_test

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestTheSecurityPageNamesTestsThatExist(t *testing.T) {
	var tests []string
	for _, source := range readFiles(t, "_test.go") {
		tests = append(tests, captures(`\nfunc (Test\w+)`, source)...)
	}
	named := captures("`(Test\\w+)`", readFiles(t, ".md")["docs/operate/security.md"])
	assert.NotEmpty(t, named)
	for _, name := range named {
		assert.True(t, slices.Contains(tests, name), "docs/operate/security.md names %s, which does not exist", name)
	}
}
