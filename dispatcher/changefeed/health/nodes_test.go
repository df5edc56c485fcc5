package health

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/fsm"
)

func TestACrashLoopIsNamedUntilTheDispatcherSurvives(t *testing.T) {
	f := newFixture(t, fsm.At(1))
	crash := func() {
		f.wait(2)
		n, _ := f.state.Node("n1")
		f.apply(&fsm.ExpireNode{Node: "n1", Incarnation: f.inc, ExpectTick: n.LastTick})
		f.inc = f.apply(&fsm.RegisterNode{Node: "n1", LeaseMS: 2000, ClockClass: fsm.ClockBootRaw, Protocol: 1}).Facts.Incarnation
		f.start(1)
		f.start(2)
	}
	crash()
	crash()
	f.expect(OK, "")
	crash()
	h := f.expect(Retrying, fsm.FailedByCrashLoop)
	require.Contains(t, h.Detail, "dispatcher 1 (public.t): 3 nodes in a row were lost soon after starting it, most recently n1")
	f.wait(crashProbationMS / 1000)
	f.expect(OK, "")
}
