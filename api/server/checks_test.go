package server_test

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/api/client"
	"github.com/weir-project/weir/api/server"
	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/dispatcher/changefeed/health"
	"github.com/weir-project/weir/fsm"
)

func TestOnlyTheNamedAgentChecksItsAccess(t *testing.T) {
	withSlotFixture(t, func(t *testing.T, w *slotFixture) {
		w.agent("n1", nil)
		w.agent("n2", errors.New("the host is not allowed"))
		w.register("embedded")
		api, feed := w.Server("s1").API, fsm.Changefeed{Source: sourceA, Sink: "sqlite:/x"}
		node := func(name fsm.NodeName) fsm.Node {
			n, _ := w.Log.View().Node(name)
			return n
		}
		time.Sleep(time.Second)
		for name, want := range map[fsm.NodeName]bool{"embedded": false, "n1": true} {
			require.Equal(t, want, api.ChecksAccess(node(name).Incarnation))
		}

		result, err := api.CheckAccess(t.Context(), node("n1"), feed)
		require.NoError(t, err)
		require.Nil(t, result.GetFailure())
		result, err = api.CheckAccess(t.Context(), node("n2"), feed)
		require.NoError(t, err)
		require.Contains(t, result.GetFailure().GetDetail(), "the host is not allowed")

		w.Log.MustApply(t, &fsm.StartDrain{Node: "n1"})
		_, err = api.CheckAccess(t.Context(), node("n1"), feed)
		require.Error(t, err, "a drained node must not learn the URIs")
	})
}

// excludingState is a leader that keeps all work from one incarnation, and reports node n3 as broken.
type excludingState struct {
	server.Leader
	excluded atomic.Uint64
}

func (s *excludingState) Ineligible(_ *fsm.View, inc fsm.Incarnation, _ fsm.Changefeed) string {
	if uint64(inc) == s.excluded.Load() {
		return "the file is elsewhere"
	}
	return ""
}

func (*excludingState) Health(context.Context, *fsm.View, fsm.Changefeed) (health.Health, bool) {
	return health.Health{State: health.OK, Suspects: []health.SuspectNode{health.CannotConnect("n3", "wrong password", 1)}}, true
}

func withExcludingState(t *testing.T, run func(*testing.T, *slotFixture, *excludingState)) {
	state := &excludingState{}
	withSlotFixture(t, func(t *testing.T, w *slotFixture) {
		for _, name := range []string{"a", "b", "c"} {
			w.Log.MustApply(t, &fsm.CreateChangefeed{Name: name, Source: "in:", Sink: "sqlite:/" + name, SinkFenced: true})
		}
		time.Sleep(time.Second)
		run(t, w, state)
	}, func(c *server.Config) {
		if c.ID == "s1" {
			state.Leader, c.Leader = c.Leader, state
		}
	})
}

func TestAnOperatorCannotStartWorkOnAnIneligibleNode(t *testing.T) {
	withExcludingState(t, func(t *testing.T, w *slotFixture, state *excludingState) {
		node, operators := w.register("n1"), weirv1.NewOperatorsClient(w.api)
		add := func(id string, dispatcher uint64) (*weirv1.RequestHeader, *weirv1.OperatorSpec) {
			return &weirv1.RequestHeader{RequestId: id}, &weirv1.OperatorSpec{Kind: weirv1.OperatorKind_OPERATOR_KIND_ADD, Dispatcher: dispatcher, To: "n1"}
		}
		admit := func(h *weirv1.RequestHeader, spec *weirv1.OperatorSpec) error {
			_, err := operators.AdmitOperator(t.Context(), &weirv1.AdmitOperatorRequest{Header: h, Operator: spec})
			return err
		}
		require.NoError(t, admit(add("first", 1)))
		state.excluded.Store(uint64(node.Incarnation))
		require.NoError(t, admit(add("first", 1)), "a retry gets its original verdict")

		header, spec := add("second", 2)
		_, inBatch := operators.AdmitBatch(t.Context(), &weirv1.AdmitBatchRequest{Header: header, Operators: []*weirv1.OperatorSpec{spec}})
		_, inMany := operators.AdmitMany(t.Context(), &weirv1.AdmitManyRequest{Header: header, Operators: []*weirv1.OperatorSpec{spec}})
		for _, err := range []error{admit(header, spec), inBatch, inMany} {
			var rejection *client.Error
			require.ErrorAs(t, err, &rejection)
			require.Equal(t, "NODE_NOT_ELIGIBLE", rejection.Reason)
			require.Contains(t, rejection.Message, "node n1 may not run changefeed b: the file is elsewhere")
		}
		require.Equal(t, 1, w.Log.View().OperatorCount())
	})
}

func TestABrokenNodeIsOneConcern(t *testing.T) {
	withExcludingState(t, func(t *testing.T, w *slotFixture, _ *excludingState) {
		list, err := w.api.Concerns(t.Context(), &weirv1.ListConcernsRequest{})
		require.NoError(t, err)
		var details []string
		for _, c := range list.GetConcerns() {
			if c.GetReason() == health.ReasonNodeCannotConnect && c.GetNode() == "n3" {
				details = append(details, c.GetDetail())
			}
		}
		require.Len(t, details, 1)
		require.Contains(t, details[0], "and 2 more, although other nodes can. Wrong password.")
	})
}
