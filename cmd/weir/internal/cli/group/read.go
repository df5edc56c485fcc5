package group

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/weir-project/weir/api/client"
	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/cmd/weir/internal/cli/call"
	"github.com/weir-project/weir/cmd/weir/internal/cli/cluster"
	"github.com/weir-project/weir/cmd/weir/internal/show"
	"github.com/weir-project/weir/fsm"
)

type groupList struct{}

// Run lists groups.
func (c *groupList) Run(x *call.Call) error {
	return x.WithClient(func(ctx context.Context, api *client.Client) error {
		all, err := api.Groups(ctx, x.Read())
		if err != nil {
			return err
		}
		rows := show.Rows(all, show.GroupRow)
		g := show.NewGrid("NAME", "KIND", "HEALTH", "SHARDS", "RUNNING", "WORKERS", "REASON")
		for i := range rows {
			row := &rows[i]
			reasons := show.Rows(row.Concerns, func(c show.Concern) string { return c.Reason })
			g.Add(row.Name, row.Kind(), row.Health, call.Number(uint64(row.Shards)), call.Number(uint64(row.Running)), call.Number(uint64(row.Workers)),
				strings.Join(reasons, ","))
		}
		g.AddColumnIfUsed("LAG", func(i int) string { return rows[i].BriefLag() })
		missing := missingGroups(ctx, x, api, all)
		if x.AsJSON() {
			return x.JSON(struct {
				Groups  []show.Group   `json:"groups"`
				Missing []show.Concern `json:"missing_groups,omitempty"`
			}{rows, missing})
		}
		if len(missing) == 0 {
			return x.Table(g, "no groups; create one with: weir group create NAME --shards N")
		}
		defer noteMissingGroups(x, missing)
		return x.Table(g, "no groups")
	})
}

// missingGroups returns the concerns of the groups that have workers, but do not exist. They only add to the list, so a failure to read
// them does not fail the command.
func missingGroups(ctx context.Context, x *call.Call, api *client.Client, groups []*weirv1.Group) (missing []show.Concern) {
	exists := map[string]bool{}
	for _, group := range groups {
		exists[group.GetName()] = true
	}
	concerns, _ := api.Concerns(ctx, &weirv1.ListConcernsRequest{Read: x.Read(), Limit: cluster.StatusConcerns})
	for _, c := range concerns.GetConcerns() {
		if c.GetGroup() != "" && !exists[c.GetGroup()] {
			missing = append(missing, show.ConcernRow(c))
		}
	}
	return missing
}

// noteMissingGroups uses standard error, because scripts take each line of the table for a group.
func noteMissingGroups(x *call.Call, missing []show.Concern) {
	x.Note("weir: these groups have workers, but do not exist:")
	for _, line := range show.ConcernLines(missing) {
		x.Note("%s", line)
	}
}

type groupGet struct {
	Group  string `arg:"" help:"Name of the group."`
	Export bool   `help:"Print its settings and shards as a file for weir group apply: YAML, or JSON with -o json."`
}

// Run shows one group.
func (c *groupGet) Run(x *call.Call) error {
	return x.WithClient(func(ctx context.Context, api *client.Client) error {
		group, err := api.Group(ctx, c.Group, x.Read())
		if err != nil {
			return err
		}
		if c.Export {
			return export(ctx, x, api, group)
		}
		workers, err := api.Workers(ctx, c.Group, x.Read())
		if err != nil && client.Reason(err) != "PERMISSION_DENIED" { // a worker's certificate can read its group, but no nodes
			return err
		}
		row := show.GroupRow(group)
		for _, n := range workers {
			if n.GetEndedAt() == 0 {
				row.Nodes = append(row.Nodes, show.NodeRow(n))
			}
		}
		if x.AsJSON() {
			return x.JSON(row)
		}
		return printGroup(x, &row)
	})
}

func printGroup(x *call.Call, row *show.Group) error {
	if err := x.PrintFacts(call.PresentFacts([][2]string{
		{"name", row.Name},
		{"status", row.Status},
		{"health", row.Health},
		{"lag", row.DescribeLag()},
		{"watched by", row.Watchers()},
		{"shards", fmt.Sprintf("%d %s: %d running, %d parked", row.Shards, row.Kind(), row.Running, row.Parked)},
		{"failing", row.DescribeFailing()},
		{"resize", row.Resize()},
		{"barrier", row.Barrier.Describe()},
		{"action", call.DescribeIf(row.HasAction, "required at each barrier")},
		{"checkpoints", row.DescribeCheckpoints()},
		{"watermark", row.DescribeWatermark()},
		{"workers", call.Number(uint64(row.Workers))},
		{"requires", show.Labels(row.Require)},
		{"spread by", row.SpreadBy},
		{"most per worker", call.UnlessZero(uint64(row.MaxShardsPerWorker))},
		{"most failing", row.MaxFailing()},
		{"protected", call.DescribeIf(row.Protected, "from removal")},
	}...)); err != nil {
		return err
	}
	if row.Unwatched != "" {
		if err := x.PrintLines([]string{"", row.Unwatched}, ""); err != nil {
			return err
		}
	}
	for _, concern := range row.Concerns {
		if concern.Command == "weir group get "+row.Name { // the user has just run it
			concern.Command = ""
		}
		if err := x.PrintLines(append([]string{""}, concern.Lines()...), ""); err != nil {
			return err
		}
	}
	if err := printMissingShards(x, row.Barrier); err != nil || len(row.Nodes) == 0 {
		return err
	}
	g := show.NewGrid("WORKER", "STATUS", "LEASE", "SHARDS", "ADDRESS")
	for i := range row.Nodes {
		n := &row.Nodes[i]
		g.Add(n.Name, cluster.StatusOf(n), n.LeaseSummary(), call.Number(uint64(n.Placements)), n.Address)
	}
	g.AddColumnIfUsed("VERSION", func(i int) string { return row.Nodes[i].Version })
	g.AddColumnIfUsed("LABELS", func(i int) string { return show.Labels(row.Nodes[i].Labels) })
	return x.TableBelow(g)
}

