package cli

import (
	"context"

	"github.com/weir-project/weir/api/client"
	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/cmd/weir/internal/show"
)

type clusterPlan struct{}

// Run shows the scheduler's next round.
func (c *clusterPlan) Run(x *call) error {
	if x.flags.Stale {
		return usage("only the leader knows the scheduler's plan").Next("omit --stale")
	}
	return x.withClient(func(ctx context.Context, api *client.Client) error {
		r, err := weirv1.NewSchedulingClient(api).GetPlan(ctx, &weirv1.GetPlanRequest{})
		if err != nil {
			return err
		}
		plan := show.PlanRow(r)
		if x.asJSON() {
			return x.json(plan)
		}
		return x.printPlan(&plan)
	})
}

func (x *call) printPlan(plan *show.Plan) error {
	if err := x.table(plan.Grid(), "the scheduler has nothing to do now"); err != nil {
		return err
	}
	for _, line := range plan.Remarks() {
		if err := x.printLine("%s", line); err != nil {
			return err
		}
	}
	return nil
}

// printPlacement follows a dispatcher's facts with the scheduler's account of it.
func (x *call) printPlacement(p *show.PlacementExplanation) error {
	if err := x.printLine(""); err != nil {
		return err
	}
	if err := x.printLine("scheduler: %s: %s", p.Code, p.Text); err != nil || len(p.Nodes) == 0 {
		return err
	}
	return x.table(p.Grid(), "")
}
