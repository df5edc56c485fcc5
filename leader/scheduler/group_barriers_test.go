package scheduler_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/leader/scheduler"
)

func TestADrainWaitsForACollectingBarrier(t *testing.T) {
	shutsDown := scheduler.Input{Leaving: func(n fsm.Node) bool { return n.Name == "g/a" }}
	for name, proceed := range map[string]func(*world) scheduler.Plan{
		"until it ends": func(w *world) scheduler.Plan {
			w.must(&fsm.CancelBarrier{Group: "g", Name: "b"})
			return w.place(scheduler.Input{})
		},
		"for at most a minute": func(w *world) scheduler.Plan {
			w.wait(60_000)
			return w.place(scheduler.Input{})
		},
		"unless the worker is shutting down": func(w *world) scheduler.Plan { return w.place(shutsDown) },
	} {
		t.Run(name, func(t *testing.T) {
			w := newGroupWorld(t, 1)
			for _, worker := range []fsm.NodeName{"g/a", "g/b"} {
				w.must(&fsm.RegisterNode{Node: worker, Group: "g", LeaseMS: 2000, ClockClass: fsm.ClockBootRaw, Protocol: 1, Barriers: fsm.BarriersArrive})
				w.scheduleFor(200)
			}
			w.must(&fsm.RequestBarrier{Group: "g", Name: "b"})
			w.must(&fsm.StartDrain{Node: "g/a"})
			require.Empty(t, w.place(scheduler.Input{}).Proposals)
			require.Len(t, proceed(w).Proposals, 1)
		})
	}
}
