package explore

import (
	"fmt"
	"math"
	"strings"

	"github.com/weir-project/weir/fsm"
)

// The worlds of shard groups.
//
// Problem: groups have commands and rules of their own, but their shards move by the same operators and orders as a changefeed's
// dispatchers. A second model of the nodes would double the checker, and could drift from the first.
//
// Idea: the state machine stores a group as a changefeed with one table and one dispatcher for each shard, and so does the model. A
// world with World.Workers has the same nodes and actions as any other. This file only turns an action into the group's command where
// that differs: doAddTable adds a shard, doDropTable removes one, and doPause pauses the group. It also adds what only workers can do,
// which is to warm up before a move, and to report a fatal error that parks the shard.
//
// Invariant: every property of a changefeed holds for a group too, including one writer per key. In addition, a shard is placed only on a
// worker of its group, and a report about one shard never changes the phase of another. checkGroup checks both after every command.

func shardWorld() *World {
	shard := []fsm.TableSpec{{Name: "a"}}
	return &World{
		Short: true,
		Name:  "one shard",
		Bounds: "one named shard, removed and added again while it still runs; 2 workers that are lost at any time, and a node " +
			"outside the group; moves, removals, cancellations, fatal errors, pauses",
		Nodes: 3, Workers: 2, Cells: []cell{whole("a")}, First: shard, Tables: shard, MaxDispatchers: 2,
		Requests: []kind{doAdd, doMove, doRemove, doCancel, doPause, doResume, doDropTable, doAddTable, doRegister},
		Losses:   true, Lost: 2, Remembered: 1,
	}
}

func twoShardsWorld() *World {
	return &World{
		Short:  true,
		Name:   "two shards",
		Bounds: "2 shards, 2 workers that are lost at any time; moves, merges, fatal errors, pauses",
		Nodes:  2, Workers: 2, Cells: []cell{whole("a"), whole("b")}, First: []fsm.TableSpec{{Name: "a"}, {Name: "b"}}, MaxDispatchers: 2,
		Requests: []kind{doAdd, doMove, doMerge, doPause, doResume, doRegister},
		Losses:   true,
	}
}

// warmUpWorld has no deadlines. One that passes has the same effect as the destination's report, which can come at any time. The
// records of failed warm-ups are not modeled, because no decision of Apply reads them.
func warmUpWorld() *World {
	shard := []fsm.TableSpec{{Name: "a"}}
	return &World{
		Short: true,
		Name:  "warm-up",
		Bounds: "one named shard; 2 workers whose warm-ups succeed or fail, and that are lost, fenced or drained at any time; moves, " +
			"removals, cancellations, fatal errors, pauses",
		Nodes: 2, Workers: 2, Cells: []cell{whole("a")}, First: shard, Tables: shard, MaxDispatchers: 1,
		Requests: []kind{
			doAdd, doMove, doWarm, doFailWarmUp, doHandOver, doCancel, doPause, doResume, doDropTable, doRegister, doFence, doStartDrain,
			doClearDrain,
		},
		Losses: true,
	}
}

// fatalMarker takes the place of the position in a doReport, and makes that report fatal. A shard has no position, and no track is long
// enough to reach this value. A field of its own would enlarge the action that the search stores for each of its millions of states.
const fatalMarker = math.MaxUint8

// fatalStop returns the report that a dispatcher has stopped with a fatal error.
func fatalStop(dispatcher uint8) action {
	return doReport.with(dispatcher, uint8(fsm.ReportStopped), fatalMarker)
}

// hasFatalErrors reports whether workers report them. A world in which shards work leaves them out, unless it can resume a parked shard.
func (w *World) hasFatalErrors() bool { return w.Workers > 0 && (w.Work == 0 || w.allows(doResume)) }

func (w *World) groupCreation() string {
	if w.Resizable {
		return "create-group " + feedName + " count=1"
	}
	var names []string
	for _, shard := range w.First {
		names = append(names, shard.Name)
	}
	return "create-group " + feedName + " shards=" + strings.Join(names, ",")
}

// groupScript returns "" if the world has no group, or if the action is the same for a group as for a changefeed.
func (w *World) groupScript(sh *shape, a action) string {
	if w.Workers == 0 {
		return ""
	}
	//exhaustive:ignore
	switch a.kind {
	case doPause:
		return "pause-group " + feedName
	case doResume:
		isRunning := len(sh.feeds) > 0 && sh.feeds[0].Status == fsm.ChangefeedRunning
		return fmt.Sprintf("resume-group %s failed=%t", feedName, isRunning)
	case doAddTable:
		return "change-shards " + feedName + " add=" + w.Tables[a.table()].Name
	case doDropTable:
		return "change-shards " + feedName + " remove=" + sh.tabs[a.table()].Name
	case doWarm:
		return warmUpScript(&sh.ops[a.operator()], a.child(), fsm.ReportWarm)
	case doFailWarmUp:
		return warmUpScript(&sh.ops[a.operator()], a.child(), fsm.ReportStartFailed)
	case doHandOver:
		return "hand-over " + sh.ops[a.operator()].ID.String()
	case doForget:
		return fmt.Sprintf("goodbye %s#%s", sh.stragglers[a.index()].Node, sh.stragglers[a.index()].Incarnation)
	case doReshard:
		return w.reshardScript(sh, a.node())
	case doResize:
		return fmt.Sprintf("resize-group %s count=%d", feedName, a.index()+1)
	case doRemoveGroup:
		return "remove-group " + feedName
	default:
		return w.groupBarrierScript(sh, a)
	}
}

// checkGroup checks that shards run only on the group's workers, and that a report about one shard stops no other.
func (w *World) checkGroup(before, after *shape, a action) error {
	if w.Workers == 0 {
		return nil
	}
	for i := range after.rows {
		row := &after.rows[i]
		if row.placed() && row.node >= w.Workers {
			return violation("a shard runs only on its group's workers", "dispatcher %d is on %s", row.ID, w.nodeName(row.node))
		}
		was := before.rank(row.ID)
		changedPhase := was >= 0 && before.rows[was].Phase != row.Phase
		reportOfAnother := a.kind == doReport && a.dispatcher() != was
		if changedPhase && reportOfAnother {
			return violation("a shard's failure stays local", "dispatcher %d is now %s", row.ID, row.Phase)
		}
	}
	if err := checkActionToken(before, after); err != nil {
		return err
	}
	return checkArrivals(before, after)
}
