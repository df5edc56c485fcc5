package cluster

import (
	"context"

	"github.com/weir-project/weir/api/client"
	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/cmd/weir/internal/cli/call"
	"github.com/weir-project/weir/cmd/weir/internal/show"
)

// PrintExplanation prints an explanation as text or JSON.
func PrintExplanation(x *call.Call, e *show.Explanation) error {
	if x.AsJSON() {
		return x.JSON(e)
	}
	if err := x.Table(e.Grid(), "no information about "+e.Subject); err != nil || e.Placement == nil {
		return err
	}
	return printPlacement(x, e.Placement)
}

type dispatcherExplain struct {
	Dispatcher call.DispatcherRef `arg:"" help:"Id of the dispatcher, which may have been removed, or GROUP/SHARD."`
}

// Run explains a dispatcher.
func (c *dispatcherExplain) Run(x *call.Call) error {
	id, err := c.Dispatcher.Resolve(x)
	if err != nil {
		return err
	}
	return x.WithClient(func(ctx context.Context, api *client.Client) error {
		r, err := weirv1.NewExplainClient(api).ExplainDispatcher(ctx, &weirv1.ExplainDispatcherRequest{Read: x.Read(), Dispatcher: id})
		if err != nil {
			return err
		}
		row := show.ExplanationRow(r.GetExplanation())
		row.Placement = show.PlacementExplanationRow(r.GetPlacement())
		return PrintExplanation(x, &row)
	})
}

type operatorExplain struct {
	Operator string `arg:"" help:"Id of the operator."`
}

// Run explains an operator.
func (c *operatorExplain) Run(x *call.Call) error {
	id, err := call.Token("operator", c.Operator)
	if err != nil {
		return err
	}
	return x.WithClient(func(ctx context.Context, api *client.Client) error {
		e, err := api.ExplainOperator(ctx, id, x.Read())
		if err != nil {
			return err
		}
		return PrintExplanation(x, new(show.ExplanationRow(e)))
	})
}

// RequestGroup has the subcommands of weir request.
type RequestGroup struct {
	call.Connection

	Explain requestExplain `cmd:"" help:"Show the cached verdict of a request."`
}

type requestExplain struct {
	Request string `arg:"" help:"The request id, as --request-id takes it or -o json prints it."`
}

// Run shows a request's cached verdict.
func (c *requestExplain) Run(x *call.Call) error {
	return x.WithClient(func(ctx context.Context, api *client.Client) error {
		r, err := api.ExplainRequest(ctx, call.WithoutTime(c.Request), x.Read())
		if err != nil {
			return err
		}
		v := show.VerdictRow(r.GetVerdict(), call.FactValue)
		if x.AsJSON() {
			return x.JSON(map[string]any{
				"request_id": call.WithoutTime(c.Request), "request_time_ms": r.GetRequestTimeMs(), "answered_ms": r.GetAnsweredMs(), "verdict": v,
			})
		}
		if err := x.PrintFacts([][2]string{
			{"request", call.WithoutTime(c.Request)},
			{"applied at", show.Entry(v.Index) + ", log time " + show.Ago(int64(r.GetAnsweredMs()))},
			{"request time", "log time " + show.Ago(int64(r.GetRequestTimeMs()))},
			{"answer", v.Reason},
			{"message", v.Message},
			{"facts", call.FormatFacts(r.GetVerdict().GetFacts())},
		}); err != nil {
			return err
		}
		for i, item := range v.Items {
			if err := x.PrintLine("operator %d: %s: %s", i+1, item.Reason, item.Message); err != nil {
				return err
			}
		}
		return nil
	})
}
