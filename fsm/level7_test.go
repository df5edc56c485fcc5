package fsm_test

import (
	"strings"
	"testing"

	"github.com/weir-project/weir/fsm"
)

// The digests in this file were produced by release 0.6.0. A mismatch means that existing logs replay differently: put
// the change behind a feature level instead of updating them.

func TestLevel7ReplaysRandomLogsAsReleased(t *testing.T) {
	requireReplays(t, fsm.Level7, []replayCase{
		{"mixed", mixedLog, 6, []string{"FEATURE_LEVEL", "record-cursors", "report-barrier", "shard parked on request"}, "43eee1d138beb7042533f25e8e54af549e6df00f0ea702cbc53a013f38e6d56c"},
		{"resizes", resizeLog, 6, []string{"reshard", "shard with cursors", "shard parked on request"}, "479f94d144d90a919c7fd135f7373ea42d40ae47cfb42cd654f32833bae07066"},
		{"parking", parkingLog, 20, []string{
			"FEATURE_LEVEL", "SHARD_PARKED", "shard parked on request", "shard with the most cursors", "new shard with inherited cursors",
			"fatal error with text", "failed placement with text", "failed operator with text",
		}, "ce5d2d8ffe0dff2dabe5682a720a6160b80ecd08aec4d5347895206c08b998a3"},
		{"warm-ups", warmUpLog, 16, []string{"hand-over", "WARM_UP_TIMED_OUT", "WARM_UP_CRASHED", "failed warm-up with text"}, "cdb9d4fdaaa6bdc5fd7d1181d58335249b73357c79658b9994f66600b11b1eef"},
		{"crashes", crashLog, 8, []string{"loss with a culprit", "loss with a cause", "straggler"}, "83779978e7ec92b18cfbe2f550118c96ab8eb781cdfc475d48bd3ccb23505593"},
		{"limits", limitLog, 9, []string{"dropped loss", "loss with too many repeats", "superseded step"}, "c4c6e3273d3b535f39cafd70c8f1797026b7373f59f9df5d42b4e53bc58d1d33"},
		{"tables", tableIdentityLog, 10, []string{"reconcile-tables", "table with a stamp"}, "e44613e2f33ba9aaf0fdf5984579b0b6013fc3e8c3fdd370a171589cbca116b5"},
		{"replaced tables", tableReplacementLog, 10, []string{"standing 3"}, "59b7bb5b9d59a27704cbdabacbafd3ea3f1cd08e27d37b5c7a2a429dc2c82e35"},
	})
}

func noteLevel7States(s *fsm.State, note func(state string, is bool)) {
	if s.Meta().Level < fsm.Level7 {
		return
	}
	// The generators' long error has this character, which no text of the state machine's own has.
	hasError := func(detail string) bool { return strings.Contains(detail, "ü") }
	for op := range s.FinishedOperators() {
		note("failed operator with text", hasError(op.Detail))
	}
	for group := range s.Groups() {
		for shard := range s.Tables(group.ID) {
			note("shard parked on request", shard.IsParkedOnRequest())
			note("fatal error with text", hasError(shard.Parked.Detail))
			note("shard with cursors", shard.Cursors != "")
			note("shard with the most cursors", strings.Count(string(shard.Cursors), "=") == 16)
			note("new shard with inherited cursors", shard.Cursors != "" && shard.CreatedAt == s.Meta().Index)
		}
		for record := range s.RecentPlacementsOf(group.ID) {
			note("failed placement with text", hasError(record.Detail))
		}
		for failure := range s.WarmUpFailures(group.ID) {
			note("failed warm-up with text", hasError(failure.Detail))
		}
	}
}
