package replica

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/dispatcher/internal/catalog"
)

func TestRestartsAreDoubtsUntilACheckpointHasPassedTheChange(t *testing.T) {
	record := serverRecord{Start: "1", ChangedAt: 100}
	inDoubt := func(now ServerState) bool {
		var r catalog.Replica
		record.describe(now, &r)
		record = record.renewed(now)
		return r.ServerDoubt != 0
	}
	require.False(t, inDoubt(ServerState{Start: "1", Checkpoint: 50}))
	require.True(t, inDoubt(ServerState{Start: "2", Checkpoint: 50}))
	require.True(t, inDoubt(ServerState{Start: "3", Checkpoint: 150}), "the checkpoint may be later than the crash")
	require.False(t, inDoubt(ServerState{Start: "4", Checkpoint: 150}))
}
