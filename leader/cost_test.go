package leader

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/dispatcher/changefeed/health"
	"github.com/weir-project/weir/dispatcher/session"
	"github.com/weir-project/weir/fence/clock"
	"github.com/weir-project/weir/fsm"
)

type countingViewer struct {
	Viewer
	views atomic.Int64
}

func (v *countingViewer) View() *fsm.View {
	v.views.Add(1)
	return v.Viewer.View()
}

func TestSteadyLeaderOnlyTicks(t *testing.T) {
	viewer := &countingViewer{}
	inBubble(t, func(h *harness) {
		h.feed("a", 50)
		h.join("n1")
		h.join("n2")
		h.pass(2*settleTime + time.Millisecond)
		index, views := h.log.View().Meta().Index, viewer.views.Load()
		h.pass(10 * time.Second)
		require.EqualValues(h.t, 10*time.Second/idleTick, h.log.View().Meta().Index-index, "log entries")
		require.LessOrEqual(h.t, viewer.views.Load()-views, int64(450), "rounds of all loops; polling for orders would add 400")
	}, func(c *Config) { viewer.Viewer, c.Viewer = c.Viewer, viewer })
}

func TestHeartbeatAllocatesNothing(t *testing.T) {
	log := newFakeLog(&clock.Manual{})
	inc := log.Do(&fsm.RegisterNode{Node: "n1", LeaseMS: 2000, ClockClass: fsm.ClockBootRaw, Protocol: 1}).Facts.Incarnation
	h := Config{Viewer: log, Appends: log.Appends(), Clock: log.clk, Logger: hclog.NewNullLogger()}
	r, err := newLeaderTerm(&h, &counters{}, newDeclarations(), 1)
	require.NoError(t, err)
	r.fresh()
	k := newNodeSession(nil, session.Hello{Node: "n1", Incarnation: inc})
	require.True(t, r.addSession(k))
	hb := &session.Heartbeat{GateOpen: true}
	require.Zero(t, testing.AllocsPerRun(100, func() {
		hb.Seq++
		r.heartbeat(k, hb)
	}))
	require.Equal(t, []uint64{uint64(inc)}, r.tracker.Capture().Incarnations())
}

// The monitor's result is read directly, because a client's request always evaluates.
func TestHealthMonitorReadsDispatchersOnlyAfterAChange(t *testing.T) {
	for reason, change := range map[string]func(h *harness, n *fakeNode){
		"SINK_STALLED": func(h *harness, n *fakeNode) {
			n.with(func() {
				n.progress = []session.Progress{{Dispatcher: 1, Epoch: h.dispatcher(1).Epoch, StallReason: "SINK_STALLED"}}
			})
		},
		health.ReasonLagging: func(h *harness, n *fakeNode) {
			n.with(func() { n.progress = []session.Progress{{Dispatcher: 1, Epoch: h.dispatcher(1).Epoch, LagMS: 61_000}} })
		},
		health.ReasonNodeUnreachable: func(h *harness, n *fakeNode) {
			h.log.hook(hooks{reject: func(p fsm.Proposal) error {
				if p.Command.Kind() == fsm.KindExpireNode {
					return errNotProposed
				}
				return nil
			}})
			n.with(func() { n.noHeartbeats = true })
		},
		health.ReasonPaused: func(h *harness, _ *fakeNode) { h.log.Do(&fsm.PauseChangefeed{Name: "a"}) },
		"SINK_ERROR": func(h *harness, n *fakeNode) { // the dispatcher runs again before the monitor's next round
			h.log.Do(&fsm.ReportPlacements{Node: n.name, Incarnation: n.inc, Reports: []fsm.PlacementReport{{
				Dispatcher: 1, Epoch: h.dispatcher(1).Epoch, What: fsm.ReportStopped, Reason: "SINK_ERROR",
			}}})
			h.place(1, n.name)
		},
	} {
		inBubble(t, func(h *harness) {
			h.feed("a", 4)
			n := h.join("n1")
			result := func() healthResult {
				r := &h.leader.current().health
				r.mu.Lock()
				defer r.mu.Unlock()
				return r.feeds[1]
			}
			h.pass(10*time.Second + time.Millisecond)
			steady := result()
			require.Equal(h.t, health.OK, steady.State)
			h.pass(5 * time.Second)
			require.Equal(h.t, steady.at, result().at, "evaluated without a change")
			change(h, n)
			h.pass(3 * time.Second)
			require.Equal(h.t, reason, result().Reason)
		})
	}
}
