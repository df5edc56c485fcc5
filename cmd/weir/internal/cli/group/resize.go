package group

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"time"

	"github.com/weir-project/weir/api/client"
	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/cmd/weir/internal/cli/call"
	"github.com/weir-project/weir/cmd/weir/internal/cli/cluster"
	"github.com/weir-project/weir/cmd/weir/internal/show"
	"github.com/weir-project/weir/fsm"
)

type groupResize struct {
	call.Mutation

	Group  string `arg:"" help:"Name of the group."`
	Shards uint32 `placeholder:"N" help:"The new count, at most 10000."`

	Min       uint32 `placeholder:"N" help:"Resize by load, to no fewer shards than this. It needs --max and --split-load."`
	Max       uint32 `placeholder:"N" help:"Resize by load, to no more shards than this."`
	SplitLoad uint32 `placeholder:"N" help:"Halve a shard whose load per second reaches this."`
	MergeLoad uint32 `placeholder:"N" help:"Merge two halves whose load per second is at most this; at most a quarter of --split-load. Default: 0."`
	Manual    bool   `help:"Stop resizing by load. So does --shards without --min and --max."`

	Wait bool          `help:"Wait until all shards have the new count, printing progress."`
	For  time.Duration `default:"10m" help:"With --wait: how long to wait."`
}

// Run changes a group's count, or how it follows its load.
func (c *groupResize) Run(x *call.Call) error {
	req := &weirv1.ResizeGroupRequest{Name: c.Group, Count: c.Shards}
	automatic := c.Min != 0 || c.Max != 0 || c.SplitLoad != 0 || c.MergeLoad != 0
	switch {
	case automatic && (c.Manual || c.Min == 0 || c.Max == 0 || c.SplitLoad == 0):
		return call.Usage("the flags for resizing by load are incomplete or contradictory").Next("pass --min, --max and --split-load, without --manual")
	case automatic:
		req.AutoResize = &weirv1.AutoResize{MinCount: c.Min, MaxCount: c.Max, SplitLoad: c.SplitLoad, MergeLoad: c.MergeLoad}
	case c.Shards == 0 && !c.Manual:
		return call.Usage("no new size is given").Next("pass --shards with a number from 1 to %d, or --min, --max and --split-load", fsm.MaxShardsPerCommand)
	}
	return c.send(x, req)
}

func (c *groupResize) send(x *call.Call, req *weirv1.ResizeGroupRequest) error {
	var header *weirv1.ResponseHeader
	err := x.Mutate(c.Mutation, req, func(ctx context.Context) error {
		r, err := weirv1.NewGroupsClient(x.API).ResizeGroup(ctx, req)
		header = r.GetHeader()
		return err
	})
	if err != nil || c.DryRun {
		return err
	}
	done, shards := call.Done{Group: c.Group}, call.Count(int(c.Shards), "shard")
	switch {
	case c.Shards != 0 && c.Wait:
		if err := c.wait(x); err != nil {
			return err
		}
		return x.PrintDone(header, done, "group %s has %s", c.Group, shards)
	case c.Shards != 0:
		return x.PrintDone(header, done, "group %s is being resized to %s; check the progress with: weir group get %s", c.Group, shards, c.Group)
	case c.Manual:
		return x.PrintDone(header, done, "group %s is not resized by load; its shards stay as they are", c.Group)
	default:
		return x.PrintDone(header, done, "group %s is resized by load, from %d to %d shards", c.Group, c.Min, c.Max)
	}
}

func (c *groupResize) wait(x *call.Call) error {
	last := ""
	err := x.Poll(c.For, func(ctx context.Context, api *client.Client) (string, error) {
		group, err := api.Group(ctx, c.Group, nil)
		switch {
		case err != nil:
			return "", err
		case group.GetCount() != c.Shards:
			return "", call.Failed("group %s has been resized to %d shards since", c.Group, group.GetCount()).Next("see: weir group history %s", c.Group)
		case group.GetResizeLeft() == 0:
			return "", nil
		}
		last = call.Count(int(group.GetResizeLeft()), "shard") + " left to replace"
		if concerns := group.GetConcerns(); len(concerns) > 0 {
			last += "; " + concerns[0].GetDetail()
		}
		return "group " + c.Group + ": " + last, nil
	})
	if errors.Is(err, call.ErrPollTimeout) {
		return call.Failed("group %s is not resized after %s", c.Group, c.For).Because("%s", show.Dash(last)).
			Next("the resize continues; follow it with: weir group get %s", c.Group)
	}
	return err
}

