package explore

import (
	"cmp"
	"fmt"

	"github.com/weir-project/weir/fsm"
)

// In a world with World.Resizable, the group is created with a count of 1, and its cells are the even and the odd hashes.

func resizeWorld() *World {
	return &World{
		Name: "resize",
		Bounds: "1 shard that is split into 2 and merged again; 2 workers whose warm-ups succeed or fail, of which 1 is lost and " +
			"either is drained at any time; moves, cancellations, fatal errors, pauses, resizes, the group's removal",
		Nodes: 2, Workers: 2, Resizable: true, Cells: []cell{whole("even"), whole("odd")}, MaxDispatchers: 2,
		Requests: []kind{
			doAdd, doMove, doReshard, doResize, doWarm, doFailWarmUp, doHandOver, doCancel, doPause, doResume, doRemoveGroup, doRegister,
			doStartDrain, doClearDrain,
		},
		Losses: true, Lost: 1,
	}
}

func resizeRestoreWorld() *World {
	return &World{
		Short: true,
		Name:  "resize and restore",
		Bounds: "1 shard that is split into 2 and merged again; 1 worker whose warm-ups succeed or fail; cancellations, fatal errors, the " +
			"group's removal, 1 restore",
		Nodes: 1, Workers: 1, Resizable: true, Cells: []cell{whole("even"), whole("odd")}, MaxDispatchers: 2,
		Requests: []kind{doAdd, doReshard, doWarm, doFailWarmUp, doHandOver, doCancel, doResume, doRemoveGroup, doRegister},
		Restores: 1,
	}
}

func (w *World) cellsOfShard(keys fsm.ShardKeys) (set cells) {
	for i := range w.Cells {
		if uint32(i)%keys.Count == keys.Number {
			set |= 1 << i
		}
	}
	return set
}

// buildReshard splits the only shard or merges the two. The first new shard goes to the target, and the other to the first node.
func (w *World) buildReshard(sh *shape, target int) scriptedCommand {
	m := &fsm.Reshard{Sources: []fsm.DispatcherID{sh.rows[0].ID}, Count: 2, Targets: []fsm.NodeName{w.nodeName(target), w.nodeName(0)}}
	line := fmt.Sprintf("reshard %s count=2 targets=%s,%s", dispatcherName(m.Sources[0]), m.Targets[0], m.Targets[1])
	if len(sh.rows) > 1 {
		m.Sources, m.Count, m.Targets = append(m.Sources, sh.rows[1].ID), 1, m.Targets[:1]
		line = fmt.Sprintf("reshard %s,%s count=1 targets=%s", dispatcherName(m.Sources[0]), dispatcherName(m.Sources[1]), m.Targets[0])
	}
	return scriptedCommand{command: m, line: line}
}

// warmUps returns a report for each operator, and for each of its new shards.
func warmUps(sh *shape, k kind) (all []action) {
	for i := range sh.ops {
		for child := range max(len(sh.ops[i].Children), 1) {
			all = append(all, action{kind: k, a: uint8(i), b: uint8(child)})
		}
	}
	return all
}

func buildWarm(op *fsm.Operator, child int, what fsm.ReportKind) scriptedCommand {
	id, from := op.Dispatcher, fsm.Destination{Node: cmp.Or(op.To, op.From), Incarnation: cmp.Or(op.ToIncarnation, op.FromIncarnation)}
	if op.IsReshard() {
		id, from = op.Children[child].Dispatcher, op.Targets[child]
	}
	return reportOf(from.Node, from.Incarnation, fsm.PlacementReport{
		Dispatcher: id, Epoch: fsm.Epoch(op.ID), What: what,
	})
}
