package commands_test

import (
	"fmt"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/fsm/logcodec"
	"github.com/weir-project/weir/internal/rpc/commands"
)

func TestEachPartOfAChangeFitsIntoTheLog(t *testing.T) {
	for _, width := range []int{6, 50, 128} {
		var names []string
		for i := range 25_000 {
			names = append(names, fmt.Sprintf("%0*d", width, i))
		}
		var added, removed []string
		for _, part := range commands.ShardParts(&fsm.ChangeShards{Group: "g", Add: names[:16_000], Remove: names[16_000:]}) {
			require.LessOrEqual(t, logcodec.Size(fsm.Proposal{Command: part}), 511<<10, "raftnode.MaxCommandBytes is 512 KiB")
			require.LessOrEqual(t, len(part.Add)+len(part.Remove), fsm.MaxShardsPerCommand)
			require.True(t, len(removed) == 0 || len(part.Add) == 0, "an addition follows a drop")
			added, removed = append(added, part.Add...), append(removed, part.Remove...)
		}
		require.True(t, slices.Equal(names[:16_000], added) && slices.Equal(names[16_000:], removed))
	}
}
