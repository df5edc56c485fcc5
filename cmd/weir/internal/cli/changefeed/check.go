package changefeed

import (
	"context"
	"reflect"
	"slices"

	"github.com/weir-project/weir/api/client"
	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/cmd/weir/internal/cli/call"
	"github.com/weir-project/weir/cmd/weir/internal/localplan"
	"github.com/weir-project/weir/dispatcher/agent/tasks"
)

type changefeedCheck struct {
	Name   string `arg:"" optional:"" help:"An existing changefeed, or with --source and --sink the name of a new one."`
	Source string `placeholder:"URI" help:"Source of a new changefeed, as in changefeed create."`
	Sink   string `placeholder:"URI" help:"Sink of a new changefeed, as in changefeed create."`

	CreateFlags
}

// Run lists every problem of a new or existing changefeed.
func (c *changefeedCheck) Run(x *call.Call) error {
	req, err := c.request(x)
	if err != nil {
		return err
	}
	return x.WithClient(func(ctx context.Context, api *client.Client) error {
		problems, err := check(ctx, x, api, req)
		if err != nil {
			return err
		}
		errs := slices.DeleteFunc(slices.Clone(problems), func(p *weirv1.Problem) bool { return !call.IsError(p) })
		if err := x.PrintProblems(problems, len(errs)); err != nil || len(errs) == 0 {
			return err
		}
		return call.CommandError(client.Rejected, errs[0].GetReason(), "the check found %s and %s",
			call.Count(len(errs), "error"), call.Count(len(problems)-len(errs), "warning")).
			Next("fix each error as listed, and check again")
	})
}

func (c *changefeedCheck) request(x *call.Call) (*weirv1.CheckChangefeedRequest, error) {
	switch {
	case c.Source != "" && c.Sink != "":
		create, err := c.CreateFlags.request(x, c.Name, c.Source, c.Sink)
		return &weirv1.CheckChangefeedRequest{Changefeed: &weirv1.CheckChangefeedRequest_Create{Create: create}}, err
	case c.Name != "" && c.Source == "" && c.Sink == "" && reflect.DeepEqual(c.CreateFlags, CreateFlags{Start: "0"}):
		return &weirv1.CheckChangefeedRequest{Changefeed: &weirv1.CheckChangefeedRequest_Name{Name: c.Name}}, nil
	default:
		return nil, call.Usage("the arguments do not describe one changefeed").
			Next("give either only the name of an existing changefeed, or both --source and --sink with the flags of " +
				"changefeed create")
	}
}

// noteOtherErrors prints the remaining errors after a new changefeed has been rejected. A rejection explains only the first
// error, so the function runs the check again to get the others.
func noteOtherErrors(x *call.Call, req *weirv1.CreateChangefeedRequest, rejection error) {
	if rejection == nil || x.AsJSON() || x.API == nil || x.Sent.Decided() || call.Classify(rejection).Class != client.Invalid {
		return
	}
	problems := tasks.ProblemsOf(rejection)
	if problems == nil && call.Classify(rejection).Facts["node"] != "" {
		ctx, cancel := x.WithDeadline()
		defer cancel()
		// The rejection is printed either way.
		problems, _ = check(ctx, x, x.API, &weirv1.CheckChangefeedRequest{Changefeed: &weirv1.CheckChangefeedRequest_Create{Create: req}})
	}
	problems = slices.DeleteFunc(problems, func(p *weirv1.Problem) bool { return !call.IsError(p) })
	if len(problems) > 1 {
		x.NoteProblems(problems[1:])
	}
}

// check runs the preflight check on an agent or, if the cluster cannot, on this machine.
func check(ctx context.Context, x *call.Call, api *client.Client, req *weirv1.CheckChangefeedRequest) ([]*weirv1.Problem, error) {
	problems, err := api.CheckChangefeed(ctx, req)
	if !call.CannotInspect(err) {
		return problems, err
	}
	x.Note("weir: checking from this machine, because no agent could run the check")
	warnings, err := localplan.Plan(ctx, api, req, localplan.Options{Run: call.RunLocally, Read: x.Read()})
	if problems := tasks.ProblemsOf(err); problems != nil {
		return problems, nil
	}
	return warnings, err
}
