package server

import (
	"context"
	"fmt"

	"github.com/weir-project/weir/api/internal/nodewire"
	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/labels"
	"github.com/weir-project/weir/internal/planning"
)

// Enums are converted by value: weir.v1 uses the state machine's numbers, which enum_test.go verifies.

func (s *Server) changefeedToProto(ctx context.Context, view *fsm.View, f fsm.Changefeed) *weirv1.Changefeed {
	out := replicatedChangefeed(f)
	out.Health = s.healthToProto(ctx, view, f)
	return out
}

// replicatedChangefeed, replicatedDispatcher and replicatedNode omit the leader's soft state, so they suit any log index.
func replicatedChangefeed(f fsm.Changefeed) *weirv1.Changefeed {
	return &weirv1.Changefeed{
		Id: uint64(f.ID), Name: f.Name, Status: weirv1.ChangefeedStatus(f.Status), Source: f.Source, Sink: f.Sink,
		SinkFenced: f.SinkFenced, SinkMaxWriteMs: f.SinkMaxWriteMS, Start: nodewire.FromPosition(f.Start), Run: f.Run,
		CreatedAt: f.CreatedAt, SyncPointEvery: f.SyncPointEvery, Trigger: uint64(f.Trigger),
		Watermark: nodewire.FromPosition(f.Watermark), WatermarkAt: f.WatermarkAt, StatusAt: f.StatusAt, StatusBy: f.StatusBy,
		Reason: f.Reason, Detail: validText(f.Detail), FailedBy: uint64(f.FailedBy), Patterns: planning.EncodeScope(f.Scope),
		Verification: verificationToProto(f.Verification), Placement: placementRulesToProto(f.Placement),
	}
}

// watermarkHold returns the dispatcher or barrier that bounds a changefeed's watermark in the replicated state, or nil.
func watermarkHold(view *fsm.View, feed fsm.Changefeed) *weirv1.WatermarkHold {
	at, holder := view.CheckpointBound(feed)
	hold := &weirv1.WatermarkHold{
		At: nodewire.FromPosition(at), Dispatcher: uint64(holder.Dispatcher), Node: string(holder.Node),
		Incarnation: uint64(holder.Incarnation), Operator: uint64(holder.Operator),
	}
	if holder.Dispatcher != 0 {
		hold.Text = fmt.Sprintf("dispatcher %d, which is %s at %s; see why with: weir dispatcher explain %d",
			holder.Dispatcher, holder.Detail, at, holder.Dispatcher)
		if holder.Dispatcher == feed.Trigger {
			hold.Text = "the trigger, " + hold.GetText()
		}
		return hold
	}
	for b := range view.Barriers(feed.ID) {
		hold.Barrier = nodewire.FromPosition(b.Key.At)
		hold.Text = fmt.Sprintf("the barrier at %s, which is %s; see why with: weir barrier get %s %s",
			b.Key.At, b.Status, feed.Name, b.Key.At)
		return hold
	}
	return nil
}

func tableToProto(feed fsm.Changefeed, t fsm.Table, dispatchers uint32) *weirv1.Table {
	return &weirv1.Table{
		Id: int64(t.ID), Changefeed: feed.Name, Schema: t.Schema, Name: t.Name, Dropping: t.Dropping,
		CreatedAt: t.CreatedAt, Dispatchers: dispatchers,
	}
}

func (s *Server) dispatcherToProto(view *fsm.View, d fsm.Dispatcher) *weirv1.Dispatcher {
	out := replicatedDispatcher(view, d)
	// Ignore progress reported under another epoch.
	if p, ok := s.progress(d.ID); ok && p.GetEpoch() == uint64(d.Epoch) {
		out.Progress = p
	}
	return out
}

