package fsm

func groupBarrierSentences() map[Reason]func(Facts) explanation {
	const isNeeded = "a barrier or checkpoint cannot complete without it"
	return map[Reason]func(Facts) explanation{
		BarrierOpen: func(f Facts) explanation {
			if f.Detail == BarrierEnded.String() {
				return says("group %s is about to open a barrier from its stream", f.Changefeed).
					because("that has waited for barrier %s, and has the next turn", f.BarrierName()).next("retry in a few seconds")
			}
			return says("group %s has barrier %s open, and can have only one", f.Changefeed, f.BarrierName()).
				next("retry after: weir group barrier --wait-only %s", GroupArguments(f.Changefeed, f.BarrierName()))
		},
		BarrierUnsupported: func(f Facts) explanation {
			if f.Detail == noAction {
				return says("group %s cannot have a barrier", f.Changefeed).because("%s", f.Detail).
					next("start a worker that has the action; if it was removed on purpose, run: weir group update %s --clear-action", f.Changefeed)
			}
			if f.Detail == noCheckpoints {
				return says("worker %s does not support checkpoints", f.Node).because("%s", f.Detail).
					next("restart it with a current library")
			}
			if f.Node == "" {
				return says("group %s cannot have a barrier", f.Changefeed).because("%s", f.Detail)
			}
			return says("worker %s does not support barriers", f.Node).
				because("services and weir run have none, and neither has an older library").
				next("use shards.Run or the Python package in a current version; restart a worker that joined before the cluster had feature level 8")
		},
		BarrierBegun: func(f Facts) explanation {
			return says("the action of barrier %s of group %s has begun, and may commit", f.BarrierName(), f.Changefeed).
				because("until it has ended, the barrier is not canceled, and no worker without barriers can join").
				next("if the action cannot succeed, stop it with: weir group barrier --cancel --force %s", GroupArguments(f.Changefeed, f.BarrierName()))
		},
		BarrierCompleted: func(f Facts) explanation {
			return says("barrier %s of group %s has completed; nothing was changed", f.BarrierName(), f.Changefeed)
		},
		ShardFailing: func(f Facts) explanation {
			return says("shard %s of group %s keeps failing", f.Table, f.Changefeed).because(isNeeded).
				next("fix the error that this shows: weir group explain %s", GroupArguments(f.Changefeed, f.Table))
		},
		ShardUnowned: func(f Facts) explanation {
			return says("shard %s of group %s has no owner", f.Table, f.Changefeed).because(isNeeded).
				next("start a worker that can take it, or see why none does: weir group explain %s", GroupArguments(f.Changefeed, f.Table))
		},
		BarrierCanceled: func(f Facts) explanation {
			return says("barrier %s of group %s was canceled, and cannot be requested", f.BarrierName(), f.Changefeed).
				because("it has its place in the shards' streams, and a request would stop them wherever they are").
				next("the shards open it again when they find it; wait for that: weir group barrier --wait-only %s",
					GroupArguments(f.Changefeed, f.BarrierName()))
		},
	}
}
