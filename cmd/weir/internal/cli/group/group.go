package group

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/cmd/weir/internal/cli/call"
	"github.com/weir-project/weir/cmd/weir/internal/cli/cluster"
	"github.com/weir-project/weir/fsm"
)

// Commands has the subcommands of weir group.
type Commands struct {
	call.Connection

	Create  groupCreate  `cmd:"" help:"Create a group with a number of shards, or with named shards."`
	Apply   groupApply   `cmd:"" help:"Create or update a group's settings and shards from a file."`
	List    groupList    `cmd:"" help:"List the groups."`
	Get     groupGet     `cmd:"" help:"Show a group's health and workers."`
	Shards  groupShards  `cmd:"" help:"List a group's shards with their owners and fencing tokens."`
	Owner   groupOwner   `cmd:"" help:"Show the worker that owns a key or a shard, and its address."`
	Explain groupExplain `cmd:"" help:"Say what a shard is doing, and why it is on its worker or has none."`
	History groupHistory `cmd:"" help:"List a shard's owners, or a group's events, with their times."`
	Move    groupMove    `cmd:"" help:"Move a shard to another worker."`
	Drain   groupDrain   `cmd:"" help:"Move all shards off a worker, and give it no new ones."`
	Pin     groupPin     `cmd:"" help:"Run a shard only on the given worker."`
	Unpin   groupUnpin   `cmd:"" help:"Let the scheduler choose a shard's worker again."`
	Resize  groupResize  `cmd:"" help:"Change a running group's number of shards, or let that follow its load."`
	Split   groupSplit   `cmd:"" help:"Replace a shard by its two halves."`
	Merge   groupMerge   `cmd:"" help:"Merge a shard with its other half."`
	Add     groupAdd     `cmd:"" help:"Add named shards. Shards that exist are left as they are."`
	Drop    groupDrop    `cmd:"" help:"Stop and remove named shards."`
	Update  groupUpdate  `cmd:"" help:"Change a group's placement rules, its limits, or its protection."`
	Park    groupPark    `cmd:"" help:"Stop some shards until they are resumed by name. They block barriers and the watermark."`
	Pause   groupPause   `cmd:"" help:"Stop every shard of a group."`
	Resume  groupResume  `cmd:"" help:"End a group's pause, or resume shards that are parked or isolated."`
	Remove  groupRemove  `cmd:"" help:"Remove a group and its shards."`

	Barrier   groupBarrier   `cmd:"" help:"Stop all shards at a clean point for the group's action, and print their values."`
	Barriers  groupBarriers  `cmd:"" help:"List a group's recent barriers."`
	Watermark groupWatermark `cmd:"" help:"Print the number that every shard has reached, or wait for it to rise."`
}

// SettingFlags holds the settings of a group besides its placement rules.
type SettingFlags struct {
	MaxShardsPerWorker *uint32 `placeholder:"N" help:"Give no worker more shards than this, even if some then have no owner. 0, the default, means no limit."`
	MaxFailingShards   *uint32 `placeholder:"N" help:"Require action only when more shards than this fail. Default: a tenth of named shards, and none of a count."`
	Protect            *bool   `negatable:"" help:"Reject every removal of the group, until an update with --no-protect."`

	CheckpointEvery *time.Duration `placeholder:"DURATION" help:"Open a checkpoint at this interval, from 1s to 24h. 0 ends that. Default: the workers' setting."`
}

// intervalMS returns nil for nil. The cluster checks the range, so a duration that would round to 0 or less becomes one that is too short.
func intervalMS(every *time.Duration) *uint64 {
	switch {
	case every == nil:
		return nil
	case *every == 0:
		return new(uint64)
	default:
		return new(uint64(max(every.Milliseconds(), 1)))
	}
}

// settings returns the flags that were given.
func (f *SettingFlags) settings() *weirv1.UpdateGroupRequest {
	given := &weirv1.UpdateGroupRequest{CheckpointEveryMs: intervalMS(f.CheckpointEvery)}
	if f.MaxShardsPerWorker != nil {
		given.MaxShardsPerWorker = *f.MaxShardsPerWorker
		given.UpdateFields = append(given.UpdateFields, "max_shards_per_worker")
	}
	if f.MaxFailingShards != nil {
		given.MaxFailingShards = f.MaxFailingShards
		given.UpdateFields = append(given.UpdateFields, "max_failing_shards")
	}
	if f.Protect != nil {
		given.Protected = *f.Protect
		given.UpdateFields = append(given.UpdateFields, "protected")
	}
	return given
}

