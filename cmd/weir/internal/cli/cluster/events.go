package cluster

import (
	"context"
	"slices"
	"time"

	"github.com/weir-project/weir/api/client"
	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/cmd/weir/internal/cli/call"
	"github.com/weir-project/weir/cmd/weir/internal/show"
)

// EventsCmd is the command weir events.
type EventsCmd struct {
	Since      string   `placeholder:"TIME" help:"Start at this age (2h, 3d) or local time (03:10, 'yesterday 03:10', 2026-03-01, '2026-03-01 03:10'). Default: 24 hours before the end."`
	Until      string   `placeholder:"TIME" help:"End at this age or local time. Default: now."`
	Changefeed string   `placeholder:"NAME" help:"Filter by changefeed."`
	Group      string   `placeholder:"NAME" help:"Filter by group."`
	Node       string   `placeholder:"NAME" help:"Filter by node."`
	Kind       []string `enum:"request,leader,node,failure,schema,barrier,concern,resolved" placeholder:"KIND" help:"Filter by kind: ${enum}."`
	Problems   bool     `help:"Show only warnings and events that required action."`
	Limit      uint32   `default:"200" help:"Maximum number of events, counted from the newest; 0 is unlimited."`

	call.Connection
}

// Run lists events, oldest first.
func (c *EventsCmd) Run(x *call.Call) error {
	since, until, err := parseTimeRange(c.Since, c.Until, time.Now())
	if err != nil {
		return err
	}
	req := &weirv1.ListEventsRequest{
		Read: x.Read(), SinceUnixMs: max(since.UnixMilli(), 0), PageSize: c.Limit,
		Changefeed: c.Changefeed, Group: c.Group, Node: c.Node, Kinds: c.Kind, OnlyProblems: c.Problems,
	}
	if c.Until != "" { // otherwise the range stays open, because the leader's clock may be ahead of this machine's
		req.UntilUnixMs = max(until.UnixMilli(), 1)
	}
	return x.WithClient(func(ctx context.Context, api *client.Client) error {
		history := weirv1.NewHistoryClient(api)
		page, err := c.firstPage(ctx, x, history, req)
		events := page.GetEvents()
		for err == nil && page.GetNextPageToken() != "" && (c.Limit == 0 || len(events) < int(c.Limit)) {
			req.PageToken = page.GetNextPageToken()
			if c.Limit != 0 {
				req.PageSize = c.Limit - uint32(len(events))
			}
			page, err = history.ListEvents(ctx, req)
			events = append(events, page.GetEvents()...)
		}
		if err != nil {
			return err
		}
		slices.Reverse(events)
		return c.print(x, events, page, since)
	})
}

// firstPage makes req a stale read if there is no leader: that is when a person needs the history most.
func (c *EventsCmd) firstPage(
	ctx context.Context, x *call.Call, history weirv1.HistoryClient, req *weirv1.ListEventsRequest,
) (*weirv1.ListEventsResponse, error) {
	if c.Stale {
		return history.ListEvents(ctx, req)
	}
	brief, cancel := context.WithTimeout(ctx, min(leaderPatience, c.Timeout/2))
	defer cancel()
	page, err := history.ListEvents(brief, req)
	if err == nil || call.Classify(err).Class != client.NotProposed {
		return page, err
	}
	req.Read = &weirv1.ReadOptions{Consistency: weirv1.Consistency_CONSISTENCY_STALE}
	page, err = history.ListEvents(ctx, req)
	if err == nil {
		x.Note("weir: no leader responded; showing the history of server %s, which may lack the newest events", page.GetHeader().GetServer())
	}
	return page, err
}

func (c *EventsCmd) print(x *call.Call, events []*weirv1.HistoryEvent, last *weirv1.ListEventsResponse, since time.Time) error {
	const layout = time.DateTime + " MST"
	more := last.GetNextPageToken() != ""
	if x.AsJSON() {
		rows := show.Rows(events, show.EventRow)
		return x.JSON(map[string]any{
			"events": rows, "more": more, "oldest": show.EventTime(last.GetOldestUnixMs()), "stale": last.GetHeader().GetStale(),
		})
	}
	if c.Since+c.Until != "" && last.GetOldestUnixMs() > since.UnixMilli() {
		x.Note("weir: the history begins at %s", time.UnixMilli(last.GetOldestUnixMs()).Format(layout))
	}
	if more {
		defer x.Note("weir: showing the newest %d; narrow the range with --until, or use --limit 0 to see all", len(events))
	}
	return x.PrintLines(show.EventLines(events, time.Local), "no events match in the range that begins at "+since.Format(layout))
}
