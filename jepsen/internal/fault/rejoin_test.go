package fault

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestOnlyNewCompleteLinesAreEvidence(t *testing.T) {
	file, err := os.Create(filepath.Join(t.TempDir(), "s1.log"))
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, file.Close()) })
	_, err = file.WriteString("raft: compacting logs: from=1 to=700\n")
	require.NoError(t, err)
	tail, err := tailLog(file.Name())
	require.NoError(t, err)
	compactedAfter := func(text string) uint64 {
		_, err := file.WriteString(text)
		require.NoError(t, err)
		lines, err := tail.next()
		require.NoError(t, err)
		return compactedTo(lines)
	}
	require.Zero(t, compactedAfter("raft: compacting logs: from=701 to=17"))
	require.EqualValues(t, 1750, compactedAfter("50\n"))
	require.Zero(t, compactedAfter("raft: entering follower state\n"))
}
