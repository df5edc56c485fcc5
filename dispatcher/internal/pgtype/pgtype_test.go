package pgtype

import (
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestSplitInvertsDescribe(t *testing.T) {
	for _, name := range []string{"mood", "mood[]", "a as integer", `app."a as integer"`, "Boolean"} {
		for _, structure := range []string{Enum, "enum[]", "numeric(14,6)", "timestamp(3) with time zone[]", `"char"`, "custom 03bc56b3bfa4"} {
			gotName, gotStructure := Split(Describe(name, structure))
			assert.Equal(t, []string{name, structure}, []string{gotName, gotStructure})
		}
	}
}

func TestSplitLeavesPlainNamesAlone(t *testing.T) {
	for _, declared := range []string{"integer", "timestamp with time zone", `app."a as integer"`, "x as y; DROP TABLE t"} {
		name, structure := Split(declared)
		assert.Equal(t, declared, name)
		assert.Empty(t, structure)
	}
}