// reshardFlags are those of the commands that replace single shards.
type reshardFlags struct {
	call.Mutation
	shardArguments

	Wait bool          `help:"Wait until the shards have been replaced."`
	For  time.Duration `default:"5m" help:"With --wait: how long to wait."`
}

type groupSplit struct{ reshardFlags }

// Run halves a shard.
func (c *groupSplit) Run(x *call.Call) error {
	return c.run(x, "split", func(_ context.Context, _ *client.Client, shard *weirv1.Shard, req *weirv1.ReshardRequest) error {
		req.Count = 2 * shard.GetCount()
		return nil
	})
}

type groupMerge struct{ reshardFlags }

// Run merges a shard with its other half.
func (c *groupMerge) Run(x *call.Call) error {
	return c.run(x, "merge", func(ctx context.Context, api *client.Client, shard *weirv1.Shard, req *weirv1.ReshardRequest) error {
		number, _ := strconv.ParseUint(shard.GetName(), 10, 32) // the cluster names such shards by their numbers
		keys := fsm.ShardKeys{Number: uint32(number), Count: shard.GetCount()}
		half, even := keys.Sibling()
		if !even {
			return unmergeable(c.Group, keys, "its count is odd")
		}
		other, err := findShard(ctx, x, api, c.Group, half.Name())
		if err != nil && client.Reason(err) != fsm.UnknownShard.String() {
			return err
		}
		if other.GetCount() != half.Count {
			return unmergeable(c.Group, keys, fmt.Sprintf("no shard has exactly its other half, %s", half))
		}
		req.Dispatchers, req.Count = append(req.GetDispatchers(), other.GetDispatcher()), keys.Count/2
		return nil
	})
}

func unmergeable(group string, keys fsm.ShardKeys, why string) error {
	return call.CommandError(client.Rejected, fsm.NotAdjacent.String(), "shard %s of group %s cannot be merged", keys, group).Because("%s", why).
		Next("first merge the shards with a higher count, or run: weir group resize %s --shards N", group)
}

// run lets complete add what follows from the shard to the request.
func (c *reshardFlags) run(x *call.Call, verb string, complete func(context.Context, *client.Client, *weirv1.Shard, *weirv1.ReshardRequest) error) error {
	header, err := x.Header(c.Mutation)
	if err != nil {
		return err
	}
	req := &weirv1.ReshardRequest{Header: header}
	err = x.WithClient(func(ctx context.Context, api *client.Client) error {
		if x.Sent.Repeated() { // the name may now belong to a new shard
			return nil
		}
		shard, err := findShard(ctx, x, api, c.Group, c.Shard)
		if err != nil {
			return err
		}
		if shard.GetCount() == 0 {
			return call.CommandError(client.Rejected, fsm.ShardDispatcher.String(), "group %s has named shards, which have no halves", c.Group).
				Next("use weir group add and weir group drop")
		}
		req.Dispatchers = []uint64{shard.GetDispatcher()}
		return complete(ctx, api, shard, req)
	})
	if err != nil {
		return err
	}
	var r *weirv1.ReshardResponse
	err = x.Mutate(c.Mutation, req, func(ctx context.Context) (err error) {
		r, err = weirv1.NewGroupsClient(x.API).Reshard(ctx, req)
		return err
	})
	if err != nil || c.DryRun {
		return err
	}
	if c.Wait {
		return cluster.WaitFor(x, r.GetOperator(), c.For)
	}
	id := show.Token(r.GetOperator())
	return x.PrintDone(r.GetHeader(), call.Done{Group: c.Group, Operator: id},
		"%s %s of shard %s of group %s is admitted; wait for it with: weir operator wait %s", verb, id, c.Shard, c.Group, id)
}
