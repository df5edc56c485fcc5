package cluster

import (
	"context"
	"slices"
	"strings"

	"github.com/weir-project/weir/api/client"
	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/cmd/weir/internal/cli/call"
	"github.com/weir-project/weir/cmd/weir/internal/show"
)

// changeFilter holds the flags that select changes.
type changeFilter struct {
	call.WorkFilter

	Kind       []string           `enum:"member,node,changefeed,dispatcher,operator,barrier,group" placeholder:"KIND" help:"Filter by kind of object: member, node, changefeed, dispatcher, operator, barrier or group."`
	Node       string             `placeholder:"NAME" help:"Filter by node."`
	Dispatcher call.DispatcherRef `placeholder:"ID" help:"Filter by dispatcher id or GROUP/SHARD."`
	Operator   string             `placeholder:"ID" help:"Filter by operator."`
	Watermarks bool               `help:"Also show changes that only advance a watermark."`
}

func (f *changeFilter) filter(x *call.Call) (out *weirv1.ChangeFilter, err error) {
	id, err := f.Dispatcher.Resolve(x)
	if err != nil {
		return nil, err
	}
	out = &weirv1.ChangeFilter{Changefeed: f.Name(), IncludeGroups: f.Groups, Node: f.Node, Dispatcher: id, Watermarks: f.Watermarks}
	for number, name := range weirv1.ObjectKind_name {
		if slices.Contains(f.Kind, strings.ToLower(name[strings.LastIndex(name, "_")+1:])) {
			out.Kinds = append(out.Kinds, weirv1.ObjectKind(number))
		}
	}
	if f.Operator != "" {
		out.Operator, err = call.Token("--operator", f.Operator)
	}
	return out, err
}

// WatchCmd is the command weir watch.
type WatchCmd struct {
	call.Connection
	changeFilter

	After      uint64 `placeholder:"INDEX" help:"Start after this log entry. Default: now."`
	Generation uint64 `placeholder:"N" help:"With --after: fail if the cluster has been restored since this generation."`
	Until      uint64 `placeholder:"INDEX" help:"Exit after this log entry. Default: run until interrupted."`
}

// Run prints changes. --timeout bounds each search for a server, not the watch.
func (c *WatchCmd) Run(x *call.Call) error {
	filter, err := c.filter(x)
	if err != nil {
		return err
	}
	api, err := x.Connect()
	if err != nil {
		return err
	}
	now, err := c.now(x, api)
	if err != nil {
		return err
	}
	var last *weirv1.WatchResponse
	for resp, err := range api.Watch(x,
		&weirv1.WatchRequest{AfterIndex: c.After, Generation: c.Generation, Filter: filter, AllowStale: c.Stale}) {
		if err != nil {
			if client.Reason(err) != "WATCH_EXPIRED" {
				noteResume(x, last)
			}
			return err
		}
		resp.Index = max(resp.GetIndex(), now)
		resp.Changes = slices.DeleteFunc(resp.GetChanges(), func(change *weirv1.Change) bool { return change.GetIndex() <= now })
		if last == nil {
			x.Remark("weir: watching the changes after entry %d", resp.GetIndex())
		}
		if err := c.print(x, resp.GetChanges()); err != nil || (c.Until != 0 && resp.GetIndex() >= c.Until) {
			return err
		}
		last = resp
	}
	noteResume(x, last)
	return nil
}

// now returns the leader's index if the watch starts at the present, and otherwise 0. The server that sends the changes starts at its
// own index, which is far behind just after its restart.
func (c *WatchCmd) now(x *call.Call, api *client.Client) (uint64, error) {
	if c.After != 0 || c.Stale {
		return 0, nil
	}
	ctx, cancel := context.WithTimeout(x.Context, c.Timeout)
	defer cancel()
	status, err := api.Status(ctx, false, nil)
	return status.GetHeader().GetIndex(), err
}

func (c *WatchCmd) print(x *call.Call, changes []*weirv1.Change) (err error) {
	for _, change := range changes {
		switch row := show.ChangeRow(change); {
		case err != nil || (c.Until != 0 && row.Index > c.Until):
			return err
		case x.AsJSON():
			err = call.PrintJSON(x.Env.Stdout, row, "")
		default:
			err = x.PrintLine("%d  %s", row.Index, row.Summary())
		}
	}
	return err
}

func noteResume(x *call.Call, last *weirv1.WatchResponse) {
	if last != nil {
		x.Remark("weir: to continue, add: --after %d --generation %d", last.GetIndex(), last.GetGeneration())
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
func (c *logList) Run(x *call.Call) error {
	filter, err := c.filter(x)
	if err != nil {
		return err
	}
	return x.WithClient(func(ctx context.Context, api *client.Client) error {
		// A server can replay the log only forward, so it replays thousands of entries for each page that it lists backward. That
		// pays only if the list stops after the newest entries.
		newestOnly := c.From == 0 && c.Limit > 0
		req := &weirv1.ListEntriesRequest{
			Read: x.Read(), FromIndex: c.From, ToIndex: c.To, Descending: newestOnly, Filter: filter, Periodic: c.Periodic,
		}
		entries, more, err := call.Collect(api.Entries(ctx, req), c.Limit)
		if err != nil {
			return err
		}
		if req.GetDescending() {
			slices.Reverse(entries)
		}
		rows, lines := []show.LogEntry{}, []string{}
		for _, e := range entries {
			row := show.LogEntryRow(e, call.FactValue)
			rows, lines = append(rows, row), append(lines, row.Lines()...)
		}
		if x.AsJSON() {
			return x.JSON(map[string]any{"entries": rows, "more": more})
		}
		if more {
			defer x.Note("weir: showing %d entries; use --limit 0 to see all", len(rows))
		}
		return x.PrintLines(lines, "no entries match")
	})
}
