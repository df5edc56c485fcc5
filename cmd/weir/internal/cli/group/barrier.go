package group

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/weir-project/weir/api/client"
	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/cmd/weir/internal/cli/call"
	"github.com/weir-project/weir/cmd/weir/internal/show"
	"github.com/weir-project/weir/fsm"
)

type groupBarrier struct {
	call.Mutation

	Group string `arg:"" help:"Name of the group."`
	Name  string `arg:"" help:"Name of the barrier. A name that is repeated means the same barrier."`

	Checkpoint bool `help:"Request a checkpoint: each shard continues as soon as it has arrived, and the action runs beside them."`

	Deadline time.Duration `help:"Cancel the barrier unless all shards arrive within this time. Default: the policy's barrier deadline."`
	NoWait   bool          `xor:"mode" help:"Request the barrier, and do not wait for it."`
	WaitOnly bool          `xor:"mode" help:"Wait for a barrier that a shard or another client opens, now or later."`
	Cancel   bool          `xor:"mode" help:"Cancel the barrier, so that the shards continue."`
	Force    bool          `help:"With --cancel: also if its action has begun. That stops the shard that runs it, and it may still commit."`
	For      time.Duration `default:"1h" help:"How long to wait. The barrier stays open afterwards."`
}

// Run requests a barrier and prints its values, or only does one of the two, or cancels it.
func (c *groupBarrier) Run(x *call.Call) error {
	if err := c.check(); err != nil {
		return err
	}
	if c.WaitOnly {
		// This reports a wrong address or group within --timeout. The wait itself outlasts an unavailable cluster.
		if err := checkGroup(x, c.Group); err != nil {
			return err
		}
		return c.wait(x, &weirv1.GroupBarrier{Group: c.Group, Name: c.Name})
	}
	if c.Cancel {
		return c.cancel(x)
	}
	return c.request(x)
}

func (c *groupBarrier) check() error {
	switch err := fsm.CheckBarrierName(c.Name); {
	case err != nil:
		return call.Usage("%v", err)
	case c.Force && !c.Cancel:
		return call.Usage("--force applies only to a cancellation").Next("add --cancel, or omit --force")
	case c.Checkpoint && (c.Cancel || c.WaitOnly):
		return call.Usage("--checkpoint applies only to a request").Next("omit it; the name suffices")
	case c.Deadline != 0 && (c.Cancel || c.WaitOnly):
		return call.Usage("--deadline applies only to a request").Next("omit it; --for limits a wait")
	case c.Deadline != 0 && (c.Deadline < time.Millisecond || c.Deadline.Milliseconds() > fsm.MaxBarrierTimeoutMS):
		return call.Usage("--deadline %s is invalid", c.Deadline).Next("use a positive duration of at most 24h")
	case c.WaitOnly && (c.DryRun || c.RequestID != ""):
		return call.Usage("--wait-only sends no request").Next("omit --dry-run and --request-id")
	default:
		return nil
	}
}

func checkGroup(x *call.Call, group string) error {
	return x.WithClient(func(ctx context.Context, api *client.Client) error {
		_, err := api.Watermark(ctx, group)
		return err
	})
}

func (c *groupBarrier) request(x *call.Call) error {
	req := &weirv1.RequestBarrierRequest{Group: c.Group, Name: c.Name, TimeoutMs: uint64(c.Deadline.Milliseconds()), Checkpoint: c.Checkpoint}
	var b *weirv1.GroupBarrier
	err := x.Mutate(c.Mutation, req, func(ctx context.Context) error {
		r, err := weirv1.NewGroupsClient(x.API).RequestBarrier(ctx, req)
		b = r.GetBarrier()
		if client.Reason(err) == fsm.BarrierOpen.String() && c.RequestID == "" && !c.DryRun { // the interval's checkpoint may be about to end
			b, err = x.API.OpenBarrier(x.Context, &weirv1.RequestBarrierRequest{
				Group: c.Group, Name: c.Name, TimeoutMs: req.GetTimeoutMs(), Checkpoint: c.Checkpoint,
			})
		}
		return err
	})
	if err != nil || c.DryRun {
		return err
	}
	if b.GetEndedBeforeRequest() {
		x.Remark("weir: barrier %s had already ended before this request, which has changed nothing; a new barrier needs a new name", c.Name)
	}
	switch {
	case !c.NoWait || b.GetState() == weirv1.GroupBarrierState_GROUP_BARRIER_STATE_CANCELED:
		return c.wait(x, b)
	case x.AsJSON():
		return x.JSON(show.GroupBarrierRow(b))
	case b.GetEndedAt() != 0:
		return x.PrintLine("barrier %s of group %s has completed", c.Name, c.Group)
	default:
		return x.PrintLine("barrier %s of group %s is open; wait for it with: %s", c.Name, c.Group, c.waitCommand())
	}
}

func (c *groupBarrier) waitCommand() string {
	return "weir group barrier --wait-only " + fsm.GroupArguments(c.Group, c.Name)
}

