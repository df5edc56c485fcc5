package logcodec_test

import (
	"slices"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/fsm"
)

// recordCursors leaves two shards that have inherited their cursors in a split, and one of which has used another since.
func (l *levelLog) recordCursors() {
	l.apply(fsm.Level5, &fsm.CreateGroup{Name: "consuming", Count: 1})
	l.joinResizable("consuming", "w1", 0)
	record := func(name string, cursors fsm.Cursors) {
		group, _ := l.state.Group("consuming")
		_, row, _ := l.state.Shard(group, name)
		l.apply(fsm.Level7, &fsm.RecordCursors{Shards: []fsm.ShardCursors{{Dispatcher: row.ID, Cursors: cursors}}})
	}
	record("0", "postgresql.outbox=0123456789abcdef")
	l.apply(fsm.Level4, &fsm.PauseGroup{Name: "consuming"})
	l.apply(fsm.Level5, &fsm.ResizeGroup{Name: "consuming", Count: 2})
	record("1", "mysql.audit=0")

	group, _ := l.state.Group("consuming")
	shard, _, _ := l.state.Shard(group, "1")
	require.EqualValues(l.t, "mysql.audit=0 postgresql.outbox=0123456789abcdef", shard.Cursors)
}

// parkShards leaves a shard that a user has parked, one that a fatal error has parked, and one that has failed. Level 7 stores
// the text of both errors.
func (l *levelLog) parkShards() {
	l.apply(fsm.Level4, &fsm.CreateGroup{Name: "parking", Count: 3})
	worker := l.joinResizable("parking", "w1", 0)
	l.reportShard("parking", "0", worker, fsm.PlacementReport{What: fsm.ReportRunning})
	l.reportShard("parking", "1", worker, fsm.PlacementReport{What: fsm.ReportStopped, Reason: "HANDLER_ERROR", Detail: "bad row", Fatal: true})
	l.reportShard("parking", "2", worker, fsm.PlacementReport{What: fsm.ReportStopped, Reason: "HANDLER_ERROR", Detail: "no route to host"})
	l.apply(fsm.Level7, &fsm.ChangeShards{Group: "parking", Park: []string{"0", "1"}})

	group, _ := l.state.Group("parking")
	requested, _, _ := l.state.Shard(group, "0")
	fatal, _, _ := l.state.Shard(group, "1")
	_, failed, _ := l.state.Shard(group, "2")
	require.True(l.t, requested.IsParkedOnRequest())
	require.Equal(l.t, "bad row", fatal.Parked.Detail)
	require.Equal(l.t, "no route to host", slices.Collect(l.state.History(failed.ID))[0].Detail)
}
