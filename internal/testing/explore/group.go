package explore

import (
	"fmt"
	"strings"

	"github.com/weir-project/weir/fsm"
)

// In a world with World.Workers, the changefeed is a group of named shards, and its tables are the shards. The actions are the
// same, but become the commands for groups. A stop report may also be fatal, which parks its shard.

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

// warmUpWorld has no deadlines. One that passes has the same effect as the destination's report, which can come at any time.
func warmUpWorld() *World {
	shard := []fsm.TableSpec{{Name: "a"}}
	return &World{
		Short: true,
		Name:  "warm-up",
		Bounds: "one named shard; 2 workers that warm up, and are lost, fenced or drained at any time; moves, removals, cancellations, " +
			"fatal errors, pauses",
		Nodes: 2, Workers: 2, Cells: []cell{whole("a")}, First: shard, Tables: shard, MaxDispatchers: 1,
		Requests: []kind{doAdd, doMove, doWarm, doCancel, doPause, doResume, doDropTable, doRegister, doFence, doStartDrain, doClearDrain},
		Losses:   true,
	}
}

// atLevel6 lets a world's warm-ups fail, and its moves wait for their handover. The records of the failures are not modeled, because no
// decision of Apply reads them.
func atLevel6(w *World) *World {
	w.Name += " at level 6"
	w.Bounds += "; failed warm-ups"
	w.Requests = append(w.Requests, doFailWarmUp, doHandOver)
	return w
}

// recordLevel6 is for the rules that a simulated level does not enable.
func recordLevel6() []scriptedCommand {
	return []scriptedCommand{
		{command: &fsm.AnnounceServer{Server: "s1", Address: "s1:1", HighestLevel: fsm.Level6}, line: "announce s1 s1:1 level=6"},
		{command: &fsm.SetFeatureLevel{Level: fsm.Level6}, line: "level 6"},
	}
}

// fatalReport is the third operand of a doReport that is fatal. Shards have no positions, which that operand otherwise holds.
const fatalReport = 255

func (w *World) groupCreation() scriptedCommand {
	if w.Resizable {
		return scriptedCommand{command: &fsm.CreateGroup{Name: feedName, Count: 1}, line: "create-group " + feedName + " count=1"}
	}
	m := &fsm.CreateGroup{Name: feedName}
	for _, shard := range w.First {
		m.Shards = append(m.Shards, shard.Name)
	}
	return scriptedCommand{command: m, line: "create-group " + feedName + " shards=" + strings.Join(m.Shards, ",")}
}

// buildForGroup returns false if the world has no group, or if the action is the same for a group as for a changefeed.
func (w *World) buildForGroup(sh *shape, a action) (scriptedCommand, bool) {
	var c scriptedCommand
	switch {
	case w.Workers == 0:
	case a.kind == doPause:
		c = scriptedCommand{command: &fsm.PauseGroup{Name: feedName}, line: "pause-group " + feedName}
	case a.kind == doResume:
		c = scriptedCommand{command: &fsm.ResumeGroup{Name: feedName}, line: "resume-group " + feedName}
	case a.kind == doAddTable:
		name := w.Tables[a.a].Name
		c.command = &fsm.ChangeShards{Group: feedName, Add: []string{name}}
		c.line = "change-shards " + feedName + " add=" + name
	case a.kind == doDropTable:
		name := sh.tabs[a.a].Name
		c.command = &fsm.ChangeShards{Group: feedName, Remove: []string{name}}
		c.line = "change-shards " + feedName + " remove=" + name
	case a.kind == doWarm:
		c = buildWarm(&sh.ops[a.a], a.b, fsm.ReportWarm)
	case a.kind == doFailWarmUp:
		c = buildWarm(&sh.ops[a.a], a.b, fsm.ReportStartFailed)
	case a.kind == doHandOver:
		c = scriptedCommand{command: &fsm.HandOver{Op: sh.ops[a.a].ID}, line: fmt.Sprintf("hand-over %v", sh.ops[a.a].ID)}
	case a.kind == doForget:
		c = buildForget(&sh.stragglers[a.a])
	case a.kind == doReshard:
		c = w.buildReshard(sh, a)
	case a.kind == doResize:
		c.command = &fsm.ResizeGroup{Name: feedName, Count: uint32(a.a) + 1}
		c.line = fmt.Sprintf("resize-group %s count=%d", feedName, a.a+1)
	case a.kind == doRemoveGroup:
		c = scriptedCommand{command: &fsm.RemoveGroup{Name: feedName}, line: "remove-group " + feedName}
	case a.kind == doReport && a.c == fatalReport:
		row := &sh.rows[a.a]
		c = reportOf(w.nodeName(row.node), row.Incarnation, fsm.PlacementReport{
			PlacementPosition: fsm.PlacementPosition{Dispatcher: row.ID, Epoch: row.Epoch}, What: fsm.ReportKind(a.b), Fatal: true,
		})
		c.line += " fatal=true"
	}
	return c, c.command != nil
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
		if was := before.rank(row.ID); a.kind == doReport && was >= 0 && was != int(a.a) && before.rows[was].Phase != row.Phase {
			return violation("a shard's failure stays local", "dispatcher %d is now %s", row.ID, row.Phase)
		}
	}
	return nil
}
