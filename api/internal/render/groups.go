package render

import (
	"cmp"
	"strings"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/leader/grouphealth"
)

// Group renders a group without its counts and its health.
func Group(g fsm.Changefeed) *weirv1.Group {
	status := weirv1.GroupStatus_GROUP_STATUS_PAUSED
	switch g.Status { //nolint:exhaustive // a group has only three of a changefeed's statuses
	case fsm.ChangefeedRunning:
		status = weirv1.GroupStatus_GROUP_STATUS_RUNNING
	case fsm.ChangefeedIsRemoving:
		status = weirv1.GroupStatus_GROUP_STATUS_REMOVING
	}
	out := &weirv1.Group{
		Id: uint64(g.ID), Name: g.Name, Status: status, Count: g.ShardCount(), Placement: placementRules(g.Placement), CreatedAt: g.CreatedAt,
		MaxShardsPerWorker: g.MaxPerWorker, Resized: g.IsResized(), ResizeLeft: g.Resizing.Left, Protected: g.Protected,
		HasAction: g.HasAction, HasCheckpointAction: g.Checkpoints.HasAction, CheckpointEveryMs: g.Checkpoints.Interval.EveryMS,
		StatusAt: g.StatusAt,
	}
	if g.Tolerance.Set {
		out.MaxFailingShards = &g.Tolerance.Shards
	}
	if a := g.Resizing.Auto; a != (fsm.AutoResize{}) {
		out.AutoResize = &weirv1.AutoResize{MinCount: a.MinCount, MaxCount: a.MaxCount, SplitLoad: a.SplitRate, MergeLoad: a.MergeRate}
	}
	return out
}

// AddWorstShards adds the shards that fail or lag to a group.
func AddWorstShards(out *weirv1.Group, h *grouphealth.Health) {
	out.Failing, out.ToleratedFailing = uint32(h.Troubled), uint32(h.Tolerated)
	for _, t := range h.Worst {
		out.FailingShards = append(out.FailingShards, &weirv1.FailingShard{Shard: t.Shard, Reason: t.Reason})
	}
	for _, l := range h.HighestLags {
		out.HighestLags = append(out.HighestLags, groupLag(l))
	}
	if h.Lag != nil {
		out.Lag = groupLag(*h.Lag)
	}
}

func groupLag(l grouphealth.Lag) *weirv1.GroupLag {
	return &weirv1.GroupLag{LagMs: l.LagMS, Shard: l.Shard, LimitMs: l.LimitMS}
}

func countOf(view *fsm.View, shard *fsm.Table) uint32 {
	group, _ := view.ChangefeedByID(shard.Changefeed)
	return group.KeysOf(shard).Count
}

// Shard renders a shard without its load.
func Shard(view *fsm.View, t fsm.Shard, d fsm.Dispatcher) *weirv1.Shard {
	node, _ := view.NodeOf(d.Incarnation)
	reason, detail := grouphealth.Failure(view, t, d)
	pinned, _ := view.Pin(d.ID)
	shard := &weirv1.Shard{
		Name: t.Name, Dispatcher: uint64(d.ID), Phase: weirv1.Phase(d.Phase), Node: string(node.Name), Token: uint64(d.Epoch),
		Failures: d.Failures, Parked: t.IsParked(), PinnedNode: string(pinned), Count: countOf(view, &t.Table),
		Predecessors: string(t.Descent.Predecessors), Cursors: string(t.Cursors), ParkedAt: t.Parked.At,
	}
	SetProblem(shard, reason, detail)
	return shard
}

// SetProblem sets what keeps a shard from working.
func SetProblem(shard *weirv1.Shard, reason, detail string) {
	shard.Reason, shard.Detail = ValidText(reason), ValidText(detail)
	shard.Error = shard.GetDetail()
}

// Owner renders the route to a shard. A worker that is starting or stopping the shard would reject a request, so it is not named.
func Owner(view *fsm.View, t fsm.Shard, d fsm.Dispatcher) *weirv1.Owner {
	out := &weirv1.Owner{Shard: t.Name, Dispatcher: uint64(d.ID), Count: countOf(view, &t.Table)}
	if d.Phase == fsm.Running {
		node, _ := view.NodeOf(d.Incarnation)
		out.Node, out.Address, out.Token = string(node.Name), node.Address, uint64(d.Epoch)
		out.Receipts = node.Receipts
	}
	return out
}

// IsShardOperator reports whether an operator acts on a shard. The record of a finished operator can outlive its group, whose name
// may even have been reused. It is then recognized by its node, because a worker's name begins with that of its group.
func IsShardOperator(view *fsm.View, op *fsm.Operator) bool {
	if op.IsReshard() {
		return true
	}
	if feed, ok := view.ChangefeedOrGroup(op.Changefeed); ok && feed.CreatedAt <= op.Since {
		return feed.IsGroup()
	}
	return strings.HasPrefix(string(cmp.Or(op.From, op.To)), string(fsm.WorkerName(op.Changefeed, "")))
}
