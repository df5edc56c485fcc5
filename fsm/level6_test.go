package fsm_test

import (
	"testing"

	"github.com/weir-project/weir/fsm"
)

// The digests in this file were produced by release 0.5.0. A mismatch means that existing logs replay differently: put
// the change behind a feature level instead of updating them.

func TestLevel6ReplaysRandomLogsAsReleased(t *testing.T) {
	requireReplays(t, fsm.Level6, []replayCase{
		{"mixed", mixedLog, 6, []string{"FEATURE_LEVEL", "report-barrier", "report-exit"}, "75ac5eb6d964013208912128280a45156e4520247e2108d0edac24dc48eaf051"},
		{"resizes", resizeLog, 8, []string{
			"reshard", "GROUP_PROTECTED", "LIMIT_REACHED", "worker with receipts", "parked shard",
		}, "e8c380ce52d1d8605f4916b1ce18386eaf9ec8143675f6ddf73cc65b3e6c4b20"},
		{"warm-ups", warmUpLog, 40, []string{
			"hand-over", "warm move", "superseded step", "WARM_UP_FAILED", "WARM_UP_TIMED_OUT", "WARM_UP_CRASHED",
			"warm-up that keeps failing", "failed warm-up of a resize", "straggler after a restore",
		}, "89898907ed7a637ae5a650214e80d398ebb3764a1fa6afef0874cb59d96327cf"},
		{"crashes", crashLog, 16, []string{
			"inherited loss", "survived loss", "loss with a culprit", "loss with a cause", "shard that has run between losses", "straggler",
		}, "3d49f92e132163f09d83f10e7cceeaa27ee053070985cb023f9933ffd95ced74"},
		{"limits", limitLog, 9, []string{"dropped loss", "loss with too many repeats", "superseded step"}, "be407c159a576a792656dc047a599f8d295a057725ee3d5aa686a93178db3b79"},
		{"tables", tableIdentityLog, 20, []string{"reconcile-tables", "record-stamps", "displaced table"}, "804abd0080fef4831299c32302fb03ce3d806021930cbd02edc689a303be655f"},
		{"replaced tables", tableReplacementLog, 10, []string{"standing 3"}, "1bd29d23a43f0866a6e00316dd704906735aa2a89d5a80a2bf655e974797066e"},
	})
}

func noteLevel6States(s *fsm.State, note func(state string, is bool)) {
	for node := range s.Nodes() {
		note("worker with receipts", node.Receipts)
	}
	for straggler := range s.Stragglers() {
		note("straggler", len(straggler.Shards) > 0)
		note("straggler after a restore", len(straggler.Shards) == 0)
	}
	for op := range s.Operators() {
		note("warm move", op.Warm)
		note("superseded step", op.Superseded)
	}
	for group := range s.Groups() {
		for failure := range s.WarmUpFailures(group.ID) {
			note(failure.Reason, true)
			note("warm-up that keeps failing", failure.Attempts > 1)
			note("failed warm-up of a resize", failure.Shard == 0 && failure.Worker == 0)
		}
		oldest := true
		for loss := range s.WorkerLosses(group.ID) {
			note("dropped loss", oldest && loss.Seq > 1)
			oldest = false
			note("inherited loss", loss.Inherited)
			note("survived loss", loss.Survived)
			note("loss with a culprit", loss.Culprit != 0)
			note("loss with a cause", loss.Cause != "")
			note("loss with too many repeats", len(loss.Repeats) > 8000 && len(loss.Repeats) < int(loss.Shards))
			note("shard that has run between losses", len(loss.Repeats) > 0 && loss.Repeats[0].Previous.RanMS > 0)
		}
	}
}
