package changefeed

import (
	"context"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/cmd/weir/internal/cli/call"
	"github.com/weir-project/weir/internal/base/shellword"
)

// recopy resumes a changefeed at a new replication slot, with a new copy of every table.
func (c *changefeedResume) recopy(x *call.Call) error {
	if c.From != "" {
		return call.Usage("--recopy starts at a new replication slot").Next("omit --from")
	}
	req := &weirv1.ResumeChangefeedRequest{Name: c.Name, Recopy: true}
	return x.Send(c.Mutation, weirv1.NewChangefeedsClient(x).ResumeChangefeed, req, func(_ context.Context, r *weirv1.ResumeChangefeedResponse) error {
		return x.PrintDone(r.GetHeader(), call.Done{Changefeed: c.Name, Run: r.GetRun(), Warnings: x.Warn(r.GetWarnings())},
			"changefeed %s is resumed in run %d, and copies all tables again; wait for that with: weir changefeed wait %s",
			c.Name, r.GetRun(), shellword.Quote(c.Name))
	})
}
