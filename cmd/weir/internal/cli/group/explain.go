package group

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/weir-project/weir/api/client"
	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/cmd/weir/internal/cli/call"
	"github.com/weir-project/weir/cmd/weir/internal/cli/cluster"
	"github.com/weir-project/weir/cmd/weir/internal/show"
	"github.com/weir-project/weir/fsm"
)

// findShard returns one shard.
func findShard(ctx context.Context, x *call.Call, api *client.Client, group, name string) (*weirv1.Shard, error) {
	for shard, err := range api.Shards(ctx, &weirv1.ListShardsRequest{Read: x.Read(), Group: group, Shard: name}) {
		if err != nil || shard.GetName() == name {
			return shard, err
		}
	}
	return nil, call.CommandError(client.Rejected, fsm.UnknownShard.String(), "group %s has no shard %s", group, name).
		Next("list its shards with: weir group shards %s", group)
}

type groupExplain struct{ shardArguments }

// Run says what a shard is doing, and why it is on its worker or has none.
func (c *groupExplain) Run(x *call.Call) error {
	return x.WithClient(func(ctx context.Context, api *client.Client) error {
		shard, err := findShard(ctx, x, api, c.Group, c.Shard)
		if err != nil {
			return err
		}
		r, err := weirv1.NewExplainClient(api).ExplainDispatcher(ctx,
			&weirv1.ExplainDispatcherRequest{Read: x.Read(), Dispatcher: shard.GetDispatcher()})
		if err != nil {
			return err
		}
		row, placement := show.ShardRow(shard), show.PlacementExplanationRow(r.GetPlacement())
		if x.AsJSON() {
			return x.JSON(map[string]any{"group": c.Group, "shard": row, "placement": placement})
		}
		current, err := api.Dispatcher(ctx, shard.GetDispatcher(), x.Read())
		if err != nil {
			return err
		}
		facts := shardSummary(c.Group, shard, current.GetLoadPerSecond(), time.Now())
		if placement == nil { // only the leader has a scheduler
			return x.PrintFacts(facts)
		}
		if err := x.PrintFacts(append(facts, [2]string{"why", placement.Text})); err != nil || len(placement.Nodes) == 0 {
			return err
		}
		g := show.NewGrid("OTHER WORKER", "WHY NOT THERE")
		for _, n := range placement.Nodes {
			g.Add(n.Node, n.Text)
		}
		return x.TableBelow(g)
	})
}

func shardSummary(group string, s *weirv1.Shard, loadPerSecond uint64, now time.Time) [][2]string {
	row := show.ShardRow(s)
	state := row.State()
	if s.GetSinceUnixMs() != 0 {
		state += "; " + cmp.Or(map[string]string{"absent": "without an owner"}[row.Phase], row.Phase) + " since " + show.Clock(s.GetSinceUnixMs(), now)
	}
	facts := call.PresentFacts([][2]string{
		{"shard", group + "/" + row.Name},
		{"state", state},
		{"worker", row.Node},
		{"token", row.Token},
		{"pinned to", row.PinnedNode},
		{"load per second", call.UnlessZero(loadPerSecond)},
		{"total load", call.UnlessZero(row.Load)},
	}...)
	if row.Reason == "" {
		return facts
	}
	facts = append(facts, [2]string{"problem", row.Reason + ": " + show.OneLine(cmp.Or(row.Error, row.Detail))})
	return append(facts, call.PresentFacts([][2]string{
		{"failures", call.UnlessZero(uint64(row.Failures))},
		{"next attempt", show.Clock(s.GetNextAttemptUnixMs(), now)},
	}...)...)
}

type groupHistory struct {
	Group string `arg:"" help:"Name of the group."`
	Shard string `arg:"" optional:"" help:"Name of a shard. Default: the events of the whole group."`
	Since string `placeholder:"TIME" help:"For the whole group: start at this age (2h, 3d) or local time (03:10). Default: 24 hours ago."`
	Limit uint32 `default:"200" help:"For the whole group: the most events, counted from the newest; 0 is unlimited."`
}

// Run lists a shard's owners, or a group's events.
func (c *groupHistory) Run(x *call.Call, parent *Commands) error {
	if c.Shard == "" {
		return (&cluster.EventsCmd{Group: c.Group, Since: c.Since, Limit: c.Limit, Connection: parent.Connection}).Run(x)
	}
	return x.WithClient(func(ctx context.Context, api *client.Client) error {
		shard, err := findShard(ctx, x, api, c.Group, c.Shard)
		if err != nil {
			return err
		}
		r, err := api.History(ctx, shard.GetDispatcher(), x.Read())
		if err != nil {
			return err
		}
		owners := show.Ownerships(r.GetRecords(), shard)
		return x.JSONOrTable(map[string]any{"group": c.Group, "shard": c.Shard, "owners": owners},
			show.OwnersGrid(owners, time.Now()), fmt.Sprintf("shard %s has had no owner yet", c.Shard))
	})
}
