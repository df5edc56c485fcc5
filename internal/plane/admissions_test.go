package plane

import (
	"slices"
	"strings"
	"testing"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/fsm"
)

func TestAdmissionsAreLoggedWithTheirRequester(t *testing.T) {
	var out strings.Builder
	state, logger := fsm.New(), admissionLogger{hclog.New(&hclog.LoggerOptions{Output: &out})}
	logged := func(by string, c fsm.Command) string {
		out.Reset()
		p := []fsm.Proposal{{Term: 1, By: by, Command: c}}
		logger.record(p, state.Apply(fsm.Entry{Index: state.Meta().Index + 1, Term: 1, Proposals: p}))
		return out.String()
	}
	add := func(id fsm.DispatcherID) fsm.AdmitOperator {
		return fsm.AdmitOperator{Op: fsm.OpAdd, Dispatcher: id, To: "n1"}
	}
	logged("s1", &fsm.BeginTerm{Server: "s1"})
	logged("s1", &fsm.BeginGeneration{Generation: 7, Cluster: "test", Why: fsm.GenerationBootstrap})
	require.Empty(t, logged("leader", &fsm.Tick{}))
	logged("n1", &fsm.RegisterNode{Node: "n1", LeaseMS: 2000, ClockClass: fsm.ClockBootRaw, Protocol: 1})
	require.Contains(t, logged("cli\n\x1b[2J", &fsm.CreateChangefeed{
		Name: "f", Source: "a:", Sink: "b:", SinkFenced: true, Tables: []fsm.TableSpec{{Schema: "public", Name: "t"}},
	}), `changefeed="f" by="cli\n\x1b[2J"`)

	require.Regexp(t, `operator admitted: kind=add operator=7\.\d+ dispatcher=1 to="n1" by="scheduler"`, logged("scheduler", new(add(1))))
	require.Empty(t, logged("cli", new(add(1))), "rejected")
	items := []fsm.AdmitOperator{add(2), add(1)}
	require.Empty(t, logged("cli", &fsm.AdmitMany{Items: items, AllOrNothing: true}), "rejected as a whole")
	batch := logged("cli", &fsm.AdmitMany{Items: items})
	require.Contains(t, batch, `dispatcher=2 to="n1" by="cli"`)
	require.NotContains(t, batch, "dispatcher=1")

	remove := fsm.AdmitOperator{Op: fsm.OpRemove, Dispatcher: 1}
	large := logged("cli", &fsm.AdmitMany{Items: append(slices.Repeat(items, maxLoggedItems), remove)})
	require.Regexp(t, `^[^\n]*operators admitted: admitted=1 rejected=128 first=7\.\d+ last=7\.\d+ by="cli"[^\n]*\n$`, large)
}
