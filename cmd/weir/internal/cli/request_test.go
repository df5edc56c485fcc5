package cli

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/alecthomas/kong"
	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/cmd/weir/internal/cli/call"
	"github.com/weir-project/weir/fsm"
)

func createLine(t *testing.T, source string) string {
	return "changefeed create shop --sync-point-every 100 --sink sqlite:" + filepath.Join(t.TempDir(), "sink.db") + " --source " + source
}

func requireReused(t *testing.T, got result) {
	t.Helper()
	require.Equal(t, ExitRejected, got.code, got.stderr)
	require.Contains(t, got.stderr, "REQUEST_ID_REUSED")
}

func TestEveryMutationReturnsItsFirstResponse(t *testing.T) {
	synctest.Test(t, repeatEveryMutation)
}

func repeatEveryMutation(t *testing.T) {
	type attempt struct {
		line, id string
		first    result
	}
	r, log := newScriptedRigAt(t, fsm.MinLevel), logFile(t)
	var history []attempt
	do := func(code int, line string) {
		t.Helper()
		id := fmt.Sprintf(" --request-id r%d", len(history))
		first := r.run(line + id)
		require.Equal(t, code, first.code, "%s: %s", line, first.stderr)
		history = append(history, attempt{line, id, first})
	}
	repeatAll := func() {
		t.Helper()
		before := r.contents()
		for _, a := range history {
			got := r.run(a.line + a.id)
			got.stderr = strings.TrimPrefix(got.stderr, call.ReplayNote+"\n")
			require.Equal(t, a.first, got, a.line)
		}
		require.Equal(t, before, r.contents())
	}
	register := func(name fsm.NodeName) {
		r.apply(&fsm.RegisterNode{Node: name, LeaseMS: 2000, ClockClass: 1, Protocol: 1})
	}
	register("n1")
	register("n2")

	do(ExitRejected, "table add shop --unseen --table early")
	do(ExitRejected, "table add shop --table early --start 3/rows")
	do(ExitRejected, "operator split 1 --key 2")
	do(ExitRejected, "barrier decide shop 100 --as skip")
	do(ExitRejected, "barrier decide shop 100 --as skip --permission 1")
	do(ExitOK, createLine(t, "wal2json:"+log)+" --table accounts,split=3")
	do(ExitRejected, createLine(t, "wal2json:"+log)+" --table accounts,split=2")
	do(ExitOK, "table add shop --table names --start 7/rows")
	do(ExitOK, "operator add 1 --to n1")
	do(ExitOK, "operator admit-many")
	r.settle()
	do(ExitOK, "operator move 1 --to n2")
	r.settle()
	d, _ := r.view().Dispatcher(1)
	r.apply(&fsm.ReportBarrier{Node: "n2", Incarnation: d.Incarnation, Reports: []fsm.BarrierReport{{
		Key: fsm.BarrierKey{Changefeed: 1, Run: 1, At: fsm.At(100)}, What: fsm.BarrierReportWaiting,
		Pairs: []fsm.Pair{{Dispatcher: 1, Epoch: d.Epoch}}, Spec: fsm.BarrierSpec{Influence: fsm.InfluenceAll},
	}}})
	do(ExitOK, "barrier decide shop 100 --as skip")
	repeatAll()

	do(ExitOK, "operator split 1 --key 1")
	do(ExitOK, "operator merge 2 3")
	d, _ = r.view().Dispatcher(2)
	do(ExitOK, "operator cancel "+d.Slot.String())
	r.settle()
	do(ExitOK, "operator remove 3")
	do(ExitOK, "table drop shop --table names")
	do(ExitOK, "changefeed pause shop")
	r.settle()
	do(ExitOK, "changefeed update shop --source wal2json:relative.ndjson")
	do(ExitOK, "changefeed resume shop")
	do(ExitOK, "node drain n1")
	do(ExitOK, "node clear n1")
	do(ExitOK, "node fence n2")
	do(ExitOK, "policy set fail_after=7")
	do(ExitOK, "policy set fail_after=8 drain_at_once=3")
	do(ExitOK, "changefeed remove shop")
	r.settle()
	require.NoError(t, os.Remove(log))
	t.Chdir(t.TempDir())
	repeatAll()

	n2, _ := r.view().Node("n2")
	r.apply(&fsm.Goodbye{Node: n2.Name, Incarnation: n2.Incarnation})
	register("n2")
	r.must(createLine(t, "wal2json:"+logFile(t)) + " --table accounts")
	repeatAll()

	before := r.contents()
	for i, a := range history {
		next := history[(i+1)%len(history)]
		requireReused(t, r.run(a.line+next.id))
		requireReused(t, r.run(next.line+a.id))
	}
	require.Equal(t, before, r.contents())

	do(ExitOK, "cluster upgrade")
	do(ExitUsage, "table copy shop --table accounts")
	do(ExitRejected, "changefeed migrate missing")
	trigger := call.Number(uint64(r.view().Meta().LastDispatcher))
	do(ExitOK, "node set n1 --label zone=a")
	do(ExitOK, "changefeed update shop --require zone=a")
	do(ExitOK, "changefeed update shop --spread-by rack")
	do(ExitOK, "dispatcher pin "+trigger+" n1")
	do(ExitOK, "dispatcher unpin "+trigger)
	do(ExitRejected, "node remove n2")
	r.apply(&fsm.RegisterNode{Node: "g/w", Group: "g", LeaseMS: 2000, ClockClass: 1, Protocol: 1})
	for _, line := range []string{
		"group create g --named", "group add g a b", "operator add g/a --to g/w", "dispatcher pin g/a g/w", "dispatcher unpin g/a",
		"group move g b --to w", "group pin g b w", "group unpin g b", "group drain g w", "group drain --cancel g w",
		"group update g --spread-by zone", "group park g a", "group pause g", "group resume g", "group drop g a", "group remove g",
	} {
		do(ExitOK, line)
	}
	r.apply(&fsm.RegisterNode{Node: "h/w", Group: "h", LeaseMS: 2000, ClockClass: 1, Protocol: 1, Resizable: true})
	for _, line := range []string{"group create h --shards 1", "group move h 0 --to w", "group split h 0", "group merge h 1", "group resize h --shards 3"} {
		do(ExitOK, line)
		r.settle()
	}
	do(ExitRejected, "group barrier h b")
	do(ExitOK, "group create k --shards 1")
	do(ExitRejected, "group barrier k b --cancel")
	do(ExitOK, "group barrier k b --no-wait")
	repeatAll()

	parser, err := newParser(&call.Call{}, nil)
	require.NoError(t, err)
	for _, command := range parser.Model.Leaves(false) {
		if slices.ContainsFunc(command.Flags, func(f *kong.Flag) bool { return f.Name == "request-id" }) {
			covered := slices.ContainsFunc(history, func(a attempt) bool { return strings.HasPrefix(a.line, command.Path()) })
			require.True(t, covered, "add %q to this test", command.Path())
		}
	}
}

