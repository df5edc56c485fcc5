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

// The digests in this file were produced by release 0.3.0. A mismatch means that existing logs replay differently: put
// the change behind a feature level instead of updating them.

func TestLevel4ReplaysRandomLogsAsReleased(t *testing.T) {
	sum, seen := sha256.New(), map[string]bool{}
	for seed := range uint64(12) {
		log, s := newGroupLog(seed), fsm.New()
		for range 2000 {
			e := log.next()
			for i, v := range replayEntry(t, sum, s, e) {
				kind := e.Proposals[i].Command.Kind()
				seen[v.Reason.String()] = true
				seen[kind.String()] = seen[kind.String()] || v.OK()
			}
			noteShardStates(s, seen)
		}
		require.EqualValues(t, fsm.Level4, s.Meta().Level)
		require.NoError(t, logcodec.WriteSnapshot(sum, s.View()))
	}
	// A digest protects only the rules that its logs reach.
	for kind := fsm.KindReplaceSink; kind <= fsm.KindSetLagThreshold; kind++ {
		assert.True(t, seen[kind.String()], "no %s was accepted", kind)
	}
	for _, what := range []string{
		"UNKNOWN_GROUP", "GROUP_EXISTS", "GROUP_PAUSED", "GROUP_REMOVING", "UNKNOWN_SHARD", "SHARD_PARKED", "SHARD_DISPATCHER",
		"NODE_NOT_ELIGIBLE", "running shard", "parked shard", "moving shard", "shard that keeps failing", "held shard",
		"removed shard that is stopping",
	} {
		assert.True(t, seen[what], "the logs have no %s", what)
	}
	require.Equal(t, "817aaeb33a3c7385ed81f473e6195149dfb6ff019403128af2ffb5cf187285d9", hex.EncodeToString(sum.Sum(nil)))
}

func noteShardStates(s *fsm.State, seen map[string]bool) {
	for group := range s.Groups() {
		for shard := range s.Tables(group.ID) {
			for row := range s.DispatchersOfTable(shard.ID) {
				_, held := s.HeldBy(row)
				op, _ := s.Operator(row.Slot)
				for state, is := range map[string]bool{
					"running shard":                  row.Phase == fsm.Running,
					"parked shard":                   shard.IsParked(),
					"moving shard":                   op.Kind == fsm.OpMove,
					"shard that keeps failing":       row.Failures >= 3,
					"held shard":                     held,
					"removed shard that is stopping": shard.Dropping && row.Phase == fsm.Stopping,
				} {
					seen[state] = seen[state] || is
				}
			}
		}
	}
}

func TestLevel4RunsScenariosAsReleased(t *testing.T) {
	for name, hash := range map[string]string{
		"groups":          "11455a8a08d56b2785664a374306a9be",
		"group_shards":    "7c36c71e6dd570585058563db7b024e5",
		"group_failures":  "3cf12889ce2bca75b9bcbac8380edc96",
		"labels":          "d3a3c5e45f7e830e52f339cc8ad49bf4",
		"pins":            "7537c28cd163c16faf579f68a9beeacc",
		"replace_sink":    "8273e1a816436818eb0d3d32ac41e09c",
		"revocation":      "5e1d19ba80a379c066c67b907bf5e2f6",
		"scope":           "5863a20db615032e57a1a7827a2d8209",
		"sync_point_skip": "4d11023301b24ae43b9d736d6ff4a3b4",
		"table_start":     "e27e2f4f2fbf28185f4c51a502bce5cf",
	} {
		t.Run(name, func(t *testing.T) {
			script, err := os.ReadFile("testdata/" + name + ".txt")
			require.NoError(t, err)
			requireOutput(t, runText(t, fmt.Sprintf("rules %d\n\n%s\nhash\n", fsm.Level4, script)), "hash "+hash)
		})
	}
}
