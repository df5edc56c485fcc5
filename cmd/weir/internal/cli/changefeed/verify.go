package changefeed

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/alecthomas/kong"

	"github.com/weir-project/weir/api/client"
	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/cmd/weir/internal/cli/call"
	"github.com/weir-project/weir/cmd/weir/internal/show"
	"github.com/weir-project/weir/dispatcher/changefeed/health"
	"github.com/weir-project/weir/dispatcher/changefeed/taskreason"
	"github.com/weir-project/weir/internal/base/shellword"
)

// defaultCatchUp is how long changefeed wait waits without --for and --timeout.
const defaultCatchUp = 10 * time.Minute

type changefeedWait struct {
	Name string        `arg:"" help:"Name of the changefeed."`
	For  time.Duration `placeholder:"DURATION" help:"How long to wait. Default: --timeout if it is given, or else 10m."`
}

// Run waits until the sink has everything that was committed before the command.
func (c *changefeedWait) Run(x *call.Call) error {
	limit := c.For
	switch {
	case limit < 0:
		return call.Usage("--for %s is invalid", limit).Next("use a positive duration, for example 5m")
	case limit > 0:
	case slices.ContainsFunc(x.Line.Path, func(p *kong.Path) bool { return p.Flag != nil && p.Flag.Name == "timeout" }):
		limit = x.Flags.Timeout
	default:
		limit = defaultCatchUp
	}
	api, err := x.Connect()
	if err != nil {
		return err
	}
	// Without this read, an unavailable cluster would look like a sink that is still behind.
	reading, done := x.WithDeadline()
	defer done()
	if _, err := api.Changefeed(reading, c.Name, x.Read()); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(x.Context, limit)
	defer cancel()
	printed, last := "", "no agent has reported the source's position"
	at, err := api.WaitChangefeed(ctx, c.Name, func(waitsFor string) {
		last = waitsFor
		x.Progress(&printed, "waiting: "+waitsFor)
	})
	switch {
	case errors.Is(err, context.DeadlineExceeded) && ctx.Err() != nil:
		return call.CommandError(client.Fault, client.ReasonStillRunning, "changefeed %s has not caught up after %s", c.Name, limit).
			Because("%s", last).
			Next("wait longer with --for")
	case err != nil:
		return err
	default:
		return x.JSONOrLine(map[string]string{"changefeed": c.Name, "position": show.Position(at)},
			"the sink of changefeed %s has everything up to %s", c.Name, show.Position(at))
	}
}

type changefeedVerify struct {
	Name   string   `arg:"" help:"Name of the changefeed."`
	Table  []string `sep:"none" placeholder:"NAME" help:"Table to compare (default schema: public) or a pattern such as public.*; repeat it, or separate with commas. Default: all."`
	Repair bool     `help:"Write the rows that differ again, delete those that only the sink has, and compare their tables once more."`
}

// Run compares a changefeed's sink with its source. --timeout bounds each call, not the comparison.
func (c *changefeedVerify) Run(x *call.Call) error {
	api, err := x.Connect()
	if err != nil {
		return err
	}
	names, err := changefeedTableNames(x, c.Name, c.Table)
	if err != nil {
		return err
	}
	printed := ""
	req := &weirv1.VerifyChangefeedRequest{Name: c.Name, Tables: names, Repair: c.Repair}
	resp, err := api.VerifyChangefeed(x.Context, req, func(r *weirv1.VerifyChangefeedResponse) { x.Progress(&printed, verifyProgress(r)) })
	if err != nil {
		return err
	}
	report := show.VerificationRow(c.Name, resp)
	if x.AsJSON() {
		err = x.JSON(report)
	} else {
		err = printVerification(x, &report)
	}
	if err != nil {
		return err
	}
	return c.outcome(&report)
}

func (c *changefeedVerify) outcome(r *show.Verification) error {
	switch {
	case r.Different > 0:
		remedy := "rewrite the rows with: weir changefeed verify " + shellword.Quote(c.Name) + " --repair"
		if c.Repair {
			remedy = "check that nothing else writes to the sink, and run: weir table copy " + shellword.Quote(c.Name) + " --table TABLE"
		}
		return call.CommandError(client.Rejected, health.ReasonDiffers, "the sink differs from the source in %s", call.Count(int(r.Different), "table")).
			Next("%s", remedy)
	case r.NotCompared > 0:
		return &client.Error{Class: client.Fault, Reason: taskreason.Incomplete, Message: fmt.Sprintf(
			"no difference was found, but %s could not be compared completely", call.Count(int(r.NotCompared), "table"))}
	default:
		return nil
	}
}

func verifyProgress(r *weirv1.VerifyChangefeedResponse) string {
	text := fmt.Sprintf("compared %d of %s and %d rows", r.GetEqual()+r.GetDifferent()+r.GetNotCompared(), call.Count(int(r.GetTotal()), "table"),
		r.GetRows())
	if len(r.GetTables()) == 0 {
		return text
	}
	t := r.GetTables()[0]
	text += fmt.Sprintf("; %s.%s: ", t.GetTable().GetSchema(), t.GetTable().GetName())
	if t.GetDetail() != "" {
		return text + t.GetDetail()
	}
	return text + fmt.Sprintf("%d of about %d rows", t.GetRows(), t.GetEstimatedRows())
}

// printVerification lists the tables that are not simply equal, and sums up.
func printVerification(x *call.Call, r *show.Verification) error {
	for i := range r.Tables {
		t := &r.Tables[i]
		if summary := t.Summary(); summary != "" {
			if err := x.PrintLine("%s: %s", t.Table, summary); err != nil {
				return err
			}
		}
		for _, d := range t.Differences {
			if err := x.PrintLine("  %s%s %s", d.Kind, strings.Repeat(" ", max(len("undecided")-len(d.Kind), 0)), d.Key); err != nil {
				return err
			}
		}
	}
	return x.PrintLine("compared %s in %s: %d equal, %d different, %d not compared",
		call.Count(int(r.Rows), "row"), call.Count(int(r.Total), "table"), r.Equal, r.Different, r.NotCompared)
}
