package cluster

import (
	"context"

	"github.com/weir-project/weir/api/client"
	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/cmd/weir/internal/cli/call"
	"github.com/weir-project/weir/cmd/weir/internal/show"
)

type clusterPlan struct{}

// Run shows the scheduler's next round.
func (c *clusterPlan) Run(x *call.Call) error {
	if x.Flags.Stale {
		return call.Usage("only the leader knows the scheduler's plan").Next("omit --stale")
	}
	return x.WithClient(func(ctx context.Context, api *client.Client) error {
		r, err := weirv1.NewSchedulingClient(api).GetPlan(ctx, &weirv1.GetPlanRequest{})
		if err != nil {
			return err
		}
		plan := show.PlanRow(r)
		if x.AsJSON() {
			return x.JSON(plan)
		}
		status, err := api.Status(ctx, false, nil)
		if err != nil {
			return err
		}
		return printPlan(x, &plan, status.GetDispatchers() > 0)
	})
}

func printPlan(x *call.Call, plan *show.Plan, replicates bool) error {
	if err := x.Table(plan.Grid(replicates), "the scheduler has nothing to do now"); err != nil {
		return err
	}
	for _, line := range plan.Remarks() {
		if err := x.PrintLine("%s", line); err != nil {
			return err
		}
	}
	return nil
}

// printPlacement follows a dispatcher's facts with the scheduler's account of it.
func printPlacement(x *call.Call, p *show.PlacementExplanation) error {
	if err := x.PrintLine("\nscheduler: %s: %s", p.Code, p.Text); err != nil || len(p.Nodes) == 0 {
		return err
	}
	return x.Table(p.Grid(), "")
}
