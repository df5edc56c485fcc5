package health

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/fsm"
)

func TestAPinOrALabelThatKeepsADispatcherAbsentIsNamed(t *testing.T) {
	f := newFixture(t, fsm.At(1))
	f.apply(&fsm.PinDispatcher{Dispatcher: 1, Node: "n1"})
	f.apply(&fsm.SetPlacement{Changefeed: "f", Rules: fsm.PlacementRules{Require: "zone=a"}})
	f.expect(OK, "") // the dispatchers keep running

	f.apply(&fsm.SetPlacement{Changefeed: "f"})
	f.apply(&fsm.RegisterNode{Node: "n2", LeaseMS: 2000, ClockClass: fsm.ClockBootRaw, Protocol: 1})
	f.apply(&fsm.Goodbye{Node: "n1", Incarnation: f.inc})
	h := f.expect(Retrying, "DISPATCHER_PINNED")
	require.Equal(t, "dispatcher 1 is pinned to node n1, which is gone; start that node, or run: weir dispatcher unpin 1", h.Detail)

	f.apply(&fsm.PinDispatcher{Dispatcher: 1})
	f.apply(&fsm.SetPlacement{Changefeed: "f", Rules: fsm.PlacementRules{Require: "zone=a"}})
	require.Contains(t, f.expect(Retrying, "LABELS_MISSING").Detail, "weir node set NODE --label zone=a")

	f.apply(&fsm.ConfigureNode{Node: "n2", SetLabels: "zone=a"})
	f.wait(10) // a shorter absence counts as a handover
	f.expect(Retrying, ReasonNotRunning)
}
