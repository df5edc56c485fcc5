package fsm_test

import (
	"testing"

	"github.com/weir-project/weir/fsm"
)

// The digests in this file were produced by release 0.7.0. A mismatch means that existing logs replay differently: put
// the change behind a feature level instead of updating them.

func TestLevel8ReplaysRandomLogsAsReleased(t *testing.T) {
	requireReplays(t, fsm.Level8, []replayCase{
		{"mixed", mixedLog, 4, []string{"FEATURE_LEVEL", "report-barrier", "changefeed of names"}, "caab5ca4c3feac1a6293f66cf6c179b51353657dba8396f2b2287cdfec276487"},
		{"barriers", groupBarrierLog, 6, []string{
			"request-barrier", "cancel-barrier", "group barrier that has begun", "group barrier that is being canceled", "group with a watermark",
		}, "49bcd319d01f8152e4b73e91b714d7312c6e0a43c2730a0b65f54102509e8185"},
		{"notes", notesLog, 8, []string{"SHARD_PARKED", "reshard", "stopped shard with notes", "running shard with notes", "group with a tolerance"}, "abdab525bf6b447b531e56eb82fc27235aac0189ed0e761326ba56653035e3aa"},
		{"parking", parkingLog, 6, []string{"shard parked on request", "new shard with inherited cursors"}, "247d6f4e149a6ef9955e5e4abee6ef0fe01558d63ecd9c84f1b46ddabe64069f"},
		{"tables", tableIdentityLog, 8, []string{"reconcile-tables", "table with a stamp"}, "483697678713ba7b9a94a9030c873aaa41b34b8ffa55ad0b61da6c36ce77edfd"},
		{"replaced tables", tableReplacementLog, 8, []string{"standing 3"}, "3b9983c34963bc9b34c1594194ca1b5841b303897bcddd1099e641c50408dfb3"},
		{"upgrade with errors", raisedToLevel8(parkingLog), 4, []string{"fatal error with text", "failed operator with text"}, "6fe81d92a3bec3e27bd42e7c0d78d06e81d9a760f7e01f89fa8c18636d46e627"},
		{"upgrade with warm-ups", raisedToLevel8(warmUpLog), 8, []string{"WARM_UP_CRASHED"}, "65fe72f1d686e585e9c8f6e6a2959547a030582b3d23f6bf13d7c904caa6208b"},
		{"upgrade with crashes", raisedToLevel8(crashLog), 2, []string{"loss with a cause"}, "a918659c701d109c8226924ac997d7c5e891eade90f5504c945066e86b89fd5d"},
	})
}

func noteLevel8States(s *fsm.State, note func(state string, is bool)) {
	if s.Meta().Level < fsm.Level8 {
		return
	}
	for feed := range s.Changefeeds() {
		note("changefeed of names", feed.Scope.Include == fsm.NoPattern)
	}
	for group := range s.Groups() {
		open, _ := s.OpenGroupBarrier(group.ID)
		note("group barrier that has begun", open.Begun())
		note("group barrier that is being canceled", open.Canceling)
		note("group with a watermark", group.Watermark.TS > 0)
		note("group with a tolerance", group.Tolerance.Set)
		for shard, row := range s.Shards(group.ID) {
			note("stopped shard with notes", shard.Notes != "" && row.Phase == fsm.Absent)
			note("running shard with notes", shard.Notes != "" && row.Phase == fsm.Running)
		}
	}
}
