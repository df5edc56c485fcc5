package cli

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/api/server"
	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/cmd/weir/internal/cli/call"
	"github.com/weir-project/weir/cmd/weir/internal/cli/group"
	"github.com/weir-project/weir/fsm"
)

// withGroup adds to withShop the group g with the absent shards acme and eu/x,y, and its workers g/w1 and g/w2.
func (r *rig) withGroup() *rig {
	r.t.Helper()
	r.withShop()
	r.must("group create g --named")
	r.must("group add g acme eu/x,y")
	for _, name := range []fsm.NodeName{"g/w1", "g/w2"} {
		r.apply(&fsm.RegisterNode{Node: name, Group: "g", Address: "host:1", LeaseMS: 2000, ClockClass: 1, Protocol: 1})
	}
	return r
}

func TestGroupCommands(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newScriptedRig(t).withGroup()
		for _, step := range [][2]string{
			{"group list", `g +named +stalled +2 +0 +2 +SHARD_UNOWNED`},
			{"operator add g/acme --to g/w1", `admitted`},
			{"operator add g/eu/x,y --to g/w1", `admitted`},
			{"operator move g/acme --to g/w2", `admitted`},
			{"group get g", `(?s)health +ok.*2 named: 2 running.*g/w1 +live.* 1 +host:1`},
			{"group owner g --key acme -o json", `"node": "g/w2",\s+"address": "host:1",\s+"token": "\d+"`},
			{"group shards g", `acme +running +g/w2 +\d+ +.*\neu/x,y +running +g/w1`},
			{"dispatcher pin g/acme g/w2", `pinned`},
			{"dispatcher get g/acme", `(?s)shard +g/acme.*pinned to +g/w2`},
			{"dispatcher history g/acme", `(?s)WHY IT ENDED\n.*g/w1.*g/w2`},
			{"dispatcher explain g/acme", `shard acme of group g`},
			{"operator list --finished --dispatcher g/acme", `move +g +acme`},
			{"node list --groups", `(?s)g/w1.*n1`},
			{"log replay", `(?s)dispatchers +3:.*groups +1`},
			{"group update g --require zone=a", `updated`},
			{"group update g --spread-by rack", `updated`},
			{"group pause g", `paused`},
			{"group get g", `(?s)requires +zone=a.*spread by +rack.*GROUP_PAUSED`},
			{"group resume g", `running`},
			{"group add g acme new new", `^1 shard added to group g; 1 already existed`},
			{"group drop g acme", `^1 shard dropped`},
			{"group remove g --dry-run", `would be accepted`},
			{"group remove g", `being removed`},
			{"group list", `no groups`},
			{"group create n --shards 256", `256 shards`},
			{"group owner n --key abc", `shard +234\n`}, // the eighth byte of the SHA-256 of "abc" is 0xea
		} {
			require.Regexp(t, step[1], r.must(step[0]).stdout, step[0])
			r.settle()
		}
	})
}

