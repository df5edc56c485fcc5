package cli

import (
	"context"

	"github.com/weir-project/weir/api/client"
	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/cmd/weir/internal/show"
)

func (x *call) printExplanation(e *show.Explanation) error {
	if x.asJSON() {
		return x.json(e)
	}
	if err := x.table(e.Grid(), "no information about "+e.Subject); err != nil || e.Placement == nil {
		return err
	}
	return x.printPlacement(e.Placement)
}

type dispatcherExplain struct {
	Dispatcher dispatcherRef `arg:"" help:"Id of the dispatcher, which may have been removed, or GROUP/SHARD."`
}

// Run explains a dispatcher.
func (c *dispatcherExplain) Run(x *call) error {
	id, err := c.Dispatcher.resolve(x)
	if err != nil {
		return err
	}
	return x.withClient(func(ctx context.Context, api *client.Client) error {
		r, err := weirv1.NewExplainClient(api).ExplainDispatcher(ctx, &weirv1.ExplainDispatcherRequest{Read: x.read(), Dispatcher: id})
		if err != nil {
			return err
		}
		row := show.ExplanationRow(r.GetExplanation())
		row.Placement = show.PlacementExplanationRow(r.GetPlacement())
		return x.printExplanation(&row)
	})
}

type operatorExplain struct {
	Operator string `arg:"" help:"Id of the operator."`
}

// Run explains an operator.
func (c *operatorExplain) Run(x *call) error {
	id, err := token("operator", c.Operator)
	if err != nil {
		return err
	}
	return x.withClient(func(ctx context.Context, api *client.Client) error {
		e, err := api.ExplainOperator(ctx, id, x.read())
		if err != nil {
			return err
		}
		return x.printExplanation(new(show.ExplanationRow(e)))
	})
}

type requestGroup struct {
	Connection

	Explain requestExplain `cmd:"" help:"Show the cached verdict of a request."`
}

type requestExplain struct {
	Request string `arg:"" help:"The request id, as --request-id takes it or -o json prints it."`
}

// Run shows a request's cached verdict.
func (c *requestExplain) Run(x *call) error {
	return x.withClient(func(ctx context.Context, api *client.Client) error {
		r, err := api.ExplainRequest(ctx, withoutTime(c.Request), x.read())
		if err != nil {
			return err
		}
		v := show.VerdictRow(r.GetVerdict(), factValue)
		if x.asJSON() {
			return x.json(map[string]any{
				"request_id": withoutTime(c.Request), "request_time_ms": r.GetRequestTimeMs(), "answered_ms": r.GetAnsweredMs(), "verdict": v,
			})
		}
		if err := x.printFacts([][2]string{
			{"request", withoutTime(c.Request)},
			{"applied at", show.Entry(v.Index) + ", log time " + show.Ago(int64(r.GetAnsweredMs()))},
			{"request time", "log time " + show.Ago(int64(r.GetRequestTimeMs()))},
			{"answer", v.Reason},
			{"message", v.Message},
			{"facts", formatFacts(r.GetVerdict().GetFacts())},
		}); err != nil {
			return err
		}
		for i, item := range v.Items {
			if err := x.printLine("operator %d: %s: %s", i+1, item.Reason, item.Message); err != nil {
				return err
			}
		}
		return nil
	})
}
