package scenario

import "github.com/weir-project/weir/fsm"

func buildCreateGroup(a *args) fsm.Command {
	shards, _ := a.list("shards")
	return &fsm.CreateGroup{
		Name: a.word("a group"), Count: uint32(a.number("count", 0, 32)), Shards: shards, Placement: a.placementRules(),
		MaxPerWorker: uint32(a.number("max-per-worker", 0, 32)), Protected: a.boolean("protected", false), Tolerance: a.tolerance(),
	}
}

func (a *args) tolerance() fsm.Tolerance {
	const unset = 1 << 32
	if shards := a.number("max-failing", unset, 32); shards != unset {
		return fsm.Tolerance{Set: true, Shards: uint32(shards)}
	}
	return fsm.Tolerance{}
}

func buildChangeShards(a *args) fsm.Command {
	added, _ := a.list("add")
	removed, _ := a.list("remove")
	parked, _ := a.list("park")
	return &fsm.ChangeShards{Group: a.word("a group"), Add: added, Remove: removed, Park: parked, SeenIndex: a.number("seen", 0, 64)}
}

func buildUpdateGroup(a *args) fsm.Command {
	return &fsm.UpdateGroup{
		Name: a.word("a group"), Placement: a.placementRules(), MaxPerWorker: uint32(a.number("max-per-worker", 0, 32)),
		Protected: a.boolean("protected", false), Tolerance: a.tolerance(), ClearAction: a.boolean("clear-action", false),
		Interval: a.checkpointInterval(),
	}
}

func buildPauseGroup(a *args) fsm.Command {
	return &fsm.PauseGroup{Name: a.word("a group"), SeenIndex: a.number("seen", 0, 64)}
}

func buildResumeGroup(a *args) fsm.Command {
	shards, _ := a.list("shards")
	return &fsm.ResumeGroup{Name: a.word("a group"), Shards: shards, Failed: a.boolean("failed", false), SeenIndex: a.number("seen", 0, 64)}
}

func buildRemoveGroup(a *args) fsm.Command { return &fsm.RemoveGroup{Name: a.word("a group")} }

func buildResizeGroup(a *args) fsm.Command {
	number := func(key string) uint32 { return uint32(a.number(key, 0, 32)) }
	return &fsm.ResizeGroup{
		Name: a.word("a group"), Count: number("count"),
		Auto: fsm.AutoResize{MinCount: number("min"), MaxCount: number("max"), SplitRate: number("split-rate"), MergeRate: number("merge-rate")},
	}
}

func buildReshard(a *args) fsm.Command {
	return &fsm.Reshard{Sources: a.dispatchers(), Count: uint32(a.number("count", 0, 32)), Targets: a.targets()}
}