func (c *groupBarrier) wait(x *call.Call, opened *weirv1.GroupBarrier) error {
	ctx, cancel := context.WithTimeout(x.Context, c.For)
	defer cancel()
	printed := ""
	b, err := x.API.FollowBarrier(ctx, opened, func(b *weirv1.GroupBarrier) {
		waitsFor := cmp.Or(b.GetWaitsFor(), "a shard or a client to open it")
		if a := b.GetActor(); a != nil && a.GetFailure() == "" && !b.GetCanceling() { // without its age, which would print a line each time
			waitsFor = fmt.Sprintf("its action in shard %s on worker %s", a.GetShard(), a.GetNode())
		}
		x.Progress(&printed, "barrier "+c.Name+" waits for "+waitsFor)
	})
	if err != nil {
		return err
	}
	row := show.GroupBarrierRow(b)
	if x.AsJSON() {
		return x.JSON(row)
	}
	x.Note("barrier %s of group %s has completed with %s", c.Name, c.Group, call.Count(len(row.Arrivals), "shard"))
	if !b.GetBegun() && !b.GetCheckpoint() {
		x.Note("no action has run, because the workers have none for barriers; a checkpoint needs --checkpoint and a new name")
	}
	g := show.NewGrid("SHARD")
	for _, a := range row.Arrivals {
		g.Add(a.Shard)
	}
	if slices.ContainsFunc(row.Arrivals, func(a show.Arrival) bool { return a.Count != row.Arrivals[0].Count }) {
		g.AddColumnIfUsed("COUNT", func(i int) string { return call.UnlessZero(uint64(row.Arrivals[i].Count)) })
	}
	g.AddColumnIfUsed("VALUE", func(i int) string { return row.Arrivals[i].Value })
	return g.Print(x.Env.Stdout, "") // not fitted to the terminal, which would shorten the values
}

func (c *groupBarrier) cancel(x *call.Call) error {
	req := &weirv1.CancelBarrierRequest{Group: c.Group, Name: c.Name, Force: c.Force}
	return x.Mutate(c.Mutation, req, func(ctx context.Context) error {
		r, err := weirv1.NewGroupsClient(x.API).CancelBarrier(ctx, req)
		row, done := show.GroupBarrierRow(r.GetBarrier()), call.Done{Group: c.Group}
		switch {
		case err != nil:
			return err
		case x.AsJSON():
			return x.JSON(row)
		case row.State == "completed":
			return x.PrintDone(r.GetHeader(), done, "barrier %s of group %s has completed before its action could be stopped", c.Name, c.Group)
		case row.State == "canceled":
			return x.PrintDone(r.GetHeader(), done, "barrier %s of group %s has ended: %s", c.Name, c.Group, row.Note())
		default:
			return x.PrintDone(r.GetHeader(), done, "the action of barrier %s is being stopped, and may still commit; see the result with: %s",
				c.Name, c.waitCommand())
		}
	})
}

type groupBarriers struct {
	Group string `arg:"" help:"Name of the group."`
	Name  string `arg:"" optional:"" help:"Show only the newest barrier of this name, with the owner whose arrival counted for each shard."`
	Limit int    `default:"20" help:"Maximum number of rows; 0 is unlimited."`
}

// Run lists a group's recent barriers.
func (c *groupBarriers) Run(x *call.Call) error {
	if c.Name != "" {
		return x.WithClient(func(ctx context.Context, api *client.Client) error { return c.show(ctx, x, api) })
	}
	return x.WithClient(func(ctx context.Context, api *client.Client) error {
		all, err := api.GroupBarriers(ctx, c.Group, x.Read())
		if err != nil {
			return err
		}
		more := c.Limit > 0 && len(all) > c.Limit
		if more {
			all = all[:c.Limit]
		}
		rows := make([]*show.GroupBarrier, 0, len(all))
		g := show.NewGrid("BARRIER", "STATE", "ARRIVED", "OPENED", "BY")
		for _, b := range all {
			row := show.GroupBarrierRow(b)
			rows = append(rows, row)
			g.Add(row.Name, row.State, call.DescribeIf(row.Shards > 0, "%d of %d", row.Arrived, row.Shards),
				show.Clock(b.GetOpenedUnixMs(), time.Now()), row.Origin())
		}
		g.AddColumnIfUsed("ACTION", func(i int) string { return rows[i].LastActor.Describe() })
		g.AddColumnIfUsed("DETAIL", func(i int) string { return rows[i].Note() })
		return x.PrintList("barriers", rows, more, g, "no barriers; request one with: weir group barrier "+c.Group+" NAME")
	})
}

func (c *groupBarriers) show(ctx context.Context, x *call.Call, api *client.Client) error {
	b, err := api.GroupBarrier(ctx, &weirv1.GetGroupBarrierRequest{Read: x.Read(), Group: c.Group, Name: c.Name, Record: true})
	if err != nil {
		return err
	}
	row := show.GroupBarrierRow(b)
	if x.AsJSON() {
		return x.JSON(row)
	}
	facts := [][2]string{
		{"barrier", fmt.Sprintf("%s of group %s, number %d", row.Name, row.Group, row.Number)},
		{"state", row.State},
		{"detail", row.Note()},
		{"opened", row.Opened + call.DescribeIf(row.Origin() != "", " by %s", row.Origin())},
		{"action", row.LastActor.Describe()},
	}
	return cmp.Or(x.PrintFacts(call.PresentFacts(facts...)), x.PrintRecord(row.Record, true), printMissingShards(x, row))
}

// printMissingShards lists the shards that an open barrier waits for, if any.
func printMissingShards(x *call.Call, b *show.GroupBarrier) error {
	if b == nil || len(b.Missing) == 0 {
		return nil
	}
	g := show.NewGrid("NOT ARRIVED", "WHY")
	for _, m := range b.Missing {
		g.Add(m.Shard, m.Detail)
	}
	if rest := int(b.Shards-b.Arrived) - len(b.Missing); rest > 0 {
		g.Add(fmt.Sprintf("and %d more", rest), "")
	}
	return x.TableBelow(g)
}
