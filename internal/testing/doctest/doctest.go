// Package doctest lets a test run the commands of a Markdown page, and compare what they print with what the page shows.
//
// An example is a fenced block of the language sh. A block of the language text that follows it is its output, and an example
// without one must print nothing. White space is ignored, and … in the page stands for any text.
package doctest

import (
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// separator is printed after each example, so that one shell can run them all and keep its variables.
const separator = "END OF EXAMPLE"

// Example is a block of shell commands, and the output that the page shows for them.
type Example struct{ Commands, Output string }

// Examples are the examples of one page, in order.
type Examples []Example

// Mask hides a part of the output that differs between runs. It applies to both the shown and the printed output, so the page
// can show real values.
type Mask struct{ Pattern, Replacement string }

// Read returns the examples of the page at path.
func Read(tb testing.TB, path string) Examples {
	tb.Helper()
	page, err := os.ReadFile(path)
	require.NoError(tb, err)
	var examples Examples
	for _, block := range regexp.MustCompile("(?s)```(sh|text)\n(.*?)```").FindAllStringSubmatch(string(page), -1) {
		language, content := block[1], block[2]
		if language == "sh" {
			examples = append(examples, Example{Commands: content})
			continue
		}
		require.NotEmpty(tb, examples, "%s shows output before any command", path)
		examples[len(examples)-1].Output += content
	}
	require.NotEmpty(tb, examples, "%s has no example", path)
	return examples
}

// Script returns a shell script that runs all examples. Pass its output to [Examples.Check].
func (examples Examples) Script() string {
	var script strings.Builder
	for _, example := range examples {
		script.WriteString(example.Commands + "echo " + separator + "\n")
	}
	return script.String()
}

// Check fails the test for each example whose part of printed differs from the page.
func (examples Examples) Check(tb testing.TB, printed string, masks ...Mask) {
	tb.Helper()
	parts := strings.Split(printed, separator)
	require.Len(tb, parts, len(examples)+1, "not every example has run:\n%s", printed)
	for i, example := range examples {
		pattern := strings.ReplaceAll(regexp.QuoteMeta(normalize(example.Output, masks)), "…", ".*")
		if !regexp.MustCompile("^" + pattern + "$").MatchString(normalize(parts[i], masks)) {
			tb.Errorf("the commands\n%s\nprinted%s\nbut the page shows\n%s", example.Commands, parts[i], example.Output)
		}
	}
}

func normalize(output string, masks []Mask) string {
	for _, mask := range masks {
		output = regexp.MustCompile(mask.Pattern).ReplaceAllString(output, mask.Replacement)
	}
	return strings.Join(strings.Fields(output), "")
}
