package fsm

func groupBarrierSentences() map[Reason]func(Facts) explanation {
	return map[Reason]func(Facts) explanation{
		BarrierOpen: func(f Facts) explanation {
			return says("group %s has barrier %s open, and can have only one", f.Changefeed, f.BarrierName()).
				next("retry after: weir group barrier --wait-only %s", GroupArguments(f.Changefeed, f.BarrierName()))
		},
		BarrierUnsupported: func(f Facts) explanation {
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
		BarrierCanceled: singleReport,
	}
}
