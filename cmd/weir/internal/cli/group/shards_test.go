package group

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestShardNamesAreReadAsEditorsSaveThem(t *testing.T) {
	for _, text := range []string{"a\né", "\ufeffa\r\né\r\n", "a\ré\r", "\n a\t\n\né \n", "\xff\xfea\x00\r\x00\n\x00\xe9\x00"} {
		names, err := parseShardNames([]byte(text))
		require.NoError(t, err)
		require.Equal(t, []string{"a", "é"}, names, "%q", text)
	}
	for _, text := range []string{"a\n\xe9", "\ufeffa\n\xe9", "a\r\nb\tc"} {
		_, err := parseShardNames([]byte(text))
		require.ErrorContains(t, err, "line 2", "%q", text)
	}
}
