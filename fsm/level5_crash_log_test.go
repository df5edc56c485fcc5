package fsm_test

import (
	"slices"

	"github.com/weir-project/weir/fsm"
)

// crashSeries is one cause of crashes, such as a shard that kills its workers, or a bad release. The evidence in the state grows
// only while crashes resemble each other.
type crashSeries struct {
	// idleMS is how long a worker lives before it gets shards, runMS how long after that, and pauseMS how long until the next one starts.
	idleMS, runMS, pauseMS int
	// shards has a bit for each shard that every worker gets. With others, a worker also gets some of the rest.
	shards int
	others bool
	expire bool
}

// crashLog has the crashes of one group's workers. Its durations are often at a threshold of the rules, or a millisecond beside
// it, so that even the smallest change of a constant changes the digest. A log for a later level is upgraded with the crashes that
// level 5 has recorded.
func crashLog(seed uint64, level uint32) []fsm.Entry {
	l := newPinnedLog(seed, fsm.Level5, level)
	r := l.groupLog
	l.do(&fsm.CreateGroup{Name: "g1", Count: 3})
	for step := range 8 {
		if step == 2 && level > fsm.Level5 {
			l.upgrade()
		}
		series := crashSeries{
			idleMS: oneOf(r, 0, 0, 0, 1000, 8000), runMS: l.duration(), pauseMS: oneOf(r, 0, 0, 1999, 2000, 2001, 3000),
			shards: oneOf(r, 0, 1, 1, 1, 2, 3), others: l.pick(3) == 0, expire: l.pick(4) == 0,
		}
		for range 2 + l.pick(8) {
			l.crashOnce(series)
		}
		switch l.pick(12) {
		case 0:
			l.wait(600_000 - series.pauseMS + l.pick(3) - 1)
		case 1:
			l.wait(l.duration())
		case 2:
			l.do(&fsm.ResumeGroup{Name: "g1"})
		}
	}
	return l.entries
}

// crashThresholdLog reaches the thresholds that random series miss. A shard kills many workers as soon as it starts. Much later,
// a few workers without shards crash at the age of about a minute, and the shard then kills workers of that age.
func crashThresholdLog(seed uint64, level uint32) []fsm.Entry {
	l := newPinnedLog(seed, level, level)
	l.do(&fsm.CreateGroup{Name: "g1", Count: 1})
	crash := func(times, idleMS, shards int) {
		for range times {
			worker := l.joinIdle("w1")
			l.wait(idleMS)
			l.place(worker, shards)
			l.obey(100)
			l.do(&fsm.ReportExit{Node: worker.Name, BootID: "boot", Exit: fsm.Exit{Incarnation: worker.Incarnation}})
		}
	}
	beyond := int(seed % 2)
	crash(1, 40_000, 1)
	crash(1, 20_000, 1)
	for range 8 {
		crash(1, oneOf(l.groupLog, 0, 5000, 10_000, 20_000), 1)
	}
	l.wait(600_000)
	crash(1+int(seed/2), 60_000+beyond, 0)
	crash(4, 60_000, 1)
	group, _ := l.state.Group("g1")
	l.wait(int(group.WorkerCrashes.LastMS+600_000-l.state.Meta().TimeMS) + beyond)
	crash(1, 0, 0)
	return l.entries
}

func (l *pinnedLog) duration() int {
	r := l.groupLog
	return usually(r, oneOf(r, 1, 100, 1000, 2000, 5000, 5000, 8000, 12_000, 20_000, 60_000), 60_000, 150_000, 300_000) + l.pick(3) - 1
}

