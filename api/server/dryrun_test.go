package server_test

import (
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/encoding/protojson"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/fsm"
)

func TestEveryConsoleActionHasADryRun(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, cl := seeded(t)
		incident(t, c)
		c.Log.MustApply(t, &fsm.CreateChangefeed{
			Name: "pg", Source: "postgres://db/app", Sink: "sqlite:/z", SinkFenced: true, Tables: []fsm.TableSpec{{Schema: "public", Name: "t"}},
		})
		c.Log.MustApply(t, &fsm.CreateChangefeed{Name: "paused", Source: "wal2json:x", Sink: "sqlite:y", SinkFenced: true})
		c.Log.MustApply(t, &fsm.PauseChangefeed{Name: "paused"})
		before := newest(c)
		for request, want := range map[string]string{
			`"admit_operator": {"operator": {"kind": "OPERATOR_KIND_MOVE", "dispatcher": 1, "from_any": true, "to": "n3"}}`: "ACCEPTED",
			`"admit_operator": {"operator": {"kind": "OPERATOR_KIND_SPLIT", "dispatcher": 1, "split_keys": ["YQ=="]}}`:      "ACCEPTED",
			`"admit_operator": {"operator": {"kind": "OPERATOR_KIND_MERGE", "sources": [1, 2]}}`:                            "ACCEPTED",

			`"start_drain": {"name": "n2"}`:           "ACCEPTED",
			`"fence_node": {"name": "n2"}`:            "ACCEPTED",
			`"pause_changefeed": {"name": "feed"}`:    "ACCEPTED",
			`"resume_changefeed": {"name": "paused"}`: "ACCEPTED",

			`"decide_barrier": {"changefeed": "feed", "at": {"ts": 5, "stage": "STAGE_DDL"}, "decision": 1}`: "NOT_UNDECIDED",
			`"copy_tables": {"changefeed": "pg", "tables": [{"schema": "public", "name": "t"}]}`:             "ACCEPTED",
			`"copy_tables": {"changefeed": "pg", "tables": [{"schema": "public", "name": "x"}]}`:             "UNKNOWN_TABLE",
		} {
			req := &weirv1.DryRunRequest{}
			require.NoError(t, protojson.Unmarshal([]byte("{"+request+"}"), req))
			resp, err := cl.DryRun(t.Context(), req)
			require.NoError(t, err, request)
			require.Equal(t, want, resp.GetVerdict().GetReason(), "%s: %s", request, resp.GetVerdict().GetMessage())
		}
		require.Equal(t, before, newest(c), "a dry run writes no entry")
	})
}
