// Command compare runs the scheduler's benchmark. It is in testdata because it only builds after `make bench ONLY=scheduler` has
// extracted the released scheduler.
package main

import (
	"fmt"
	"os"

	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/testing/schedbench"
	released "github.com/weir-project/weir/tmp/scheduler-0.2.0"
)

func main() {
	if err := schedbench.Main(os.Args[1:], os.Stdout, os.Stderr, schedbench.Policy{Name: "0.2.0", New: newReleased}); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

// newReleased returns the released policy. It knows no labels, so required ones are passed to it as if they were schemes.
func newReleased() func(*fsm.View, *schedbench.Loads) []fsm.Proposal {
	var cursor released.Cursor
	return func(view *fsm.View, loads *schedbench.Loads) []fsm.Proposal {
		plan := released.Make(released.Input{
			View: view, Limits: released.DefaultLimits(), From: cursor, Loads: releasedLoads{loads},
			Supports: func(inc fsm.Incarnation, f fsm.Changefeed) bool {
				if f.Placement.Require == "" {
					return true
				}
				n, _ := view.NodeOf(inc)
				return n.Labels.Includes(f.Placement.Require)
			},
		})
		cursor = plan.Next
		return plan.Proposals
	}
}

type releasedLoads struct{ *schedbench.Loads }

func (l releasedLoads) Busiest(inc fsm.Incarnation) []released.Busy {
	busiest := l.Loads.Busiest(inc)
	converted := make([]released.Busy, len(busiest))
	for i, b := range busiest {
		converted[i] = released.Busy(b)
	}
	return converted
}
