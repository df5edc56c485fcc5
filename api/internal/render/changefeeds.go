package render

import (
	"fmt"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/base/labels"
	"github.com/weir-project/weir/internal/rpc/nodewire"
)

// Changefeed renders a changefeed without its health.
func Changefeed(f fsm.Changefeed) *weirv1.Changefeed {
	return &weirv1.Changefeed{
		Id: uint64(f.ID), Name: f.Name, Status: weirv1.ChangefeedStatus(f.Status), Source: f.Source, Sink: f.Sink,
		SinkFenced: f.SinkFenced, SinkMaxWriteMs: f.SinkMaxWriteMS, Start: nodewire.FromPosition(f.Start), Run: f.Run,
		CreatedAt: f.CreatedAt, SyncPointEvery: f.SyncPointEvery, Trigger: uint64(f.Trigger),
		Watermark: nodewire.FromPosition(f.Watermark), WatermarkAt: f.WatermarkAt, StatusAt: f.StatusAt, StatusBy: f.StatusBy,
		Reason: f.Reason, Detail: ValidText(f.Detail), FailedBy: uint64(f.FailedBy), Patterns: nodewire.FromScope(f.Scope),
		Verification: verificationStatus(f.Verification), Placement: placementRules(f.Placement), LagThresholdMs: f.EffectiveLagThresholdMS(),
	}
}

// WatermarkHold returns the dispatcher or barrier that bounds a changefeed's watermark in the replicated state, or nil.
func WatermarkHold(view *fsm.View, feed fsm.Changefeed) *weirv1.WatermarkHold {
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

// Table renders a table that has the given number of dispatchers.
func Table(feed fsm.Changefeed, t fsm.Table, dispatchers uint32) *weirv1.Table {
	return &weirv1.Table{
		Id: int64(t.ID), Changefeed: feed.Name, Schema: t.Schema, Name: t.Name, Dropping: t.Dropping,
		CreatedAt: t.CreatedAt, Dispatchers: dispatchers,
	}
}

func placementRules(r fsm.PlacementRules) *weirv1.PlacementRules {
	if r == (fsm.PlacementRules{}) {
		return nil
	}
	return &weirv1.PlacementRules{Require: labels.ToMap(r.Require), SpreadBy: r.SpreadBy}
}

func verificationStatus(v fsm.Verification) *weirv1.VerificationStatus {
	if v == (fsm.Verification{}) {
		return nil
	}
	return &weirv1.VerificationStatus{EveryMs: v.EveryMS, FinishedUnixMs: v.FinishedMS, NotCompared: v.NotCompared}
}
