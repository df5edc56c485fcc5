package scenario

import (
	"math"
	"strconv"

	"github.com/weir-project/weir/fsm"
)

func buildRequestBarrier(a *args) fsm.Command {
	return &fsm.RequestBarrier{
		Group: a.word("a group"), Name: a.word("a barrier's name"), TimeoutMS: a.number("timeout", 0, 64), Checkpoint: a.boolean("checkpoint", false),
	}
}

func buildCheckpointDue(a *args) fsm.Command {
	return &fsm.RequestBarrier{Group: a.word("a group"), Due: true}
}

// checkpointInterval consumes checkpoint-every.
func (a *args) checkpointInterval() fsm.CheckpointInterval {
	if ms := a.number("checkpoint-every", math.MaxUint64, 64); ms != math.MaxUint64 {
		return fsm.CheckpointInterval{Set: true, EveryMS: ms}
	}
	return fsm.CheckpointInterval{}
}

func buildCancelBarrier(a *args) fsm.Command {
	return &fsm.CancelBarrier{Group: a.word("a group"), Name: a.word("a barrier's name"), Force: a.boolean("force", false)}
}

func buildFindBarrier(a *args) fsm.Command {
	l := a.node()
	r := fsm.BarrierReport{What: fsm.BarrierReportFound, Name: a.word("a barrier's name"), Pairs: a.pairs()}
	if newest := a.number("uncommitted-at", 0, 64); newest > 0 {
		group, _ := a.world.state.Group(a.text("group", ""))
		r.Key = group.BarrierKey(newest)
	}
	return &fsm.ReportBarrier{Node: l.node, Incarnation: l.inc, Reports: []fsm.BarrierReport{r}}
}

func buildArrive(a *args) fsm.Command {
	l := a.node()
	group, _ := a.world.state.Group(a.word("a group"))
	word := a.word("a barrier's number")
	number, err := strconv.ParseUint(word, 10, 64)
	if err != nil {
		a.fail("%s: want a barrier's number", word)
	}
	r := fsm.BarrierReport{Key: group.BarrierKey(number), What: fsm.BarrierReportWaiting, Name: a.text("marker", ""), Pairs: a.pairs()}
	r.Values, _ = a.list("values")
	return &fsm.ReportBarrier{Node: l.node, Incarnation: l.inc, Reports: []fsm.BarrierReport{r}}
}

// pairs consumes the remaining words as placements.
func (a *args) pairs() (all []fsm.Pair) {
	for a.more() {
		p := a.placement()
		all = append(all, fsm.Pair{Dispatcher: p.Dispatcher, Epoch: p.Epoch})
	}
	return all
}

// barrierSupport consumes an option that is arrive or act.
func (a *args) barrierSupport(option string) fsm.BarrierSupport {
	word := a.text(option, "")
	support, known := map[string]fsm.BarrierSupport{"": 0, "arrive": fsm.BarriersArrive, "act": fsm.BarriersAct}[word]
	if !known {
		a.fail("%s=%s: want arrive or act", option, word)
	}
	return support
}
