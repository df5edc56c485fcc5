package schedbench

import (
	"strings"

	"github.com/weir-project/weir/dispatcher/scheduler"
	"github.com/weir-project/weir/fsm"
)

// Policy is a scheduler under test.
type Policy struct {
	Name string
	// New returns a function that plans one round. It keeps the scheduler's cursor between rounds.
	New func() func(view *fsm.View, loads *Loads) []fsm.Proposal
}

// Current returns the policy of package scheduler with its default limits. No node performs checks, so that a broken node is
// found only by its failures, which is the harder case.
func Current() Policy {
	return Policy{Name: "current", New: func() func(*fsm.View, *Loads) []fsm.Proposal {
		var cursor scheduler.Cursor
		return func(view *fsm.View, loads *Loads) []fsm.Proposal {
			plan := scheduler.Make(scheduler.Input{
				View: view, Limits: scheduler.DefaultLimits(), From: cursor, Loads: loads, Packed: fromPostgres,
				Supports: func(fsm.Incarnation, fsm.Changefeed) bool { return true },
			})
			cursor = plan.Next
			return plan.Proposals
		}
	}}
}

func fromPostgres(f fsm.Changefeed) bool { return strings.HasPrefix(f.Source, "postgres:") }
