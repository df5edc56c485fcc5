package inspection

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/base/concern"
)

func TestFindingsShareTheCursorWithTheAgents(t *testing.T) {
	f := concern.Concern{
		Reason: ReasonLeftOver, NeedsAction: true, Table: fsm.TableRef{Schema: "s", Name: `"],{`}, SinceMS: 7,
		Detail: "d", NextStep: "n", Command: "c", Statement: "s",
	}
	for _, rest := range []string{"", `{"horizon":5}`} {
		for _, findings := range [][]concern.Concern{nil, {f}, {f, f}} {
			cursor := JoinCursor(findings, rest)
			require.True(t, cursor == "" || json.Valid([]byte(cursor)), cursor)
			gotFindings, gotRest := SplitCursor(cursor)
			require.Equal(t, findings, gotFindings)
			require.Equal(t, rest, gotRest)
		}
	}
	large := `{"x":"` + strings.Repeat("x", fsm.MaxCatalogCursor-1000) + `"}`
	require.LessOrEqual(t, len(JoinCursor(slices.Repeat([]concern.Concern{f}, 100), large)), fsm.MaxCatalogCursor)

	f.Statement = strings.Repeat("x", maxStoredBytes)
	stored, _ := SplitCursor(JoinCursor([]concern.Concern{f}, ""))
	require.Equal(t, f.Reason, stored[0].Reason)
	require.Empty(t, stored[0].Statement)
}
