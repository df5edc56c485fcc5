//go:build full

package serve

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/raftnode"
)

func TestRestoresRiseAboveAClockThatRanAhead(t *testing.T) {
	t.Parallel()
	const today, month = 30_000_000, 30 * 24 * 60
	f := &fleet{T: t}
	self := []Peer{f.peer("s1")}
	f.minute.Store(today + month)
	founder := f.start(ServerConfig{ID: "s1", Peers: self})
	f.settled(founder)
	backup, _, _ := founder.Node.Local()
	founder.stop()

	highest, lineage := backup.Meta().Generation, ""
	restore := func(state *fsm.View, minute uint64, after fsm.Generation) *fsm.View {
		t.Helper()
		dir := t.TempDir()
		require.NoError(t, raftnode.Restore(raftnode.RestoreConfig{
			ID: "s1", DataDir: dir, State: state, Why: fsm.GenerationRestore, Now: time.Unix(int64(minute)*60, 0), AfterGeneration: after,
		}))
		f.minute.Store(minute)
		m := f.start(ServerConfig{ID: "s1", DataDir: dir, Peers: self})
		defer m.stop()
		require.Eventually(t, func() bool {
			if m.Node.Leadership().Leader != "" { // the server waits for the next minute
				f.minute.Add(1)
			}
			return m.Node.Leadership().Leading
		}, patience, 100*time.Millisecond)
		view, _, _ := m.Node.Local()
		require.Greater(t, view.Meta().Generation, highest)
		require.Greater(t, m.Node.Lineage(), lineage)
		highest, lineage = view.Meta().Generation, m.Node.Lineage()
		return view
	}
	restore(backup, today+month+1000, 0) // the clock is still ahead
	restore(backup, today, 0)
	newer := restore(backup, today+1000, 0)
	restore(newer, today+2000, 0)
	restore(backup, today+3000, 0)
	restore(backup, today+2*month, highest) // the clock has passed the backup's generation, but not that of the restores
}