func TestAChosenIDTakesOneEntry(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newClusterRig(t)
		before := r.view().Meta().LastRequest
		for range 2 {
			r.must("policy set fail_after=7 --request-id r")
			require.Equal(t, before+1, r.view().Meta().LastRequest)
		}
	})
}

func TestGeneratedIDReplays(t *testing.T) {
	onEachRig(t, func(t *testing.T, r *rig) {
		log := logFile(t)
		line := createLine(t, "wal2json:"+log) + " --table accounts,split=2"
		var first, again call.Done
		before := r.view().Meta().LastRequest
		require.NoError(t, json.Unmarshal([]byte(r.must(line+" -o json").stdout), &first))
		require.Equal(t, before+1, r.view().Meta().LastRequest)
		require.NoError(t, os.Remove(log))

		line += " --request-id " + first.RequestID
		require.NoError(t, json.Unmarshal([]byte(r.must(line+" --stale --output=json").stdout), &again))
		first.Replayed = true
		require.Equal(t, first, again)
		r.must(line + " --dry-run")
		requireReused(t, r.run(line+" --unseen"))
	})
}

func TestDryRunAndUsageErrorLeaveIDUnused(t *testing.T) {
	onEachRig(t, func(t *testing.T, r *rig) {
		r.must("policy set fail_after=1 --request-id r --dry-run")
		require.Equal(t, ExitUsage, r.run(createLine(t, "wal2json:missing")+" --request-id r").code)
		r.must("policy set fail_after=2 --request-id r")
	})
}

func TestRepeatedWaitAfterClearedDrain(t *testing.T) {
	onEachRig(t, func(t *testing.T, r *rig) {
		r.apply(&fsm.RegisterNode{Node: "n1", LeaseMS: 2000, ClockClass: 1, Protocol: 1})
		first := r.must("node drain n1 --request-id r")
		r.must("node clear n1")
		require.Equal(t, first.stdout, r.must("node drain n1 --request-id r --wait").stdout)
	})
}

// overtake calls a function just before the next create is applied.
func (r *rig) overtake(before func()) {
	r.script.intercept.Store(new(func(c fsm.Command) error {
		if _, ok := c.(*fsm.CreateChangefeed); ok {
			r.script.intercept.Store(nil)
			before()
		}
		return nil
	}))
}

func TestConcurrentAttemptsWithDifferentContent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newScriptedRig(t)
		t.Chdir(filepath.Dir(logFile(t)))
		line := createLine(t, "wal2json:log.ndjson") + " --request-id r"
		r.overtake(func() {
			t.Chdir(filepath.Dir(logFile(t)))
			r.must(line)
		})
		require.Contains(t, r.must(line).stderr, call.ReplayNote)
	})
}

func TestAnotherClientsVerdictIsNotReplayed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newScriptedRig(t)
		r.overtake(func() {
			_, err := r.propose(t.Context(), fsm.Proposal{Request: "r", RequestTimeMS: r.view().RequestTimeMS(), Command: &fsm.Tick{}})
			require.NoError(t, err)
		})
		requireReused(t, r.run(createLine(t, "wal2json:"+logFile(t))+" --request-id r"))
	})
}
