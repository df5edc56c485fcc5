package scenario

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestScriptsOfRelease030KeepTheirWordsForGroups(t *testing.T) {
	same := func(want, got string) bool { return sameOutput([]string{want}, []string{got}) }
	const now = "worker jobs/a is being drained and takes no work; choose another worker"
	require.True(t, same("node jobs/a is being drained and takes no work; choose another node", now))
	require.False(t, same("worker jobs/b is being drained and takes no work; choose another worker", now))
	require.False(t, same("node n1 is being drained", "node n2 is being drained"))
	require.False(t, same("start d1 epoch=2 node=jobs/a shard=0", "start d1 epoch=3 node=jobs/a shard=0"))
}
