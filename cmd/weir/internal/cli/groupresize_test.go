package cli

import (
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/fsm"
)

func TestResizeCommands(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newScriptedRig(t)
		r.must("group create g --shards 2")
		r.must("group create named --named")
		r.must("group add named x")
		require.Regexp(t, `(?s)RESIZE_UNSUPPORTED.*Config.Resizable`, r.run("group resize g --shards 4").stderr)
		r.apply(&fsm.RegisterNode{Node: "g/w", Group: "g", LeaseMS: 2000, ClockClass: 1, Protocol: 1, Resizable: true})
		for _, step := range []struct {
			line string
			code int
			want string
		}{
			{"group move g 0 --to w", ExitOK, `admitted`},
			{"group move g 1 --to w", ExitOK, `admitted`},
			{"group split g 1", ExitOK, `^split \S+ of shard 1 of group g is admitted`},
			{"group shards g", ExitOK, `(?s)COUNT\n0 .* 2\n1 .* 4\n3 .* 4\n`},
			{"group shards g -o json", ExitOK, `"count": 4,\s+"predecessors": "1/2"`},
			{"group merge g 0", ExitRejected, `(?is)NOT_ADJACENT.*other half, 1/2`},
			{"group merge g 3", ExitOK, `^merge \S+ of shard 3 of group g is admitted`},
			{"group split named x", ExitRejected, `named shards`},
			{"group resize named --shards 2", ExitUsage, `named shards`},
			{"group resize g", ExitUsage, `--shards`},
			{"group resize g --min 2", ExitUsage, `--split-load`},
			{"group resize g --min 2 --max 8 --split-load 100 --merge-load 5", ExitOK, `by load, from 2 to 8`},
			{"group get g", ExitOK, `resize +from 2 to 8 shards; splits at a load of 100`},
			{"group resize g --shards 1001", ExitRejected, `(?s)RESIZE_TOO_LARGE.*weir group pause g`},
			{"group resize g --shards 8 --wait --for 3s", ExitFailed, `(?s)2 shards left to replace.*resize continues`},
			{"group get g", ExitOK, `resize +to 8 shards; 2 left`},
			{"group split g 0", ExitRejected, `GROUP_RESIZING`},
			{"group pause g", ExitOK, `paused`},
			{"group resize g --shards 1001 --wait", ExitOK, `^group g has 1001 shards`},
		} {
			got := r.run(step.line)
			require.Equal(t, step.code, got.code, "%s: %s", step.line, got.stderr)
			require.Regexp(t, step.want, got.stdout+got.stderr, step.line)
			r.settle()
		}
	})
}
