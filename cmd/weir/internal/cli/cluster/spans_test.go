package cluster

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"
)

// Text in parentheses or quotes is not split, and no text is lost.
func TestSplitOutside(t *testing.T) {
	require.Equal(t, []string{"a", "at=(1,\"x,)\"):2"}, SplitOutside(`a,at=(1,"x,)"):2`, ','))
	require.Equal(t, []string{`(1,"x:\":"):2`}, SplitOutside(`(1,"x:\":"):2`, ',')[:1])
	rapid.Check(t, func(t *rapid.T) {
		text := rapid.StringMatching(`[a,:()"\\]{0,12}`).Draw(t, "text")
		require.Equal(t, text, strings.Join(SplitOutside(text, ','), ","))
	})
}
