package errorcodes

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestCatalogMustMatchTheSource(t *testing.T) {
	emitted := map[string]string{"NEW_CODE": "api/a.go"}
	complete := entry{"NEW_CODE", "Meaning.", "Remedy."}
	for _, c := range []struct {
		entries []entry
		want    string
	}{
		{nil, "NEW_CODE in api/a.go has no entry"},
		{[]entry{{"NEW_CODE", "Meaning.", ""}}, "NEW_CODE needs both"},
		{[]entry{{"NEW_CODE", "", "Remedy."}}, "NEW_CODE needs both"},
		{[]entry{complete, complete}, "NEW_CODE is listed twice"},
		{[]entry{complete, {"OLD_CODE", "Meaning.", "Remedy."}}, "OLD_CODE is listed twice, or is not in the source"},
	} {
		err := check([]section{{entries: c.entries}}, emitted)
		require.ErrorContains(t, err, c.want)
	}
}
