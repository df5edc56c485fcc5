package docs_test

import (
	"slices"
	"testing"
)

// docs/reference/cli.md defines the JSON keys that have no protobuf field of the same name.
func TestEveryJSONKeyIsDocumented(t *testing.T) {
	documented := captures("`(\\w+)`", readFiles(t, ".md")["docs/reference/cli.md"])
	for _, source := range readFiles(t, ".proto") {
		documented = append(documented, captures(` (\w+) = \d`, source)...)
	}
	for name, golden := range readFiles(t, "_json.txt") {
		for _, key := range captures(`\n +"(\w+)":`, golden) {
			if !slices.Contains(documented, key) {
				t.Errorf("docs/reference/cli.md does not define the key %s of %s", key, name)
			}
		}
	}
}
