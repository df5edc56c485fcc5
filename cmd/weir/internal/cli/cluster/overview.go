package cluster

import (
	"context"

	"github.com/weir-project/weir/api/client"
	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/cmd/weir/internal/cli/call"
	"github.com/weir-project/weir/cmd/weir/internal/show"
)

type dispatcherOwners struct {
	call.WorkFilter

	At    uint64 `placeholder:"INDEX" help:"Show the state after this log entry. Default: the current state."`
	Limit uint32 `default:"100" help:"Maximum number of rows; 0 is unlimited."`
}

// Run lists the owners of all key ranges in one state.
func (c *dispatcherOwners) Run(x *call.Call) error {
	return x.WithClient(func(ctx context.Context, api *client.Client) error {
		rows, g := []show.Owner{}, show.NewGrid("CHANGEFEED", "TABLE", "KEYS", "DISPATCHER", "PHASE", "NODE", "OPERATOR")
		var last *weirv1.ListOwnershipResponse
		req := &weirv1.ListOwnershipRequest{Read: x.Read(), AtIndex: c.At, Changefeed: c.Name(), IncludeGroups: c.Groups, PageSize: c.Limit}
		more := false
		for page, err := range api.Ownership(ctx, req) {
			if err != nil {
				return err
			}
			for row := range show.Owners(page) {
				more = c.Limit != 0 && len(rows) == int(c.Limit)
				if more {
					break
				}
				rows = append(rows, row)
				g.Add(row.Changefeed, show.TableLabel(row.Table), row.Keys, call.Number(row.Dispatcher), row.Phase, row.Node, row.Operator)
			}
			last = page
			if more {
				break
			}
		}
		if x.AsJSON() {
			return x.JSON(map[string]any{
				"owners": rows, "more": more, "at_index": last.GetAtIndex(), "generation": last.GetGeneration(), "oldest_index": last.GetOldestIndex(),
			})
		}
		x.Note("weir: the state after entry %d; --at accepts %d or later", last.GetAtIndex(), last.GetOldestIndex())
		defer x.LimitNote(more, len(rows))
		return x.Table(g, "no dispatchers match")
	})
}

type clusterConcerns struct {
	Limit uint32 `default:"100" help:"Maximum number of concerns; 0 means the server's limit of 5,000."`
}

// Run lists the cluster's problems.
func (c *clusterConcerns) Run(x *call.Call) error {
	return x.WithClient(func(ctx context.Context, api *client.Client) error {
		req := &weirv1.ListConcernsRequest{Read: x.Read(), Limit: c.Limit}
		if c.Limit == 0 {
			req.Limit = ^uint32(0)
		}
		resp, err := api.Concerns(ctx, req)
		if err != nil {
			return err
		}
		rows := show.Rows(resp.GetConcerns(), show.ConcernRow)
		more := len(rows) < int(resp.GetTotal())
		if x.AsJSON() {
			return x.JSON(map[string]any{"concerns": rows, "more": more})
		}
		defer x.LimitNote(more, len(rows))
		return x.PrintLines(show.ConcernLines(rows), "nothing needs attention")
	})
}