func replicatedDispatcher(view *fsm.View, d fsm.Dispatcher) *weirv1.Dispatcher {
	table, _ := view.Table(d.Table)
	feed, _ := view.ChangefeedByID(table.Changefeed)
	out := &weirv1.Dispatcher{
		Id: uint64(d.ID), Changefeed: feed.Name, Schema: table.Schema, Table: table.Name, TableId: int64(table.ID),
		Span: spanToProto(d.Span), Phase: weirv1.Phase(d.Phase), Incarnation: uint64(d.Incarnation),
		Epoch: uint64(d.Epoch), Operator: uint64(d.Slot), Position: nodewire.FromPosition(d.Position),
		PlacedAt: d.PlacedAt, PhaseAt: d.PhaseAt, PhaseMs: d.PhaseMS, Failures: d.Failures,
		Trigger: table.Trigger, Waits: d.Waits, Leaving: d.Leaving,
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

func (s *Server) progress(id fsm.DispatcherID) (*weirv1.Progress, bool) {
	if s.config.Soft == nil {
		return nil, false
	}
	p, ok := s.config.Soft.Progress(id)
	if !ok {
		return nil, false
	}
	return nodewire.FromProgress(p), true
}

func recordToProto(r fsm.PlacementRecord) *weirv1.PlacementRecord {
	return &weirv1.PlacementRecord{
		Seq: r.Seq, Epoch: uint64(r.Epoch), Node: string(r.Node), Incarnation: uint64(r.Incarnation), HasRun: r.HasRun,
		PlacedAt: r.PlacedAt, EndedAt: r.EndedAt, EndedMs: r.EndedMS, WallMs: r.WallMS, Reason: r.Reason, Detail: fsm.DisplayText(r.Detail),
		Position: nodewire.FromPosition(r.Position), EpochText: tokenText(r.Epoch), IncarnationText: tokenText(r.Incarnation),
	}
}

func operatorToProto(view *fsm.View, o fsm.Operator) *weirv1.Operator {
	row := &weirv1.Operator{
		Id: uint64(o.ID), Kind: weirv1.OperatorKind(o.Kind), Dispatcher: uint64(o.Dispatcher), Changefeed: o.Changefeed,
		Table: o.Table, From: string(o.From), FromIncarnation: uint64(o.FromIncarnation), To: string(o.To),
		ToIncarnation: uint64(o.ToIncarnation), Epoch: uint64(o.Epoch), Aborting: o.Aborting, Drop: o.Drop, By: o.By,
		Since: o.Since, SinceMs: o.SinceMS, Result: weirv1.OperatorResult(o.Result), Reason: o.Reason,
		Detail: validText(fsm.DisplayText(o.Detail)),
		Ended:  o.Ended, EndedMs: o.EndedMS, ReplacedBy: uint64(o.ReplacedBy), WaitsFor: waitsFor(view, o), Moved: o.Moved,
		DeadlineMs: o.DeadlineMS, StuckAt: o.StuckAt, IdText: tokenText(o.ID), EpochText: tokenText(o.Epoch),
	}
	for _, span := range o.Spans {
		row.Spans = append(row.Spans, spanToProto(span))
	}
	for _, t := range o.Targets {
		row.Targets = append(row.Targets, &weirv1.OperatorTarget{Node: string(t.Node), Incarnation: uint64(t.Incarnation)})
	}
	for _, id := range o.Sources {
		row.Sources = append(row.Sources, uint64(id))
	}
	for _, id := range o.Made {
		row.Made = append(row.Made, uint64(id))
	}
	return row
}

// waitsFor describes the node action that a running operator is waiting for.
func waitsFor(view *fsm.View, o fsm.Operator) string {
	if o.Result != 0 {
		return ""
	}
	d, ok := view.WaitsFor(o)
	if !ok || d.Phase == fsm.Absent || d.Phase == fsm.Running {
		return ""
	}
	node, _ := view.NodeOf(d.Incarnation)
	what := "stop"
	if d.Phase == fsm.Starting {
		what = "start"
	}
	text := fmt.Sprintf("node %s to %s dispatcher %d under epoch %s", node.Name, what, d.ID, d.Epoch)
	if node.Status == fsm.NodeStatusFenced {
		text += ", or to expire (it is fenced)"
	}
	return text
}

func replicatedNode(view *fsm.View, n fsm.Node) *weirv1.Node {
	return &weirv1.Node{
		Name: string(n.Name), Incarnation: uint64(n.Incarnation), Status: weirv1.NodeStatus(n.Status), Address: n.Address,
		LeaseMs: n.LeaseMS, ClockClass: uint32(n.ClockClass), Protocol: n.Protocol, BootId: n.BootID, LastTick: n.LastTick,
		RegisteredAt: n.RegisteredAt, RegisteredMs: n.RegisteredMS, FenceWhy: n.FenceWhy,
		Placements: view.Load(n.Incarnation).Placements, EndedAt: n.EndedAt, IncarnationText: tokenText(n.Incarnation),
		Labels: labels.ToMap(n.Labels), Weight: n.EffectiveWeight(),
		Drain: drainToProto(view, n, func(*fsm.View, fsm.Node, fsm.Changefeed) bool { return true }),
	}
}

func (s *Server) nodeToProto(view *fsm.View, n fsm.Node) *weirv1.Node {
	out := replicatedNode(view, n)
	out.Drain = drainToProto(view, n, s.mayRun)
	if schemes := s.schemes(n.Incarnation); schemes != nil {
		out.SourceSchemes, out.SinkSchemes = schemes.Sources, schemes.Sinks
	}
	if s.config.Soft == nil {
		return out
	}
	if l, ok := s.config.Soft.Lease(n.Incarnation); ok {
		out.Lease = &weirv1.Lease{
			HeardAgeMs: uint64(max(l.HeardAge, 0).Milliseconds()), Named: l.Named, GateOpen: l.GateOpen,
			GateReason: l.GateReason, SetHashEqual: l.SetHashEqual, ExpiresInMs: uint64(max(l.ExpiresIn, 0).Milliseconds()),
			Silenced: l.Silenced,
		}
	}
	return out
}

func digestToProto(d fsm.Digest) *weirv1.Digest { return &weirv1.Digest{A: d.A, B: d.B} }
