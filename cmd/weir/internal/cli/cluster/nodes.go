package cluster

import (
	"context"
	"crypto/sha256"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/weir-project/weir/api/client"
	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/cmd/weir/internal/cli/call"
	"github.com/weir-project/weir/cmd/weir/internal/show"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/base/shellword"
)

// NodeGroup has the subcommands of weir node.
type NodeGroup struct {
	call.Connection

	List   nodeList   `cmd:"" help:"List nodes and their leases."`
	Get    nodeGet    `cmd:"" help:"Show one node."`
	Drain  NodeDrain  `cmd:"" help:"Gradually move a node's dispatchers away and assign it no new ones."`
	Clear  NodeClear  `cmd:"" help:"Clear a node's drain, making it schedulable again."`
	Fence  nodeFence  `cmd:"" help:"Revoke a node's lease. Its dispatchers are reassigned once it cannot be writing. Without --drain it may return."`
	Set    nodeSet    `cmd:"" help:"Change a node's labels and weight."`
	Remove nodeRemove `cmd:"" help:"Remove a node that has ended from the list, with its labels, its drain and the pins to it."`
}

type nodeList struct {
	Group  string `placeholder:"NAME" help:"List only the workers of this shard group."`
	Groups bool   `help:"Include the workers of shard groups."`
}

// Run lists nodes.
func (c *nodeList) Run(x *call.Call) error {
	return x.WithClient(func(ctx context.Context, api *client.Client) error {
		all, err := api.ListNodes(ctx, &weirv1.ListNodesRequest{Read: x.Read(), Group: c.Group, IncludeGroups: c.Groups})
		if err != nil {
			return err
		}
		rows := show.Rows(all, show.NodeRow)
		g := show.NewGrid("NAME", "INCARNATION", "STATUS", "LEASE", "HEARTBEAT", strings.ToUpper(placementsHeading(all)), "LAST TICK")
		for i := range rows {
			row := &rows[i]
			heard := ""
			if row.Lease != nil {
				heard = show.Ago(int64(row.Lease.HeardAgeMS)) + " ago"
			}
			g.Add(row.Name, row.Incarnation, StatusOf(row), row.LeaseSummary(), heard, strconv.FormatUint(uint64(row.Placements), 10),
				show.Entry(row.LastTick))
		}
		if x.AsJSON() {
			return x.JSON(map[string]any{"nodes": rows})
		}
		if slices.ContainsFunc(rows, func(n show.Node) bool { return n.Weight != fsm.DefaultWeight }) {
			g.AddColumnIfUsed("WEIGHT", func(i int) string { return call.UnlessZero(uint64(rows[i].Weight)) })
		}
		g.AddColumnIfUsed("VERSION", func(i int) string { return rows[i].Version })
		g.AddColumnIfUsed("LABELS", func(i int) string { return show.Labels(rows[i].Labels) })
		if c.Group != "" {
			return x.Table(g, "no worker has joined group "+c.Group)
		}
		return x.Table(g, "no agents have registered; start one with: weir agent --node NAME; --groups lists the workers of groups too")
	})
}

// placementsHeading names what the nodes of a list hold.
func placementsHeading(nodes []*weirv1.Node) string {
	switch {
	case !slices.ContainsFunc(nodes, func(n *weirv1.Node) bool { return n.GetGroup() == "" }):
		return "shards"
	case slices.ContainsFunc(nodes, func(n *weirv1.Node) bool { return n.GetGroup() == "" && n.GetPlacements() > 0 }):
		return "dispatchers"
	default:
		return "placements"
	}
}

// workOf names what a node holds, in the plural.
func workOf(node string) string {
	if fsm.NodeName(node).IsWorker() {
		return "shards"
	}
	return "dispatchers"
}

// StatusOf formats a node's status and drain state.
func StatusOf(n *show.Node) string {
	switch {
	case n.Drain == nil:
		return n.Status
	case n.Drain.Complete():
		return n.Status + ", drained"
	default:
		return n.Status + ", draining"
	}
}

type nodeGet struct {
	Name string `arg:"" help:"Name of the node."`
}