func (l *pinnedLog) crashOnce(series crashSeries) {
	r := l.groupLog
	worker := l.joinIdle(oneOf(r, "w1", "w2"))
	if l.pick(6) == 0 { // a healthy worker, which is lost later
		l.place(l.joinIdle("old"), l.pick(8)&^series.shards)
	}
	l.wait(series.idleMS)
	if series.others {
		series.shards |= l.pick(8)
	}
	l.place(worker, usually(r, series.shards, 0, l.pick(8)))
	l.obey(usually(r, 100, 0))
	l.wait(usually(r, series.runMS, l.duration(), series.runMS*5/4+2000, series.runMS*5/4+2001, series.runMS/2))
	if l.pick(6) == 0 {
		l.endRuns(worker)
	}
	l.crash(worker, usually(r, series.expire, !series.expire))
	if old, _ := l.state.Node("g1/old"); old.Status == fsm.NodeStatusLive && l.pick(3) == 0 {
		l.wait(oneOf(r, 0, 2000, 2001))
		l.place(old, l.pick(2)*series.shards)
		l.crash(old, l.pick(2) == 0)
	}
	l.wait(series.pauseMS)
}

func (l *pinnedLog) joinIdle(name string) fsm.Node {
	l.do(l.crashingWorker(fsm.WorkerName("g1", name)))
	worker, _ := l.state.Node(fsm.WorkerName("g1", name))
	return worker
}

func (l *pinnedLog) crashingWorker(name fsm.NodeName) *fsm.RegisterNode {
	return &fsm.RegisterNode{Node: name, Group: "g1", LeaseMS: 3000, ClockClass: 1, Protocol: 1, BootID: "boot", LockDevice: 1, LockInode: 1}
}

// place starts those of the shards that have no owner.
func (l *pinnedLog) place(worker fsm.Node, shards int) {
	for i, row := range slices.Collect(l.state.Dispatchers()) {
		if shards>>i&1 == 1 && row.Phase == fsm.Absent {
			l.do(&fsm.AdmitOperator{Op: fsm.OpAdd, Dispatcher: row.ID, To: worker.Name})
		}
	}
}

// endRuns has shards fail or stop while their worker lives, which counts toward clearing them.
func (l *pinnedLog) endRuns(worker fsm.Node) {
	r := l.groupLog
	for _, row := range slices.Collect(l.state.DispatchersOn(worker.Incarnation)) {
		if l.pick(3) == 0 {
			l.do(&fsm.AdmitOperator{Op: fsm.OpRemove, Dispatcher: row.ID})
			l.obey(50)
			continue
		}
		failure := fsm.PlacementReport{What: fsm.ReportStopped, Reason: oneOf(r, "HANDLER_ERROR", "HANDLER_ERROR", fsm.EndedByLapse)}
		l.report(worker, failure, row.ID, row.Epoch)
	}
}

// crash ends a worker by an expiry or by a proof of its exit, and rarely by a graceful shutdown.
func (l *pinnedLog) crash(worker fsm.Node, expire bool) {
	r := l.groupLog
	if expire {
		if l.pick(3) == 0 { // the new leader has never renewed the worker
			term := l.state.Meta().Term + 1
			e := fsm.Entry{Index: l.state.Meta().Index + 1, Term: term, Proposals: []fsm.Proposal{{Term: term, Command: &fsm.BeginTerm{Server: "s2"}}}}
			l.state.Apply(e)
			l.entries = append(l.entries, e)
		}
		lateMS := oneOf(r, 0, 1499, 1500, 3000)
		l.wait(int(worker.LeaseMS) - lateMS)
		l.place(worker, usually(r, 0, 7)) // the leader does not know yet that the worker is dead
		l.wait(lateMS)
		worker, _ = l.state.Node(worker.Name)
		l.do(&fsm.ExpireNode{Node: worker.Name, Incarnation: worker.Incarnation, ExpectTick: worker.LastTick})
		return
	}
	exit := fsm.Exit{Incarnation: worker.Incarnation, WaitedMS: usually[uint32](r, 0, 500, 4000)}
	successor := l.crashingWorker(worker.Name)
	successor.Gone = exit
	l.do(usually[fsm.Command](r,
		&fsm.ReportExit{Node: worker.Name, BootID: "boot", Exit: exit},
		successor, &fsm.Goodbye{Node: worker.Name, Incarnation: worker.Incarnation}))
}