type groupCreate struct {
	call.Mutation

	Name   string `arg:"" help:"Name of the new group: lowercase letters, digits, hyphens and underscores."`
	Shards uint32 `xor:"kind" placeholder:"N" help:"Create the shards 0 to N-1, at most 10000."`
	Named  bool   `xor:"kind" help:"Create a group whose shards you add and drop by name."`

	cluster.PlacementFlags
	SettingFlags
}

// Run creates a group.
func (c *groupCreate) Run(x *call.Call) error {
	if err := fsm.CheckGroupName(c.Name); err != nil {
		return call.Usage("group %q: %v", c.Name, err)
	}
	if c.Shards > fsm.MaxShardsPerCommand {
		return call.Usage("--shards is %d, but a group can be created with at most %d shards", c.Shards, fsm.MaxShardsPerCommand).
			Next("choose fewer")
	}
	if !c.Named && c.Shards == 0 {
		return call.Usage("the group needs one kind of shards").
			Next("pass either --shards with a number from 1 to %d, or --named", fsm.MaxShardsPerCommand)
	}
	rules, _, err := c.Rules()
	if err != nil {
		return err
	}
	settings := c.settings()
	req := &weirv1.CreateGroupRequest{
		Name: c.Name, Count: c.Shards, Placement: rules,
		MaxShardsPerWorker: settings.GetMaxShardsPerWorker(), Protected: settings.GetProtected(), MaxFailingShards: c.MaxFailingShards,
		CheckpointEveryMs: intervalMS(c.CheckpointEvery),
	}
	return x.Send(c.Mutation, weirv1.NewGroupsClient(x).CreateGroup, req, func(_ context.Context, r *weirv1.CreateGroupResponse) error {
		if c.Named {
			return x.PrintDone(r.GetHeader(), call.Done{Group: c.Name}, "group %s is created; add shards with: weir group add %s SHARD...", c.Name, c.Name)
		}
		return x.PrintDone(r.GetHeader(), call.Done{Group: c.Name}, "group %s is created with %s; start a worker, for example: weir run %s -- COMMAND",
			c.Name, call.Count(int(c.Shards), "shard"), c.Name)
	})
}

type groupUpdate struct {
	call.Mutation

	Group string `arg:"" help:"Name of the group."`

	cluster.PlacementFlags
	SettingFlags

	ClearAction bool `help:"Let barriers or checkpoints complete without an action, after a release that has removed it from all workers."`
}

// Run changes a group's settings.
func (c *groupUpdate) Run(x *call.Call) error {
	req := c.settings()
	req.ClearAction = c.ClearAction
	if changesNoSetting := !c.Given() && len(req.GetUpdateFields()) == 0 && c.CheckpointEvery == nil; changesNoSetting && !c.ClearAction {
		return call.Usage("nothing to update").
			Next("use --require, --spread-by, --max-shards-per-worker, --max-failing-shards, --checkpoint-every, --protect, --no-protect or --clear-action")
	}
	rules, fields, err := c.Rules()
	if err != nil {
		return err
	}
	req.Name, req.Placement = c.Group, rules
	req.UpdateFields = slices.Concat(fields, req.GetUpdateFields())
	return x.Send(c.Mutation, weirv1.NewGroupsClient(x).UpdateGroup, req, func(ctx context.Context, r *weirv1.UpdateGroupResponse) error {
		if !c.Given() && c.MaxShardsPerWorker == nil && (c.MaxFailingShards != nil || c.ClearAction || c.CheckpointEvery != nil) {
			return x.PrintDone(r.GetHeader(), call.Done{Group: c.Group}, "the settings of group %s are updated", c.Group)
		}
		if !c.Given() && c.MaxShardsPerWorker == nil {
			return x.PrintDone(r.GetHeader(), call.Done{Group: c.Group}, "group %s is %sprotected from removal", c.Group, call.DescribeIf(!*c.Protect, "not "))
		}
		return x.PrintDone(r.GetHeader(), call.Done{Group: c.Group, Warnings: cluster.WarnUnmatched(ctx, x, c.Group, rules)},
			"the placement rules of group %s are updated; the scheduler moves its shards where necessary", c.Group)
	})
}

type groupPause struct {
	call.Mutation

	Group string `arg:"" help:"Name of the group."`
}