type groupShards struct {
	Group      string `arg:"" help:"Name of the group."`
	NotRunning bool   `help:"List only the shards that are not working."`
	Busiest    bool   `help:"List the shards with the highest load per second first."`
	Limit      int    `default:"100" help:"Maximum number of rows; 0 is unlimited."`
}

const largestPage = 5000

// list returns the shards to show, and whether there are more.
func (c *groupShards) list(ctx context.Context, x *call.Call, api *client.Client) (all []*weirv1.Shard, more bool, err error) {
	req := &weirv1.ListShardsRequest{Read: x.Read(), Group: c.Group, NotRunning: c.NotRunning, PageSize: largestPage}
	if c.Busiest {
		return call.Collect(api.Shards(ctx, req), 0)
	}
	if c.Limit > 0 && c.Limit < largestPage {
		req.PageSize = uint32(c.Limit) + 1
	}
	return call.Collect(api.Shards(ctx, req), c.Limit)
}

// Run lists a group's shards.
func (c *groupShards) Run(x *call.Call) error {
	return x.WithClient(func(ctx context.Context, api *client.Client) error {
		all, more, err := c.list(ctx, x, api)
		if err != nil {
			return err
		}
		req := &weirv1.ListDispatchersRequest{Read: x.Read(), Changefeed: c.Group, PageSize: largestPage}
		if !c.NotRunning { // the shards are the group's first ones
			req.PageSize = uint32(min(len(all), largestPage))
		}
		loads, err := loadsPerSecond(all, api.Dispatchers(ctx, req))
		if err != nil {
			return err
		}
		if c.Busiest {
			all, more = busiest(all, loads, c.Limit)
		}
		rows := make([]show.Shard, 0, len(all))
		g := show.NewGrid("SHARD", "PHASE", "WORKER", "TOKEN", "SINCE")
		for _, shard := range all {
			row := show.ShardRow(shard)
			row.LoadPerSecond = loads[row.Dispatcher]
			rows = append(rows, row)
			g.Add(row.Name, row.Phase, row.Node, row.Token, show.Clock(shard.GetSinceUnixMs(), time.Now()))
		}
		if slices.ContainsFunc(rows, func(row show.Shard) bool { return row.Predecessors != "" }) {
			g.AddColumnIfUsed("COUNT", func(i int) string { return call.UnlessZero(uint64(rows[i].Count)) })
		}
		g.AddColumnIfUsed("LAG", func(i int) string { return rows[i].Lag() })
		g.AddColumnIfUsed("LOAD/S", func(i int) string { return call.UnlessZero(rows[i].LoadPerSecond) })
		g.AddColumnIfUsed("TOTAL LOAD", func(i int) string { return call.UnlessZero(rows[i].Load) })
		g.AddColumnIfUsed("PROBLEM", func(i int) string { return rows[i].Problem() })
		return x.PrintList("shards", rows, more, g, "no shards match")
	})
}

type groupOwner struct {
	Group string  `arg:"" help:"Name of the group."`
	Key   *string `xor:"subject" placeholder:"KEY" help:"Look up the shard that this key belongs to."`
	Shard string  `xor:"subject" placeholder:"NAME" help:"Look up this shard."`
}

// Run shows the owner of a key or a shard.
func (c *groupOwner) Run(x *call.Call) error {
	req := &weirv1.GetOwnerRequest{Read: x.Read(), Group: c.Group}
	switch {
	case c.Key != nil:
		req.Subject = &weirv1.GetOwnerRequest_Key{Key: *c.Key}
	case c.Shard != "":
		req.Subject = &weirv1.GetOwnerRequest_Shard{Shard: c.Shard}
	default:
		return call.Usage("no single shard is selected").Next("pass either --key KEY or --shard NAME")
	}
	return x.WithClient(func(ctx context.Context, api *client.Client) error {
		owner, err := api.Owner(ctx, req)
		if err != nil {
			return err
		}
		row := show.RouteRow(owner)
		if x.AsJSON() {
			return x.JSON(row)
		}
		if row.Node == "" {
			defer x.Note("weir: the shard has no owner now; see why with: weir group explain %s", fsm.GroupArguments(c.Group, row.Shard))
		}
		return x.PrintFacts([][2]string{{"shard", row.Shard}, {"worker", row.Node}, {"address", row.Address}, {"token", row.Token}})
	})
}
