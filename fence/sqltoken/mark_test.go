//go:build full

package sqltoken

import (
	"errors"
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"
)

type testMarker struct {
	mark      string
	inherited []string
	rejection error
}

func (m *testMarker) Mark() string { return m.mark }

func (m *testMarker) Inherit(mark string, resume Position) error {
	m.inherited = append(m.inherited, fmt.Sprintf("%s@%d", mark, resume.TS))
	return m.rejection
}

func TestMarksSurviveSplitsAndMerges(t *testing.T) {
	eachProduct(t, func(t *testing.T, p product) {
		d := p.database(t)
		marked := func(end, mark string) (*Guard, *testMarker) {
			g, m := d.guard("", end), &testMarker{mark: mark}
			g.SetMarker(m)
			return g, m
		}
		whole, marker := marked("", "claimed")
		claimed(t, whole, 1, pos(5))
		marker.mark = "page"
		require.NoError(t, d.put(whole, "a", 5))

		left, marker := marked("m", "left")
		claimed(t, left, 2, pos(5))
		require.Equal(t, []string{"page@5"}, marker.inherited)

		merged, marker := marked("", "merged")
		marker.rejection = errors.New("diverged")
		_, err := merged.Claim(t.Context(), Token{Epoch: 3, Claim: 1}, pos(5), always)
		require.ErrorIs(t, err, marker.rejection)
		require.NoError(t, d.put(left, "b", 9), "the rejected claim has changed nothing")

		marker.rejection, marker.inherited = nil, nil
		claimed(t, merged, 3, pos(5))
		require.Equal(t, []string{"left@9", "page@5"}, marker.inherited)
	})
}