// The owner of a group knows shards, workers and tokens, and none of the words of replication.
func TestGroupsSpeakTheirOwnWords(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newScriptedRig(t).withGroup()
		r.must("operator add g/acme --to g/w1")
		r.settle()
		for _, step := range []struct {
			line, want string
			code       int
			unsettled  bool
		}{
			{"group explain g acme", `(?s)state +working.*worker +g/w1\ntoken +\d{10}`, ExitOK, false},
			{"group move g acme --to w1", `shard acme of group g runs on worker g/w1 already`, ExitRejected, false},
			{"group move g acme --to w2 --from w2", `(?s)NOT_OWNER.*worker g/w1 with token \d{10}.*group=g shard=acme worker=g/w1`, ExitRejected, false},
			{"group move g acme --to w2 --expect-token 1", `does not have the expected token`, ExitRejected, false},
			{"group move g acme --to nobody", `(?s)no worker is named g/nobody.*weir group get g`, ExitRejected, false},
			{"group move g acme --to w2", `of shard acme of group g is admitted`, ExitOK, true},
			{"group move g acme --to g/w2", `OPERATOR_EXISTS: move \S+ to worker g/w2 already holds shard acme of group g`, ExitRejected, false},
			{"group history g acme", `(?s)FROM +UNTIL +WORKER +TOKEN +ENDED BECAUSE\n.*g/w1 +\d+ +it was moved.*now +g/w2`, ExitOK, false},
			{"group history g acme -o json", `(?s)"worker": "g/w1".*"worker": "g/w2"`, ExitOK, false},
			{"group pin g acme w2", `shard acme of group g is pinned to worker g/w2`, ExitOK, false},
			{"group move g acme --to w1", `weir group unpin g acme`, ExitRejected, false},
			{"group unpin g acme", `is not pinned`, ExitOK, false},
			{"group drain g w1", `worker g/w1 is draining`, ExitOK, false},
			{"group move g acme --to w1", `weir group drain --cancel g w1`, ExitRejected, false},
			{"group drain --cancel g w1", `worker g/w1 is schedulable again`, ExitOK, false},
			{"group explain g missing", `(?s)UNKNOWN_SHARD.*weir group shards g`, ExitRejected, false},
			{"group explain h acme", `UNKNOWN_GROUP`, ExitRejected, false},
			{"group update g --require zone=a", `no worker has the labels zone=a`, ExitOK, false},
			{"group move g acme --to w1", `group g requires the labels zone=a, which worker g/w1`, ExitRejected, false},
		} {
			got := r.run(step.line)
			require.Equal(t, step.code, got.code, "%s: %s", step.line, got.stderr)
			require.Regexp(t, step.want, got.stdout+got.stderr, step.line)
			require.NotRegexp(t, `(?i)\b(dispatcher|span|incarnation|changefeed|epoch|node)s?\b`, got.stdout+got.stderr, step.line)
			if !step.unsettled {
				r.settle()
			}
		}
	})
}

func TestRemovingAGroupWarnsOfItsLiveWorkers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newScriptedRig(t).withGroup()
		r.must("group create empty --named")
		require.Empty(t, r.must("group remove empty").stderr)
		require.Regexp(t, `(?s)GROUP_HAS_WORKERS.*2 live workers`, r.must("group remove g").stderr)
	})
}

func TestTheLimitOfShardsPerWorker(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newScriptedRig(t).withGroup()
		r.must("group create h --shards 4 --max-shards-per-worker 2 --spread-by zone")
		require.Regexp(t, `most per worker +2\n`, r.must("group get h").stdout)
		r.must("group update h --max-shards-per-worker 0")
		shown := r.must("group get h").stdout
		require.NotContains(t, shown, "most per worker")
		require.Regexp(t, `spread by +zone\n`, shown)
	})
}

func TestGroupCommandsExplainMistakes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newScriptedRig(t).withGroup()
		r.fails("group create h", ExitUsage, "--shards")
		r.fails("group create H --named", ExitUsage, "lowercase")
		r.fails("group create shop --named", ExitRejected, "CHANGEFEED_EXISTS")
		r.fails("group pause shop", ExitRejected, "UNKNOWN_GROUP")
		r.fails("changefeed pause g", ExitRejected, "UNKNOWN_CHANGEFEED")
		r.fails("group add g -", ExitUsage, "--file -")
		r.fails("group owner g", ExitUsage, "--key")
		r.fails("dispatcher get g/missing", ExitRejected, "UNKNOWN_SHARD")
		r.fails("dispatcher get acme", ExitUsage, "GROUP/SHARD")
		r.fails("operator add g/acme --to n1", ExitRejected, "has not joined group g")
		r.fails("operator add 1 --to g/w1", ExitRejected, "NODE_NOT_ELIGIBLE")
	})
}

func TestAnInterruptedListOfShardsIsCompletedByItsRequestID(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newScriptedRig(t).withGroup()
		var text strings.Builder
		for i := range 2500 {
			fmt.Fprintf(&text, "%0128d\n", i)
		}
		file := filepath.Join(t.TempDir(), "names")
		require.NoError(t, os.WriteFile(file, []byte(text.String()), 0o600))
		require.Contains(t, r.must("group add g --file "+file).stdout, "2500 shards added")

		r.script.intercept.Store(new(func(command fsm.Command) error {
			if c, ok := command.(*fsm.ChangeShards); ok && len(c.Remove) < group.ShardsPerRequest {
				return &server.Error{Kind: server.PermissionDenied}
			}
			return nil
		}))
		drop := "group drop g --request-id r1 --file " + file
		r.fails(drop, ExitRejected, "the first 2000 shards are done")
		r.script.intercept.Store(nil)
		require.Contains(t, r.must(drop).stdout, "2500 shards dropped")
		require.Contains(t, r.must("group get g").stdout, " 2 named")
	})
}

