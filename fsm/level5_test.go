package fsm_test

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"os"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/fsm/logcodec"
)

// The digests in this file were produced by release 0.4.0. A mismatch means that existing logs replay differently: put
// the change behind a feature level instead of updating them.

func TestLevel5ReplaysRandomLogsAsReleased(t *testing.T) {
	requireReplays(t, fsm.Level5, []replayCase{
		{"mixed", mixedLog, 6, []string{"FEATURE_LEVEL", "resize-group", "reshard", "report-barrier", "report-exit"}, "98e1b3d74a0bfa8586dfbba7d17782ed086cdb854d82964f1a3e192078452099"},
		{"resizes", resizeLog, 12, []string{
			"RESIZE_UNSUPPORTED", "RESIZE_TOO_LARGE", "GROUP_RESIZED", "GROUP_RESIZING", "LIMIT_REACHED",
			"warming move", "warming split", "warming merge", "shard with predecessors", "automatic resizing", "parked shard",
		}, "cebbd1eb139ab646c1eb6b22c41e3618145cd691fd78afd00bd0000962aa6908"},
		{"crashes", crashLog, 40, []string{
			"report-exit", "expire-node", "shard isolated after prompt crashes", "shard isolated after late crashes",
			"shard singled out many times", "workers crash without shards", "workers crash at one age", "shard that keeps failing",
		}, "87fc02c2332ca042edd86b1761f62045f6128ab454f32f618fd6b0cc84270893"},
		{"crashes at thresholds", crashThresholdLog, 6, []string{"shard singled out many times", "workers crash at one age"}, "2f5f15495c95013b749c7fa2e4d14bc53f4fc851dbd05f730f2c09dc0b331600"},
		{"tables", tableIdentityLog, 60, []string{
			"reconcile-tables", "record-stamps", "START_TOO_OLD", "BARRIER_WRITING", "displaced table", "table with a stamp",
			"standing 1", "standing 2", "standing 3", "standing 4", "standing 5",
		}, "df5c5af3db9c5023d70a110780ebfd73693e3a5cba0516c805908c7fa6c9f618"},
		{"replaced tables", tableReplacementLog, 30, []string{"standing 3", "standing 4", "standing 5"}, "448f5d889ceef0ea4390423996fe0da9923f8b11f9522049d6eea4ea3314a621"},
	})
}

type replayCase struct {
	name  string
	log   func(seed uint64, level uint32) []fsm.Entry
	seeds uint64
	// A digest protects only the rules that its logs reach, so they must have these verdicts, accepted commands and states.
	reaches []string
	digest  string
}

func requireReplays(t *testing.T, level uint32, cases []replayCase) {
	for _, c := range cases {
		t.Run(c.name, func(t *testing.T) {
			sum, seen := sha256.New(), map[string]bool{}
			note := func(state string, is bool) {
				if is {
					seen[state] = true
				}
			}
			for seed := range c.seeds {
				s := fsm.New()
				for _, e := range c.log(seed, level) {
					for i, v := range replayEntry(t, sum, s, e) {
						kind := e.Proposals[i].Command.Kind()
						seen[v.Reason.String()] = true
						seen[kind.String()] = seen[kind.String()] || v.OK()
					}
					noteShardStates(s, seen)
					noteLevel5States(s, note)
					noteLevel6States(s, note)
					noteLevel7States(s, note)
					noteLevel8States(s, note)
				}
				require.Equal(t, level, s.Meta().Level)
				require.NoError(t, logcodec.WriteSnapshot(sum, s.View()))
			}
			for _, what := range c.reaches {
				assert.True(t, seen[what], "the logs have no %s", what)
			}
			require.Equal(t, c.digest, hex.EncodeToString(sum.Sum(nil)))
		})
	}
}

func noteLevel5States(s *fsm.State, note func(state string, is bool)) {
	for op := range s.Operators() {
		note("warming move", op.Warming && op.Kind == fsm.OpMove)
		note("warming split", op.Warming && op.Kind == fsm.OpSplit)
		note("warming merge", op.Warming && op.Kind == fsm.OpMerge)
	}
	for feed := range s.ChangefeedsAndGroups() {
		note("automatic resizing", feed.Resizing.Auto != fsm.AutoResize{})
		note("workers crash without shards", feed.WorkerCrashes.DoomedMS(s.Meta().TimeMS) > 0)
		note("workers crash at one age", feed.WorkerCrashes.UsualEndMS(s.Meta().TimeMS) > 0)
		for _, outsider := range feed.Catalog.Outsiders.All() {
			note(fmt.Sprintf("standing %d", outsider.Standing), true)
		}
		for table := range s.Tables(feed.ID) {
			note("shard with predecessors", table.Descent.Predecessors != "")
			note("shard isolated after prompt crashes", table.Crashes.Isolated() && table.Crashes.Prompt())
			note("shard isolated after late crashes", table.Crashes.Isolated() && !table.Crashes.Prompt())
			note("shard singled out many times", table.Crashes.SingledOut > 5)
			note("displaced table", table.Identity.Displaced)
			note("table with a stamp", table.Identity.Stamp != fsm.Stamp{})
		}
	}
}

func TestLevel5RunsScenariosAsReleased(t *testing.T) {
	for name, hash := range map[string]string{
		"resize":  "d0fbb34f121731f2bfc7de25ce625ef3",
		"warm_up": "28e6a5176a050e74af0d83f9cc3749c7",
	} {
		t.Run(name, func(t *testing.T) {
			script, err := os.ReadFile("testdata/" + name + ".txt")
			require.NoError(t, err)
			requireOutput(t, runText(t, fmt.Sprintf("rules %d\n\n%s\nhash\n", fsm.Level5, script)), "hash "+hash)
		})
	}
}
