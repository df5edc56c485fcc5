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

// reshardScript splits the only shard or merges the two. The first new shard goes to the target, and the other to the first node.
func (w *World) reshardScript(sh *shape, target int) string {
	if len(sh.rows) > 1 {
		return fmt.Sprintf("reshard d%d,d%d count=1 targets=%s", sh.rows[0].ID, sh.rows[1].ID, w.nodeName(target))
	}
	return fmt.Sprintf("reshard d%d count=2 targets=%s,%s", sh.rows[0].ID, w.nodeName(target), w.nodeName(0))
}

// warmUps returns a report for each operator, and for each of its new shards.
func warmUps(sh *shape, k kind) (all []action) {
	for i := range sh.ops {
		for child := range max(len(sh.ops[i].Children), 1) {
			all = append(all, k.with(uint8(i), uint8(child)))
		}
	}
	return all
}

func warmUpScript(op *fsm.Operator, child int, what fsm.ReportKind) string {
	id, from := op.Dispatcher, fsm.Destination{Node: cmp.Or(op.To, op.From), Incarnation: cmp.Or(op.ToIncarnation, op.FromIncarnation)}
	if op.IsReshard() {
		id, from = op.Children[child].Dispatcher, op.Targets[child]
	}
	return fmt.Sprintf("report %s#%s %s d%d@%s", from.Node, from.Incarnation, what, id, op.ID)
}