func TestGroupsAndShardsAreCompleted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newClusterRig(t).withGroup()
		r.must("group add g a;b")
		for line, want := range map[string]string{
			"group get ": "g\n", "group drop g x a": "acme\n", "operator move g/a": "g/acme\n", "node drain g": "g/w1\ng/w2\n",
		} {
			var out strings.Builder
			env := call.Env{Stdout: &out, Connect: r.connect}
			require.Zero(t, Run(t.Context(), env, strings.Split(completeWord+" "+line, " ")))
			require.Equal(t, want, out.String(), line)
		}
	})
}

func TestCustomSchemesNeedALiveNode(t *testing.T) {
	f := shop()
	create := strings.Fields("changefeed create c --source cron:a --sink cron:b --table t --sink-max-write 300ms")
	require.Equal(t, ExitUsage, run(t, f, create...).code)

	f.nodes[0].SourceSchemes, f.nodes[0].SinkSchemes = []string{"cron"}, []string{"cron"}
	r := run(t, f, create...)
	require.Equal(t, ExitOK, r.code, r.stderr)
	req, _ := f.request.(*weirv1.CreateChangefeedRequest)
	require.EqualValues(t, 300, req.GetSinkMaxWriteMs())
	require.False(t, req.GetSinkFenced())
	require.Zero(t, req.GetValidation())

	f.feeds[0].Source = "cron:a"
	r = run(t, f, "table", "add", "shop", "--table", "u")
	require.Equal(t, ExitOK, r.code, r.stderr)
	require.Contains(t, run(t, f, "table", "add", "shop", "--table", "u,split=2").stderr, "need a built-in source")
}

func TestCommandsThatStopWorkWarnOfAWorkerInFailsafeMode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newScriptedRig(t).withGroup()
		r.apply(&fsm.RegisterNode{Node: "g/w3", Group: "g", LeaseMS: 2000, ClockClass: 1, Protocol: 1, FailsafeMS: 3_600_000})
		r.must("operator add g/acme --to g/w3")
		require.Empty(t, r.must("group drain g w1").stderr)
		node, _ := r.view().Node("g/w3")
		r.apply(&fsm.ExpireNode{Node: node.Name, Incarnation: node.Incarnation, ExpectTick: node.LastTick})
		for _, command := range []string{"group drain g w3", "group pause g", "group drop g acme", "group remove g"} {
			require.Regexp(t, `(?s)WORKER_MAY_CONTINUE.*g/w3.*until.*UTC`, r.must(command).stderr, command)
		}
	})
}

func TestTheAdviceAfterACrashFitsTheGroup(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newScriptedRig(t)
		r.must("group create g --shards 1")
		r.must("group create a --shards 1")
		r.must("group pause a")
		r.apply(&fsm.RegisterNode{Node: "g/w", Group: "g", LeaseMS: 2000, ClockClass: 1, Protocol: 1, BootID: "b"})
		r.must("operator add g/0 --to g/w")
		r.settle()
		r.apply(&fsm.ReportExit{Node: "g/w", BootID: "b", Exit: fsm.Exit{Incarnation: r.view().Meta().LastIncarnation}, Cause: "panic: row 7"})
		require.Contains(t, r.must("group history g 0").stdout, "exited: panic: row 7")
		require.NotContains(t, r.must("group explain g 0").stdout, "labels")
		require.NotContains(t, r.must("group get g").stdout, "weir group get g")
		require.Regexp(t, `(?s)\ng +[^\n]*stalled.*\na +[^\n]*paused`, r.run("status").stdout)
		require.Contains(t, r.must("group resume g").stdout, "isolated shards are retried")
	})
}
