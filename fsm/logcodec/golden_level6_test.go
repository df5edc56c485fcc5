package logcodec_test

import (
	"slices"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/fsm"
)

// loseWorkers leaves a protected group whose shard was lost twice: with a worker that has blamed it, and with one in failsafe mode
// that has survived its expiry and is a straggler.
func (l *levelLog) loseWorkers() {
	l.apply(fsm.Level6, &fsm.CreateGroup{Name: "losing", Count: 1, Protected: true})
	l.apply(fsm.Level6, &fsm.UpdateGroup{Name: "losing", MaxPerWorker: 5, Protected: true})
	join := func(receipts bool, failsafeMS uint32) fsm.Node {
		l.apply(fsm.Level6, &fsm.RegisterNode{
			Node: "losing/w1", Group: "losing", LeaseMS: 10_000, ClockClass: 1, Protocol: 1, BootID: "boot/1",
			Receipts: receipts, FailsafeMS: failsafeMS,
		})
		node, _ := l.state.Node("losing/w1")
		return node
	}
	run := func(worker fsm.Node, ms uint32) {
		l.reportShard("losing", "0", worker, fsm.PlacementReport{What: fsm.ReportRunning})
		l.apply(fsm.Level1, &fsm.Tick{ElapsedMS: ms})
	}
	stop := func(worker fsm.Node) {
		row := slices.Collect(l.state.DispatchersOn(worker.Incarnation))[0]
		l.apply(fsm.Level1, &fsm.ReportPlacements{Node: worker.Name, Incarnation: worker.Incarnation, Reports: []fsm.PlacementReport{{
			Dispatcher: row.ID, Epoch: row.Epoch, What: fsm.ReportStopped, Reason: "HANDLER_ERROR",
		}}})
	}
	worker := join(true, 0)
	run(worker, 300)
	l.apply(fsm.Level6, &fsm.ReportExit{
		Node: worker.Name, BootID: worker.BootID, Exit: fsm.Exit{Incarnation: worker.Incarnation, WaitedMS: 200}, Shard: "0", Cause: "panic",
	})
	worker = join(false, 60_000)
	run(worker, 400)
	stop(worker)
	run(worker, 500)
	l.apply(fsm.Level1, &fsm.ExpireNode{Node: worker.Name, Incarnation: worker.Incarnation, ExpectTick: worker.LastTick})
	worker = join(true, 70_000)
	run(worker, 600)
	stop(worker)

	group, _ := l.state.Group("losing")
	_, row, _ := l.state.Shard(group, "0")
	losses := slices.Collect(l.state.WorkerLosses(group.ID))
	l.requireSet(group, "Protected")
	l.requireSet(worker, "Receipts", "FailsafeMS")
	l.requireSet(losses[0], "Group", "Seq", "Node", "Incarnation", "LeaseMS", "RegisteredMS", "EndedMS", "SilentMS", "Culprit", "Cause", "Shards")
	l.requireSet(losses[1], "Survived")
	l.requireSet(losses[1].Repeats[0], "RunningMS")
	l.requireSet(losses[1].Repeats[0].Previous, "Shard", "Seq", "RanMS")
	l.requireSet(l.state.LossOfShard(row.ID), "Shard", "Seq", "RanMS")
	var straggler fsm.Straggler
	for straggler = range l.state.Stragglers() {
		break
	}
	l.requireSet(straggler, "Incarnation", "Node", "Group", "BootID", "SinceMS", "UntilMS", "Shards")
}

// guardWarmUps leaves a move that has been handed over, one that is warm, one whose warm-up has failed, and a superseded split.
func (l *levelLog) guardWarmUps() {
	l.apply(fsm.Level5, &fsm.CreateGroup{Name: "guarded", Count: 4})
	cold, warm := l.joinResizable("guarded", "cold", 0), l.joinResizable("guarded", "warm", 15_000)
	group, _ := l.state.Group("guarded")
	start := func(name string) fsm.DispatcherID {
		l.reportShard("guarded", name, cold, fsm.PlacementReport{What: fsm.ReportRunning})
		_, row, _ := l.state.Shard(group, name)
		return row.ID
	}
	operatorOf := func(id fsm.DispatcherID) fsm.Operator {
		row, _ := l.state.Dispatcher(id)
		op, _ := l.state.Operator(row.Slot)
		return op
	}
	move := func(name string, outcome fsm.ReportKind) fsm.DispatcherID {
		id := start(name)
		l.apply(fsm.Level1, &fsm.AdmitOperator{Op: fsm.OpMove, Dispatcher: id, From: cold.Name, To: warm.Name})
		l.apply(fsm.Level6, &fsm.ReportPlacements{Node: warm.Name, Incarnation: warm.Incarnation, Reports: []fsm.PlacementReport{{
			Dispatcher: id, Epoch: fsm.Epoch(operatorOf(id).ID), What: outcome, Detail: "cache",
		}}})
		return id
	}
	split := start("0")
	l.apply(fsm.Level5, &fsm.Reshard{Sources: []fsm.DispatcherID{split}, Count: 8})
	l.apply(fsm.Level5, &fsm.ResizeGroup{Name: "guarded", Count: 2})
	l.apply(fsm.Level6, &fsm.HandOver{Op: operatorOf(move("1", fsm.ReportWarm)).ID})
	waiting, failed := move("2", fsm.ReportWarm), move("3", fsm.ReportStartFailed)

	l.requireSet(operatorOf(split), "Superseded")
	l.requireSet(operatorOf(waiting), "Warm")
	l.requireSet(l.state.WarmUpFailureOf(fsm.WarmUpSubject{Group: group.ID, Shard: failed}), "Attempts", "At", "AtMS", "Node", "Work", "Reason", "Detail")
	require.NotZero(l.t, l.state.WarmUpFailureOf(fsm.WarmUpSubject{Group: group.ID, Worker: warm.Incarnation}))
}
