package cli

import (
	"io"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/cmd/weir/internal/cli/call"
	"github.com/weir-project/weir/fsm"
)

// hesitant is a person who answers after the command's timeout.
type hesitant struct{ io.Reader }

func (h hesitant) Read(p []byte) (int, error) {
	time.Sleep(15 * time.Second)
	return h.Reader.Read(p)
}

func (r *rig) typed(line, answer string) result {
	var stdout, stderr strings.Builder
	env := call.Env{Stdin: hesitant{strings.NewReader(answer)}, Stdout: &stdout, Stderr: &stderr, Interactive: true, Connect: r.connect}
	code := Run(r.t.Context(), env, strings.Fields(line))
	return result{code: code, stdout: stdout.String(), stderr: stderr.String()}
}

func TestAPersonIsAskedBeforeLiveWorkStops(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newScriptedRig(t).withGroup()
		r.must("group move g acme --to w1")
		r.settle()
		before := r.appliedIndex()
		for line, want := range map[string]string{
			"group remove g --request-id r": "group g, which runs 1 shard on 2 live workers",
			"group pause g":                 "until it is resumed",
			"group park g acme":             "parks 1 running shard",
			"group drop g acme":             "1 running shard",
			"node fence g/w1":               "all work on g/w1",
			"tls revoke g":                  "2 live nodes",
			"changefeed pause shop":         "running changefeed shop",
			"changefeed remove shop":        "running changefeed shop",
		} {
			require.Regexp(t, `(?s)This stops .*`+want+`.*NOT_CONFIRMED`, r.typed(line, "\n").stderr)
		}
		require.Equal(t, before, r.appliedIndex())
		for _, line := range []string{"group remove g --dry-run", "group drop g eu/x,y", "node fence g/w2", "changefeed pause shop --yes"} {
			require.Equal(t, ExitOK, r.typed(line, "").code, line)
		}
		require.Contains(t, r.typed("group remove g --request-id r", "y\n").stdout, "is being removed")
	})
}

func TestCommandsAboutAFailsafeWorkerSayThatItMayContinue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newScriptedRig(t).withGroup()
		r.apply(&fsm.RegisterNode{Node: "g/safe", Group: "g", LeaseMS: 2000, ClockClass: 1, Protocol: 1, FailsafeMS: 60_000})
		r.must("group move g acme --to safe")
		r.settle()
		require.Contains(t, r.must("node fence g/safe").stderr, "WORKER_MAY_CONTINUE")
		n, _ := r.view().Node("g/safe")
		r.apply(&fsm.ExpireNode{Node: n.Name, Incarnation: n.Incarnation, ExpectTick: n.LastTick})
		require.Contains(t, r.must("node remove g/safe").stderr, "WORKER_MAY_CONTINUE")
		require.Empty(t, r.must("node fence g/w1").stderr)
	})
}
