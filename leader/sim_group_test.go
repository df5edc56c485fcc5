package leader

import (
	"fmt"
	"slices"
	"time"

	"github.com/weir-project/weir/fsm"
)

// One schedule in eleven runs a group of named shards instead of a changefeed. Its nodes are the group's workers, which give up a
// shard when their lease lapses, and some of their failures are fatal.

// group returns the name of the schedule's group, or "" if it has none.
func (w *simWorld) group() string {
	if w.seed%11 == 5 || w.hasFailsafe() {
		return "jobs"
	}
	return ""
}

func (w *simWorld) nodeName(i int) string {
	name := fmt.Sprintf("n%d", i+1)
	if w.group() != "" {
		return string(fsm.WorkerName(w.group(), name))
	}
	return name
}

// requestForGroup sends a request of the group's user. After the faults, that user only resumes the group and its shards.
func (w *simWorld) requestForGroup() {
	w.after(w.upTo(simFaultPhase/3), w.requestForGroup)
	switch {
	case w.faults.over || w.oneIn(2):
		w.request(&fsm.ResumeGroup{Name: w.group(), Failed: true})
		w.request(&fsm.ResumeGroup{Name: w.group()})
		w.request(&fsm.ResumeGroup{Name: w.group(), Failed: true})
	case w.oneIn(4):
		w.request(&fsm.PauseGroup{Name: w.group()})
	default:
		w.request(&fsm.ChangeShards{Group: w.group(), Remove: []string{"a"}})
		w.request(&fsm.ChangeShards{Group: w.group(), Add: []string{"a"}})
	}
}

// endLapsedShards stops the shards that were running when the gate closed.
func (n *simNode) endLapsedShards() {
	for _, x := range slices.Clone(n.workers) {
		if x.work.Group != "" && x.open && !x.stops && !x.mayWrite() && !x.permitted() {
			n.giveUp(x)
		}
	}
}

func (n *simNode) giveUp(x *simWorker) {
	x.open, x.lapsed = false, true
	n.w.checker.counts[countLapsedShards]++
	n.stop(x)
	n.on(simStopGrace, func() { n.exitIfHung(x) })
}

// simStopGrace is how long a worker waits for a canceled handler.
const simStopGrace = 10 * time.Second

// exitIfHung restarts a worker whose handler has outlasted the stop grace, as a real one exits with HANDLER_HUNG. The leader has
// ordered no stop after a lapse, so it has no reason to fence the worker.
func (n *simNode) exitIfHung(x *simWorker) {
	if slices.Contains(n.workers, x) {
		n.kill()
		n.boot()
	}
}

func (x *simWorker) finalReport(how fsm.ReportKind) fsm.PlacementReport {
	r := report(x.pair, how)
	switch w := x.node.w; {
	case x.lapsed:
		r.Reason = fsm.EndedByLapse
	case x.work.Group != "" && !w.faults.over && w.oneIn(4):
		r.Reason, r.Fatal = "BROKEN", true
		w.checker.counts[countFatalShards]++
	}
	return r
}
