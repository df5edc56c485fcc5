package crashpolicy

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/fsm"
)

// Shards that crash at random times cause short series by chance. Blaming the release for those would end their isolation.
func TestOnlySixCrashesAtOneAgeBlameTheRelease(t *testing.T) {
	for crashes, blamed := range map[uint64]bool{5: false, 6: true} {
		var losses []loss
		for i := range crashes {
			losses = append(losses, loss{WorkerLoss: fsm.WorkerLoss{Seq: i + 1, RegisteredMS: i * 20_000, EndedMS: i*20_000 + 10_000, Shards: 1}})
		}
		losses[0].Shards, losses[0].doomed = 0, true
		markSameAge(losses)
		require.Equal(t, blamed, losses[crashes-1].doomed, "%d crashes", crashes)
	}
}