// Run shows one node.
func (c *nodeGet) Run(x *call.Call) error {
	return x.WithClient(func(ctx context.Context, api *client.Client) error {
		n, err := api.Node(ctx, c.Name, x.Read())
		if err != nil {
			return err
		}
		row := show.NodeRow(n)
		if x.AsJSON() {
			return x.JSON(row)
		}
		pairs := [][2]string{
			{"name", row.Name},
			{"incarnation", row.Incarnation},
			{"status", row.Status},
			{"lease", fmt.Sprintf("%s, of %s", row.LeaseSummary(), show.Ago(int64(row.LeaseMS)))},
			{"address", row.Address},
			{"boot id", row.BootID},
			{"source schemes", strings.Join(row.SourceSchemes, ", ")},
			{"sink schemes", strings.Join(row.SinkSchemes, ", ")},
			{"registered at", show.Entry(row.RegisteredAt)},
			{"last tick", show.Entry(row.LastTick)},
			{workOf(row.Name), strconv.FormatUint(uint64(row.Placements), 10)},
			{"pending orders", strconv.FormatUint(uint64(row.Pending), 10)},
			{"fenced because", row.FenceWhy},
			{"ended at", show.Entry(row.EndedAt)},
		}
		pairs = append(pairs, call.PresentFacts([2]string{"weight", call.UnlessZero(uint64(row.Weight))}, [2]string{"labels", show.Labels(row.Labels)})...)
		pairs = append(pairs, call.PresentFacts([2]string{"version", row.Version}, [2]string{"capabilities", strings.Join(row.Capabilities, ", ")})...)
		if row.Drain != nil {
			pairs = append(pairs, [2]string{"drain", row.Drain.Summary()},
				[2]string{
					"drained since",
					fmt.Sprintf("%s, by %s, from %d %s", show.Entry(row.Drain.Since), show.Dash(row.Drain.By), row.Drain.From, workOf(row.Name)),
				})
		}
		if l := row.Lease; l != nil {
			pairs = append(pairs, [2]string{"last heartbeat", show.Ago(int64(l.HeardAgeMS)) + " ago"},
				[2]string{"expires in", show.Ago(int64(l.ExpiresInMS)) + " without a heartbeat"})
		}
		return x.PrintFacts(pairs)
	})
}

type nodeFence struct {
	call.Mutation

	Name        string `arg:"" help:"Name of the node."`
	Incarnation string `placeholder:"INCARNATION" help:"Reject unless this is the live incarnation."`
	Why         string `default:"asked for on the command line" help:"Reason to record."`
	Drain       bool   `help:"Also drain the node, so that it gets no work when its process registers again."`
}

// Run fences a node.
func (c *nodeFence) Run(x *call.Call) error {
	var incarnation uint64
	if c.Incarnation != "" {
		var err error
		incarnation, err = call.Token("--incarnation", c.Incarnation)
		if err != nil {
			return err
		}
	}
	req := &weirv1.FenceNodeRequest{Name: c.Name, Incarnation: incarnation, Why: c.Why}
	return x.Send(c.Mutation, weirv1.NewNodesClient(x).FenceNode, req, func(ctx context.Context, r *weirv1.FenceNodeResponse) error {
		fenced, name := show.Token(r.GetIncarnation()), shellword.Quote(c.Name)
		future := "its process may register again and get work; to prevent that, run: weir node drain " + name
		if c.Drain {
			if err := c.drain(ctx, x, req.GetHeader()); err != nil {
				return err
			}
			future = "it is also drained, and gets no work until: weir node clear " + name
		}
		return x.PrintDone(r.GetHeader(), call.Done{Node: c.Name, Incarnation: fenced, Warnings: x.Warn(x.FailsafeWorker(ctx, c.Name))},
			"node %s, incarnation %s, is fenced; its %s are reassigned when its lease expires\n%s", c.Name, fenced, workOf(c.Name), future)
	})
}

// drain follows the fence, so that a rejected fence changes nothing. Its request id is derived from that of the fence, so
// repeating the command with --request-id completes it.
func (c *nodeFence) drain(ctx context.Context, x *call.Call, fence *weirv1.RequestHeader) error {
	header := proto.CloneOf(fence)
	header.RequestId = fmt.Sprintf("%.16x#drain", sha256.Sum256([]byte(fence.GetRequestId())))
	_, err := weirv1.NewNodesClient(x.API).StartDrain(ctx, &weirv1.StartDrainRequest{Header: header, Name: c.Name})
	if err != nil && client.Reason(err) != fsm.NodeDraining.String() {
		return call.Failed("node %s is fenced, but may not be drained (%v)", c.Name, err).
			Next("run: weir node drain %s", shellword.Quote(c.Name))
	}
	return nil
}

type nodeRemove struct {
	call.Mutation

	Name string `arg:"" help:"Name of the node."`
}

// Run removes a node.
func (c *nodeRemove) Run(x *call.Call) error {
	req := &weirv1.RemoveNodeRequest{Name: c.Name}
	return x.Mutate(c.Mutation, req, func(ctx context.Context) error {
		warnings := x.FailsafeWorker(ctx, c.Name)
		r, err := weirv1.NewSchedulingClient(x.API).RemoveNode(ctx, req)
		if err != nil {
			return err
		}
		pins := ""
		if r.GetUnpinned() > 0 {
			pins = ", and " + call.Count(int(r.GetUnpinned()), "pin") + " to it"
		}
		return x.PrintDone(r.GetHeader(), call.Done{Node: c.Name, Unpinned: r.GetUnpinned(), Warnings: x.Warn(warnings)}, "node %s is removed%s", c.Name, pins)
	})
}
