package render

import (
	"fmt"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/rpc/nodewire"
)

// Barrier renders an open or ended barrier.
func Barrier(view *fsm.View, b fsm.Barrier) *weirv1.Barrier {
	feed, _ := view.ChangefeedByID(b.Key.Changefeed)
	row := &weirv1.Barrier{
		Changefeed: feed.Name, ChangefeedId: uint64(b.Key.Changefeed), Run: b.Key.Run, At: nodewire.FromPosition(b.Key.At),
		Spec: nodewire.FromSpec(&b.Spec), Status: weirv1.BarrierStatus(b.Status), Result: weirv1.BarrierResult(b.Result),
		TriggerSaid: b.TriggerSaid, Permission: b.Permission, Writer: uint64(b.Writer), WriterEpoch: uint64(b.WriterEpoch),
		WriterNode: writerNode(view, &b), WriterIncarnation: uint64(b.WriterIncarnation), NotBegun: b.NotBegun, Unknown: b.Unknown,
		OpenedAt: b.OpenedAt, GrantedAt: b.GrantedAt, WrittenAt: b.WrittenAt, EndedAt: b.EndedAt, OpenedMs: b.OpenedMS,
		OpenedBy: uint64(b.OpenedBy), DeadlineMs: b.DeadlineMS, StuckAt: b.StuckAt, Notes: ValidText(fsm.DisplayText(b.Notes)),
	}
	if b.Status == fsm.BarrierEnded {
		return row
	}
	members, behind, unpassed := view.BarrierProgress(b.Key)
	row.Members, row.Behind, row.Unpassed = uint64(members), uint64(behind), uint64(unpassed)
	row.WaitsFor = barrierWaitsFor(feed, b, row)
	return row
}

// barrierWaitsFor describes what an open barrier is waiting for.
func barrierWaitsFor(feed fsm.Changefeed, b fsm.Barrier, row *weirv1.Barrier) string {
	name := feed.Name + " " + b.Key.At.String()
	switch b.Status {
	case fsm.BarrierInWriting:
		return fmt.Sprintf("dispatcher %d on node %s to write it", b.Writer, row.GetWriterNode())
	case fsm.BarrierPassing:
		return fmt.Sprintf("%d of %d dispatchers to pass it", row.GetUnpassed(), row.GetMembers())
	case fsm.BarrierUndecided:
		return "a decision whether it was written: compare the sink, then: weir barrier decide " + name
	case fsm.BarrierEnded:
		return ""
	case fsm.BarrierCollecting:
	default:
	}
	switch {
	case row.GetBehind() > 0:
		return fmt.Sprintf("%d of %d dispatchers to reach it", row.GetBehind(), row.GetMembers())
	case b.Spec.TriggerTakesPart() && !b.TriggerSaid:
		return fmt.Sprintf("dispatcher %d, the trigger, to report it after its earlier barriers", feed.Trigger)
	case feed.Status != fsm.ChangefeedRunning:
		return fmt.Sprintf("changefeed %s to run: it is %s", feed.Name, feed.Status)
	default:
		return "a writer: a running dispatcher that is blocked at the barrier and has no operator"
	}
}

// ListMissing adds to row up to limit dispatchers that the open barrier is waiting for.
func ListMissing(view *fsm.View, b fsm.Barrier, row *weirv1.Barrier, limit int) {
	if limit == 0 {
		limit = defaultMissing
	}
	limit = min(limit, maxMissing)
	for d := range view.BarrierMissing(b) {
		if len(row.GetMissing()) == limit {
			row.MissingMore = true
			return
		}
		t, _ := view.Table(d.Table)
		node, _ := view.NodeOf(d.Incarnation)
		row.Missing = append(row.Missing, &weirv1.BarrierMissing{
			Dispatcher: uint64(d.ID), Schema: t.Schema, Table: t.Name, Trigger: t.Trigger, Span: Span(d.Span),
			Phase: weirv1.Phase(d.Phase), Node: string(node.Name), Incarnation: uint64(d.Incarnation), Epoch: uint64(d.Epoch),
			Operator: uint64(d.Slot), Position: nodewire.FromPosition(d.Position),
		})
	}
}

const (
	defaultMissing = 20
	maxMissing     = 1000
)
