package render

import (
	"fmt"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/fsm"
)

// BarrierRecord renders the reports that a barrier of a changefeed or a group has counted, and says where that record ends.
func BarrierRecord(view *fsm.View, b fsm.Barrier) *weirv1.BarrierRecord {
	out := &weirv1.BarrierRecord{}
	isCrowded := false
	for r := range view.CountedReports(b.Key) {
		out.Reports = append(out.Reports, &weirv1.CountedReport{
			Dispatcher: uint64(r.Dispatcher), Table: ValidText(r.Table), Node: string(r.Node), Token: uint64(r.Epoch), At: r.At, DroppedAt: r.DroppedAt,
		})
		first := len(out.GetReports()) - fsm.KeptReportsEach
		isCrowded = isCrowded || first >= 0 && out.GetReports()[first].GetDispatcher() == uint64(r.Dispatcher)
	}
	switch {
	case !b.Record.Started:
		out.Incomplete = "No reports were recorded, because the barrier was opened before the cluster had feature level 9."
	case len(out.GetReports()) < int(b.Record.Size):
		out.Incomplete = fmt.Sprintf("Its reports are no longer kept. Only the last %d barriers keep theirs, or fewer if those have thousands.",
			fsm.KeptReportRecords)
	case b.Round.First != 0 && b.Round.First != b.Key.At.TS:
		out.Incomplete = "The record has only the latest round. Shards that had arrived continued while others were late, and must arrive again."
	case b.Record.Truncated:
		out.Incomplete = fmt.Sprintf("The record ends after the first %d participants.", fsm.MaxCountedReports)
	case isCrowded:
		out.Incomplete = fmt.Sprintf("The record has only the last %d reports of each participant.", fsm.KeptReportsEach)
	}
	return out
}

// writerNode returns "" if the barrier is from below level 9, and its writer's node has registered again.
func writerNode(view *fsm.View, b *fsm.Barrier) string {
	if n, found := view.NodeOf(b.WriterIncarnation); found {
		return string(n.Name)
	}
	return string(b.Record.WriterNode)
}

func lastActor(view *fsm.View, b *fsm.Barrier) *weirv1.BarrierActor {
	actor := &weirv1.BarrierActor{Node: writerNode(view, b), Token: uint64(b.WriterEpoch)}
	if row, exists := view.Dispatcher(b.Writer); exists {
		shard, _ := view.Table(row.Table)
		actor.Shard = shard.Name
	} else if reports := view.ReportsOf(b.Key, b.Writer); len(reports) > 0 {
		actor.Shard = reports[0].Table
	}
	return actor
}