// Run pauses a group.
func (c *groupPause) Run(x *call.Call) error {
	req := &weirv1.PauseGroupRequest{Name: c.Group}
	return x.Send(c.Mutation, weirv1.NewGroupsClient(x).PauseGroup, req, func(_ context.Context, r *weirv1.PauseGroupResponse) error {
		return x.PrintDone(r.GetHeader(), call.Done{Group: c.Group, Warnings: x.Warn(x.Stragglers(c.Group))},
			"group %s is paused, and its shards are stopping; resume it with: weir group resume %s", c.Group, c.Group)
	})
}

type groupResume struct {
	call.Mutation

	Group  string   `arg:"" help:"Name of the group."`
	Shard  []string `arg:"" optional:"" sep:"none" help:"Resume these shards. Without any, the pause ends, and parked shards stay parked."`
	Failed bool     `help:"Resume all shards that an error has parked, or that are isolated. Those that a person has parked stay parked."`
}

// Run ends a pause, or resumes shards.
func (c *groupResume) Run(x *call.Call) error {
	if c.Failed && len(c.Shard) > 0 {
		return call.Usage("--failed cannot be combined with names of shards").Next("use one of the two")
	}
	req := &weirv1.ResumeGroupRequest{Name: c.Group, Shards: c.Shard, Failed: c.Failed}
	return x.Send(c.Mutation, weirv1.NewGroupsClient(x).ResumeGroup, req, func(ctx context.Context, r *weirv1.ResumeGroupResponse) error {
		result := fmt.Sprintf("the failed shards of group %s are resumed", c.Group)
		switch {
		case len(c.Shard) > 0:
			result = fmt.Sprintf("the given shards of group %s are resumed", c.Group)
		case !c.Failed:
			result = fmt.Sprintf("group %s is running, and its isolated shards are retried now", c.Group)
		}
		if c.Failed || len(c.Shard) > 0 {
			defer notePause(ctx, x, c.Group)
		}
		return x.PrintDone(r.GetHeader(), call.Done{Group: c.Group, Shards: new(r.GetUnparked())}, "%s%s%s", result,
			call.DescribeIf(r.GetUnparked() > 0, "; no longer parked: %d", r.GetUnparked()),
			call.DescribeIf(r.GetStillParked() > 0, "; still parked: %d, see: weir group shards %s --not-running", r.GetStillParked(), c.Group))
	})
}

// notePause says why resumed shards do not start. It is best effort: the command has succeeded either way.
func notePause(ctx context.Context, x *call.Call, group string) {
	r, _ := weirv1.NewGroupsClient(x.API).GetGroup(ctx, &weirv1.GetGroupRequest{Name: group, SettingsOnly: true})
	if r.GetGroup().GetStatus() == weirv1.GroupStatus_GROUP_STATUS_PAUSED {
		x.Remark("weir: group %s is still paused; end the pause with: weir group resume %s", group, group)
	}
}

type groupRemove struct {
	call.Mutation

	Group string `arg:"" help:"Name of the group."`
}

// Run removes a group.
func (c *groupRemove) Run(x *call.Call) error {
	req := &weirv1.RemoveGroupRequest{Name: c.Group}
	return x.Send(c.Mutation, weirv1.NewGroupsClient(x).RemoveGroup, req, func(ctx context.Context, r *weirv1.RemoveGroupResponse) error {
		warnings := append(liveWorkers(ctx, x, c.Group), x.Stragglers(c.Group)...)
		defer x.NoteProblems(warnings) // after the note of a replay
		return x.PrintDone(r.GetHeader(), call.Done{Group: c.Group, Warnings: call.ProblemRows(warnings)},
			"group %s is being removed; its name is free when its last shard has stopped", c.Group)
	})
}

// liveWorkers returns a warning of workers that outlive their group. It is best effort: the command has succeeded either way.
func liveWorkers(ctx context.Context, x *call.Call, group string) []*weirv1.Problem {
	if g, err := x.API.Group(ctx, group, nil); err == nil && g.GetStatus() != weirv1.GroupStatus_GROUP_STATUS_REMOVING {
		return nil // the response is a replay, and the group has been created again
	}
	nodes, _ := x.API.ListNodes(ctx, &weirv1.ListNodesRequest{Group: group})
	live := 0
	for _, node := range nodes {
		if node.GetStatus() == weirv1.NodeStatus_NODE_STATUS_LIVE {
			live++
		}
	}
	if live == 0 {
		return nil
	}
	detail := fmt.Sprintf("group %s still has %s, and a worker that restarts with a count creates the group again",
		group, call.Count(live, "live worker"))
	return []*weirv1.Problem{call.Warning("GROUP_HAS_WORKERS", detail, "shut the workers down, and stop whatever restarts them")}
}
