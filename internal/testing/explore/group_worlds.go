package explore

import "github.com/weir-project/weir/fsm"

// These are the worlds of a group's barriers and of its watermark. A counter that rises once is enough for a barrier, because that
// write can come at any time.

func groupBarrierMoveWorld() *World {
	return &World{
		Name: "group barrier with moves",
		Bounds: "2 shards that work, and move at any point of a requested barrier with an action; 2 workers, of which 1 is lost at any " +
			"time",
		Nodes: 2, Workers: 2, Cells: []cell{whole("a"), whole("b")}, First: []fsm.TableSpec{{Name: "a"}, {Name: "b"}}, MaxDispatchers: 2,
		Work: 1, GroupBarriers: 1, Support: fsm.BarriersAct,
		Requests: []kind{doAdd, doMove, doRequestBarrier},
		Losses:   true, Lost: 1,
	}
}

func groupBarrierSplitWorld() *World {
	return &World{
		Name: "group barrier with splits",
		Bounds: "1 shard that works, and is split into 2 and merged again at any point of a requested barrier with an action; 1 worker, " +
			"lost at any time; canceled operators",
		Nodes: 1, Workers: 1, Resizable: true, Cells: []cell{whole("even"), whole("odd")}, MaxDispatchers: 2,
		Work: 1, GroupBarriers: 1, Support: fsm.BarriersAct,
		Requests: []kind{doAdd, doReshard, doCancel, doRegister, doRequestBarrier},
		Losses:   true, Remembered: 1,
	}
}

func groupBarrierCancelWorld() *World {
	w := groupBarrierMoveWorld()
	w.Name, w.Short = "canceled group barrier", true
	w.Bounds = "2 shards that work, on 1 worker that is lost at any time; a requested barrier with an action, canceled with and without " +
		"force; fatal errors, pauses"
	w.Nodes, w.Workers = 1, 1
	w.Requests = []kind{doAdd, doPause, doResume, doRegister, doRequestBarrier, doCancelBarrier}
	return w
}

func groupBarrierSeriesWorld() *World {
	w := groupBarrierMoveWorld()
	w.Name = "group barriers without an action"
	w.Bounds = "2 shards that work, of which 1 is added and removed at any time; 1 worker; 2 barriers that shards find or that are " +
		"canceled; late arrivals"
	w.Nodes, w.Workers, w.Losses, w.GroupBarriers, w.Support = 1, 1, false, 2, fsm.BarriersArrive
	w.Tables = w.First[1:]
	w.Requests = []kind{doAdd, doDropTable, doAddTable, doFindBarrier, doCancelBarrier}
	return w
}

func groupWatermarkSplitWorld() *World {
	w := groupBarrierSplitWorld()
	w.Name, w.Short = "group watermark with splits", true
	w.Bounds = "1 shard that counts to 2, and is split into 2 and merged again; 1 worker, lost at any time; proposals of any watermark " +
		"that the worker allows"
	w.Work, w.GroupBarriers = 2, 0
	w.Requests = []kind{doAdd, doReshard, doRegister, doAdvance}
	return w
}

func groupWatermarkMoveWorld() *World {
	w := groupBarrierMoveWorld()
	w.Name = "group watermark with moves"
	w.Bounds = "2 shards that count to 2, and move; 2 workers, of which 1 is lost at any time; proposals of any watermark that the " +
		"workers allow"
	w.Work, w.GroupBarriers = 2, 0
	w.Requests = []kind{doAdd, doMove, doAdvance}
	return w
}

func groupWatermarkSignUpWorld() *World {
	w := groupWatermarkMoveWorld()
	w.Name, w.Short = "group watermark with new shards", true
	w.Bounds = "2 shards that count to 2, of which 1 is added and removed at any time; 1 worker; proposals of any watermark that the " +
		"worker allows"
	w.Nodes, w.Workers, w.Losses = 1, 1, false
	w.Tables = w.First[1:]
	w.Requests = []kind{doAdd, doDropTable, doAddTable, doAdvance}
	return w
}
