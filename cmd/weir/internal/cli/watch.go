package cli

import (
	"context"
	"slices"
	"strings"

	"github.com/weir-project/weir/api/client"
	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/cmd/weir/internal/show"
)

// changeFilter holds the flags that select changes.
type changeFilter struct {
	workFilter

	Kind       []string      `enum:"member,node,changefeed,dispatcher,operator,barrier,group" placeholder:"KIND" help:"Filter by kind of object: member, node, changefeed, dispatcher, operator, barrier or group."`
	Node       string        `placeholder:"NAME" help:"Filter by node."`
	Dispatcher dispatcherRef `placeholder:"ID" help:"Filter by dispatcher id or GROUP/SHARD."`
	Operator   string        `placeholder:"ID" help:"Filter by operator."`
	Watermarks bool          `help:"Also show changes that only advance a watermark."`
}

func (f *changeFilter) filter(x *call) (out *weirv1.ChangeFilter, err error) {
	id, err := f.Dispatcher.resolve(x)
	if err != nil {
		return nil, err
	}
	out = &weirv1.ChangeFilter{Changefeed: f.name(), IncludeGroups: f.Groups, Node: f.Node, Dispatcher: id, Watermarks: f.Watermarks}
	for number, name := range weirv1.ObjectKind_name {
		if slices.Contains(f.Kind, strings.ToLower(name[strings.LastIndex(name, "_")+1:])) {
			out.Kinds = append(out.Kinds, weirv1.ObjectKind(number))
		}
	}
	if f.Operator != "" {
		out.Operator, err = token("--operator", f.Operator)
	}
	return out, err
}

type watchCmd struct {
	Connection
	changeFilter

	After      uint64 `placeholder:"INDEX" help:"Start after this log entry. Default: now."`
	Generation uint64 `placeholder:"N" help:"With --after: fail if the cluster has been restored since this generation."`
	Until      uint64 `placeholder:"INDEX" help:"Exit after this log entry. Default: run until interrupted."`
}

// Run prints changes. --timeout bounds each search for a server, not the watch.
func (c *watchCmd) Run(x *call) error {
	filter, err := c.filter(x)
	if err != nil {
		return err
	}
	api, err := x.connect()
	if err != nil {
		return err
	}
	var last *weirv1.WatchResponse
	for resp, err := range api.Watch(x,
		&weirv1.WatchRequest{AfterIndex: c.After, Generation: c.Generation, Filter: filter, AllowStale: c.Stale}) {
		if err != nil {
			if client.Reason(err) != "WATCH_EXPIRED" {
				x.noteResume(last)
			}
			return err
		}
		if last == nil && !x.asJSON() {
			x.note("weir: watching the changes after entry %d", resp.GetIndex())
		}
		if err := c.print(x, resp.GetChanges()); err != nil || (c.Until != 0 && resp.GetIndex() >= c.Until) {
			return err
		}
		last = resp
	}
	x.noteResume(last)
	return nil
}

func (c *watchCmd) print(x *call, changes []*weirv1.Change) (err error) {
	for _, change := range changes {
		switch row := show.ChangeRow(change); {
		case err != nil || (c.Until != 0 && row.Index > c.Until):
			return err
		case x.asJSON():
			err = printJSON(x.env.Stdout, row, "")
		default:
			err = x.printLine("%d  %s", row.Index, row.Summary())
		}
	}
	return err
}

func (x *call) noteResume(last *weirv1.WatchResponse) {
	if last != nil && !x.asJSON() {
		x.note("weir: to continue, add: --after %d --generation %d", last.GetIndex(), last.GetGeneration())
	}
}

type logList struct {
	changeFilter

	From     uint64 `placeholder:"INDEX" help:"First entry. Default: the oldest that can be replayed."`
	To       uint64 `placeholder:"INDEX" help:"Last entry. Default: the newest."`
	Periodic bool   `help:"Also show ticks and watermark advances."`
	Limit    int    `default:"100" help:"Maximum number of entries, the newest unless --from is set; 0 is unlimited."`
}

// Run prints log entries, oldest first.
func (c *logList) Run(x *call) error {
	filter, err := c.filter(x)
	if err != nil {
		return err
	}
	return x.withClient(func(ctx context.Context, api *client.Client) error {
		// A server can replay the log only forward, so it replays thousands of entries for each page that it lists backward. That
		// pays only if the list stops after the newest entries.
		newestOnly := c.From == 0 && c.Limit > 0
		req := &weirv1.ListEntriesRequest{
			Read: x.read(), FromIndex: c.From, ToIndex: c.To, Descending: newestOnly, Filter: filter, Periodic: c.Periodic,
		}
		entries, more, err := collect(api.Entries(ctx, req), c.Limit)
		if err != nil {
			return err
		}
		if req.GetDescending() {
			slices.Reverse(entries)
		}
		rows, lines := []show.LogEntry{}, []string{}
		for _, e := range entries {
			row := show.LogEntryRow(e, factValue)
			rows, lines = append(rows, row), append(lines, row.Lines()...)
		}
		if x.asJSON() {
			return x.json(map[string]any{"entries": rows, "more": more})
		}
		if more {
			defer x.note("weir: showing %d entries; use --limit 0 to see all", len(rows))
		}
		return x.printLines(lines, "no entries match")
	})
}

// printLines prints the lines, or the text none if there are none.
func (x *call) printLines(lines []string, none string) error {
	if len(lines) == 0 {
		lines = []string{none}
	}
	for _, line := range lines {
		if err := x.printLine("%s", line); err != nil {
			return err
		}
	}
	return nil
}
