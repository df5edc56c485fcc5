package render

import (
	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/rpc/nodewire"
)

// Dispatcher renders a dispatcher without its progress.
func Dispatcher(view *fsm.View, d fsm.Dispatcher) *weirv1.Dispatcher {
	table, _ := view.Table(d.Table)
	feed, _ := view.ChangefeedByID(table.Changefeed)
	if feed.IsGroup() { // these only count a shard's arrivals, which Group.barrier describes
		d.Position, d.Waits = fsm.Position{}, false
	}
	out := &weirv1.Dispatcher{
		Id: uint64(d.ID), Changefeed: feed.Name, Schema: table.Schema, Table: table.Name, TableId: int64(table.ID),
		Span: Span(d.Span), Phase: weirv1.Phase(d.Phase), Incarnation: uint64(d.Incarnation),
		Epoch: uint64(d.Epoch), Operator: uint64(d.Slot), Position: nodewire.FromPosition(d.Position),
		PlacedAt: d.PlacedAt, PhaseAt: d.PhaseAt, PhaseMs: d.PhaseMS, Failures: d.Failures,
		Trigger: table.Trigger, Waits: d.Waits, Leaving: d.Leaving, Shard: feed.IsGroup(),
		IncarnationText: tokenText(d.Incarnation), EpochText: tokenText(d.Epoch), OperatorText: tokenText(d.Slot),
	}
	if node, ok := view.NodeOf(d.Incarnation); ok {
		out.Node = string(node.Name)
	}
	if node, ok := view.Pin(d.ID); ok {
		out.PinnedNode = string(node)
	}
	if d.Phase == fsm.Absent {
		if holder, held := view.HeldBy(d); held {
			out.HeldBy = uint64(holder.ID)
		}
	}
	return out
}

// Operator renders a running or finished operator.
func Operator(view *fsm.View, o fsm.Operator) *weirv1.Operator {
	if view.Meta().Level < fsm.Level8 { // a watch or a list of entries can replay such a state long after the upgrade
		o = o.WithoutWorkerText()
	}
	row := &weirv1.Operator{
		Id: uint64(o.ID), Kind: weirv1.OperatorKind(o.Kind), Dispatcher: uint64(o.Dispatcher), Changefeed: o.Changefeed,
		Table: o.Table, From: string(o.From), FromIncarnation: uint64(o.FromIncarnation), To: string(o.To),
		ToIncarnation: uint64(o.ToIncarnation), Epoch: uint64(o.Epoch), Aborting: o.Aborting, Drop: o.Drop, By: o.By,
		Since: o.Since, SinceMs: o.SinceMS, Result: weirv1.OperatorResult(o.Result), Reason: o.Reason,
		Detail: ValidText(fsm.DisplayText(o.Detail)),
		Ended:  o.Ended, EndedMs: o.EndedMS, ReplacedBy: uint64(o.ReplacedBy), WaitsFor: OperatorWaitsFor(view, o), Moved: o.Moved,
		Warming: o.Warming, ShardCount: o.Count,
		DeadlineMs: o.DeadlineMS, StuckAt: o.StuckAt, IdText: tokenText(o.ID), EpochText: tokenText(o.Epoch), Shard: IsShardOperator(view, &o),
	}
	for _, span := range o.Spans {
		row.Spans = append(row.Spans, Span(span))
	}
	for _, t := range o.Targets {
		row.Targets = append(row.Targets, &weirv1.OperatorTarget{Node: string(t.Node), Incarnation: uint64(t.Incarnation)})
	}
	for _, id := range o.Sources {
		row.Sources = append(row.Sources, uint64(id))
	}
	for _, child := range o.Children {
		row.NewShards = append(row.NewShards, fsm.ShardKeys{Number: child.Number}.Name())
	}
	for _, id := range o.Made {
		row.Made = append(row.Made, uint64(id))
	}
	return row
}

// OperatorWaitsFor describes the node action that a running operator is waiting for.
func OperatorWaitsFor(view *fsm.View, o fsm.Operator) string {
	if o.Result != 0 {
		return ""
	}
	d, ok := view.WaitsFor(o)
	if !ok || d.Phase == fsm.Absent || d.Phase == fsm.Running && !o.Warming {
		return ""
	}
	node, _ := view.NodeOf(d.Incarnation)
	text := view.DescribeWait(d)
	if node.Status == fsm.NodeStatusFenced && !o.Warming {
		text += ", or to expire (it is fenced)"
	}
	return text
}
