package fsm

import (
	"fmt"

	"github.com/weir-project/weir/fsm/internal/wording"
)

// DisplayText returns the text to show to users for a Detail or Notes field of the state or of a verdict. Stored text is part of
// the state hash and cannot be reworded, so unclear phrases are replaced here. Any other text is returned unchanged.
func DisplayText(stored string) string { return wording.Display(stored) }

// Sentence returns a message for users: the outcome, any conflicting object, and the next step. It depends only on the
// verdict, so a retry gets the same message.
func (v Verdict) Sentence() string {
	if v.External() {
		return v.Facts.Detail
	}
	for _, table := range []map[Reason]func(Facts) string{
		commonSentences(), generationSentences(), serverSentences(), nodeSentences(), changefeedSentences(), operatorSentences(),
		spanSentences(), barrierSentences(), revocationSentences(), placementSentences(), groupSentences(),
	} {
		if format, ok := table[v.Reason]; ok {
			return format(v.Facts)
		}
	}
	return "the reason " + v.Reason.String() + " is unknown to this version"
}

// Sentence returns the message that the item would get as a single request.
func (i Item) Sentence() string { return Verdict{Reason: i.Reason, Facts: i.Facts}.Sentence() }

// ItemOutcome returns the outcome of item i of a batch, and its sentence. Use it instead of Items to report to users: the
// Items of a rejected all-or-nothing batch come from a discarded trial, whose operator ids and epochs are issued again.
func (v Verdict) ItemOutcome(i int) (Item, string) {
	item := v.Items[i]
	if v.Reason != ItemRefused {
		return item, item.Sentence()
	}
	f := item.Facts
	lasting := Facts{Dispatcher: f.Dispatcher, Changefeed: f.Changefeed, Table: f.Table}
	if item.Reason == Accepted {
		index, _ := v.Facts.RejectedItem()
		return Item{ItemRefused, lasting}, fmt.Sprintf("not admitted because item %d was rejected", index+1)
	}
	for j, earlier := range v.Items[:i] {
		if earlier.Reason == Accepted && (earlier.Facts.Operator == f.Operator || earlier.Facts.Dispatcher == f.Dispatcher) {
			return Item{item.Reason, lasting}, fmt.Sprintf("item %d of the same batch also changes dispatcher %d; send them separately",
				j+1, f.Dispatcher)
		}
	}
	return item, item.Sentence()
}

func (f Facts) acceptedSentence() string {
	switch {
	case f.At.Stage != 0 && f.Permission != 0:
		return fmt.Sprintf("the barrier of changefeed %s at %s is decided", f.Changefeed, f.At)
	case f.Operator != 0 && f.Result != 0:
		return fmt.Sprintf("%s %s of dispatcher %d is aborting and will end as %s, leaving the dispatcher absent; "+
			"wait for it with: weir operator wait %s",
			f.OperatorKind, f.Operator, f.Dispatcher, f.Result, f.Operator)
	case f.Operator != 0:
		return fmt.Sprintf("%s %s of dispatcher %d is admitted; wait for it with: weir operator wait %s",
			f.OperatorKind, f.Operator, f.Dispatcher, f.Operator)
	case f.Changefeed != "":
		return "changefeed " + f.Changefeed + " is changed"
	case f.Node != "":
		return fmt.Sprintf("node %s, incarnation %s, is changed", f.Node, f.Incarnation)
	default:
		return "done"
	}
}

func prefixed(prefix, text string) string {
	if text == "" {
		return ""
	}
	return prefix + text
}

func commonSentences() map[Reason]func(Facts) string {
	return map[Reason]func(Facts) string{
		Accepted:      Facts.acceptedSentence,
		ReportCounted: singleReport,
		ReportInert:   singleReport,
		ReportStale:   singleReport,
		ItemRefused: func(f Facts) string {
			index, items := f.RejectedItem()
			return fmt.Sprintf("item %d of %d was rejected (%s), so none was admitted; correct it, or retry without all-or-nothing",
				index+1, items, f.Detail)
		},
		StaleTerm: func(f Facts) string {
			return fmt.Sprintf("the proposing server is not the leader of the current term %d%s; "+
				"retry with the same request id",
				f.Term, prefixed(" of server ", string(f.Server)))
		},
		FeatureLevel: func(f Facts) string {
			subject, actual, required := f.Levels()
			return fmt.Sprintf("this needs feature level %d, the %s is %d%s; upgrade every server first, then run: weir cluster upgrade",
				required, subject, actual, prefixed(" of ", string(f.Server)))
		},
		NotBootstrapped: func(f Facts) string {
			return "the cluster has no generation yet; wait until its first leader has bootstrapped it"
		},
		RequestTooOld: func(f Facts) string {
			requestMS, floorMS := f.RequestTimeMS()
			return fmt.Sprintf("the request was built at log time %d ms, and results from before %d ms may have been evicted: "+
				"it may have been applied already; check the state, then retry with a new request id",
				requestMS, floorMS)
		},
		RequestTooNew: func(f Facts) string {
			requestMS, nowMS := f.RequestTimeMS()
			return fmt.Sprintf("the request's timestamp is in the future: %d ms, but log time is %d ms; "+
				"retry with the time from a recent response",
				requestMS, nowMS)
		},
		RequestIDReused: func(f Facts) string {
			return fmt.Sprintf("the request id was used for a different request at log entry %d; use a new id", f.FirstUseIndex())
		},
		LimitReached: func(f Facts) string {
			name, used, limit := f.Usage()
			if name == limitPins { // not a part of the policy
				return fmt.Sprintf("this would make %d %s, and the limit is %d; unpin some, or require labels instead", used, name, limit)
			}
			if name == limitShardsPerWorker {
				return fmt.Sprintf("worker %s has %d shards, and its group allows %d; choose another worker, "+
					"or raise the limit with: weir group update GROUP --max-shards-per-worker N", f.Node, used, limit)
			}
			return fmt.Sprintf("the limit of %s%s is reached: %d of %d; reduce usage, or raise the limit with: weir policy set",
				name, prefixed(" for node ", string(f.Node)), used, limit)
		},
		Malformed: func(f Facts) string {
			return "the request is malformed: " + DisplayText(f.Detail)
		},
	}
}

func generationSentences() map[Reason]func(Facts) string {
	return map[Reason]func(Facts) string{
		AlreadyBootstrapped: func(f Facts) string {
			current, _ := f.Generations()
			return fmt.Sprintf("the cluster %s has generation %d already; nothing was changed", f.Detail, current)
		},
		GenerationNotNew: func(f Facts) string {
			current, requested := f.Generations()
			return fmt.Sprintf("the cluster %s has generation %d already, so %d cannot begin; "+
				"generations are minutes of the wall clock: correct the clock, or retry in a minute",
				f.Detail, current, requested)
		},
		OldNodesMayWrite: func(f Facts) string {
			leftMS, generation := f.Hold()
			return fmt.Sprintf("generation %d began by %s, and nodes of an earlier one may still write: nothing is placed "+
				"for another %d s; the scheduler places everything then, or retry with a new request",
				generation, f.Detail, (leftMS+999)/1000)
		},
	}
}

func singleReport(Facts) string { return "this reason applies to a single report, not a command" }

func serverSentences() map[Reason]func(Facts) string {
	return map[Reason]func(Facts) string{
		UnknownServer: func(f Facts) string {
			return "server " + string(f.Server) + " is not a member; list the members with: weir cluster members"
		},
		ServerExists: func(f Facts) string {
			return "server " + string(f.Server) + " is already a member with another data directory; join under a new id, " +
				"and if that directory is lost, first run: weir cluster remove " + string(f.Server)
		},
		ServerRemoved: func(f Facts) string {
			return "server " + string(f.Server) + " was removed from the cluster; to add the machine again, " +
				"use --join with a new id and an empty data directory"
		},
	}
}

func nodeSentences() map[Reason]func(Facts) string {
	return map[Reason]func(Facts) string{
		UnknownNode: func(f Facts) string {
			return fmt.Sprintf("no node is named %s; list them with: weir node list", f.Node)
		},
		NodeLive: func(f Facts) string {
			return fmt.Sprintf("node %s is still registered as incarnation %s; "+
				"stop that process, or wait until its lease of %d ms has expired",
				f.Node, f.Incarnation, f.LeaseMS)
		},
		NodeFenced: func(f Facts) string {
			return fmt.Sprintf("node %s, incarnation %s, is fenced and takes no work; choose another node, or restart its process",
				f.Node, f.Incarnation)
		},
		NodeExpired: func(f Facts) string {
			return fmt.Sprintf("incarnation %s of node %s has ended and owns nothing; choose another node, or register again",
				f.Incarnation, f.Node)
		},
		StaleIncarnation: func(f Facts) string {
			return fmt.Sprintf("node %s is incarnation %s; a process with an older incarnation must register again",
				f.Node, f.Incarnation)
		},
		NodeDraining: func(f Facts) string {
			return fmt.Sprintf("node %s is being drained and takes no work; "+
				"choose another node, or end the drain with: weir node clear %s",
				f.Node, f.Node)
		},
		NodeNotDraining: func(f Facts) string {
			return fmt.Sprintf("node %s is not being drained; nothing was changed", f.Node)
		},
		NotDrained: func(f Facts) string {
			return fmt.Sprintf("node %s still has %d dispatchers placed on it or moving to it; wait for them with: weir node get %s",
				f.Node, f.DrainLeft(), f.Node)
		},
		ExitTooRecent: func(f Facts) string {
			waitedMS, requiredMS := f.ExitWaitMS()
			return fmt.Sprintf("the process of node %s, incarnation %s, has exited, but its last write to an "+
				"unfenced sink may take effect for %d ms more; retry after that",
				f.Node, f.Incarnation, requiredMS-waitedMS)
		},
		StaleExpire: func(f Facts) string {
			return fmt.Sprintf("node %s renewed its lease at entry %d, so it is not expired", f.Node, f.LastTick())
		},
	}
}

func changefeedSentences() map[Reason]func(Facts) string {
	return map[Reason]func(Facts) string{
		UnknownChangefeed: func(f Facts) string {
			return fmt.Sprintf("no changefeed is named %s; list them with: weir changefeed list", f.Changefeed)
		},
		ChangefeedExists: func(f Facts) string {
			return fmt.Sprintf("changefeed %s (number %d) exists; choose another name, or remove it first", f.Changefeed, f.ChangefeedID)
		},
		ChangefeedPaused: func(f Facts) string {
			return fmt.Sprintf("changefeed %s is paused; resume it with: weir changefeed resume %s", f.Changefeed, f.Changefeed)
		},
		ChangefeedNotPaused: func(f Facts) string {
			return fmt.Sprintf("changefeed %s is running; pause it before updating or rewinding it", f.Changefeed)
		},
		ChangefeedFailed: func(f Facts) string {
			return fmt.Sprintf("changefeed %s has failed: %s: %s (dispatcher %d); "+
				"fix the cause, then resume it with: weir changefeed resume %s",
				f.Changefeed, f.FailureCode(), f.Detail, f.Dispatcher, f.Changefeed)
		},
		ChangefeedStopping: func(f Facts) string {
			return fmt.Sprintf("%s %s of changefeed %s has not ended: dispatcher %d is still being stopped on node %s; "+
				"wait for it, then retry: weir operator wait %s",
				f.OperatorKind, f.Operator, f.Changefeed, f.Dispatcher, f.Node, f.Operator)
		},
		StartTooOld: func(f Facts) string {
			return fmt.Sprintf("changefeed %s has already written up to %s downstream; "+
				"start there or later, or rewind the whole changefeed with: weir changefeed resume %s --from POSITION --force",
				f.Changefeed, f.At, f.Changefeed)
		},
		RewindAcrossDDL: func(f Facts) string {
			cause := "the schema may have changed up to there"
			if f.Detail != "" {
				cause = "the schema changed there (" + f.Detail + ")"
			}
			return fmt.Sprintf("changefeed %s cannot be rewound below %s because %s; rewind to that position or later, "+
				"or remove the changefeed and create it again with the tables and the start position that match the sink",
				f.Changefeed, f.At, cause)
		},
		StaleCheckpoint: func(f Facts) string {
			return fmt.Sprintf("the checkpoint of changefeed %s is stale (run %d, at %s%s); "+
				"the leader recomputes it within a second",
				f.Changefeed, f.Run, f.At, prefixed(", node ", string(f.Node)))
		},
		CheckpointTooFar: func(f Facts) string {
			return fmt.Sprintf("changefeed %s cannot advance beyond %s%s%s",
				f.Changefeed, f.At, prefixed(", where it is held by ", f.Detail), prefixed(" on node ", string(f.Node)))
		},
		ChangefeedRemoving: func(f Facts) string {
			return fmt.Sprintf("changefeed %s is being removed; its name is free when its last dispatcher has stopped", f.Changefeed)
		},
		UnknownTable: func(f Facts) string {
			return fmt.Sprintf("changefeed %s has no table %s; see its tables with: weir changefeed get %s",
				f.Changefeed, f.Table, f.Changefeed)
		},
		TableExists: func(f Facts) string {
			return fmt.Sprintf("table %s of this sink is replicated by changefeed %s; drop it there first, or use another sink",
				f.Table, f.Changefeed)
		},
	}
}

func operatorSentences() map[Reason]func(Facts) string {
	return map[Reason]func(Facts) string{
		UnknownDispatcher: func(f Facts) string {
			return fmt.Sprintf("no dispatcher has id %d; list them with: weir dispatcher list", f.Dispatcher)
		},
		EpochMismatch: func(f Facts) string {
			if f.Epoch == 0 {
				return fmt.Sprintf("dispatcher %d is not placed, so the expected epoch is stale; read its current state and retry", f.Dispatcher)
			}
			return fmt.Sprintf("dispatcher %d has epoch %s on node %s, not the expected epoch; read its current state and retry",
				f.Dispatcher, f.Epoch, f.Node)
		},
		OperatorExists: func(f Facts) string {
			if f.OperatorKind == OpRemove || f.OperatorKind == OpStop {
				return fmt.Sprintf("%s %s already holds dispatcher %d until node %s has stopped it; "+
					"wait for it with: weir operator wait %s",
					f.OperatorKind, f.Operator, f.Dispatcher, f.Node, f.Operator)
			}
			to := ""
			if f.OperatorKind == OpAdd || f.OperatorKind == OpMove {
				to = prefixed(" to node ", string(f.Node))
			}
			return fmt.Sprintf("%s %s%s already holds dispatcher %d; wait for it with: weir operator wait %s, or cancel it",
				f.OperatorKind, f.Operator, to, f.Dispatcher, f.Operator)
		},
		AlreadyOwned: func(f Facts) string {
			return fmt.Sprintf("dispatcher %d runs on node %s under epoch %s; use a move from that node", f.Dispatcher, f.Node, f.Epoch)
		},
		NotOwner: func(f Facts) string {
			if f.Node == "" {
				return fmt.Sprintf("no node owns dispatcher %d; use an add, or a move without an origin", f.Dispatcher)
			}
			return fmt.Sprintf("dispatcher %d runs on node %s under epoch %s, not on the given origin; move it from that node",
				f.Dispatcher, f.Node, f.Epoch)
		},
		TriggerDispatcher: func(f Facts) string {
			return fmt.Sprintf("dispatcher %d is the trigger of changefeed %s and is removed only with it; "+
				"it can be added and moved, not split, merged or removed",
				f.Dispatcher, f.Changefeed)
		},
		BarrierWriting: func(f Facts) string {
			return fmt.Sprintf("dispatcher %d on node %s may be writing the barrier of changefeed %s at %s (permission %d); "+
				"retry when it is written: weir barrier get %s %s",
				f.Dispatcher, f.Node, f.Changefeed, f.At, f.Permission, f.Changefeed, f.At)
		},
		SameNode: func(f Facts) string {
			return fmt.Sprintf("dispatcher %d runs on node %s already; choose another destination", f.Dispatcher, f.Node)
		},
		RangeRemoving: func(f Facts) string {
			return fmt.Sprintf("removal %s still holds keys of dispatcher %d's range%s; "+
				"it can be placed when that has ended: weir operator wait %s",
				f.Operator, f.Dispatcher, prefixed(", waiting for node ", string(f.Node)), f.Operator)
		},
		NoSuchOperator: func(f Facts) string {
			return fmt.Sprintf("no operator has id %s, or its record was evicted; list them with: weir operator list",
				f.Operator)
		},
		OperatorFinished: func(f Facts) string {
			return fmt.Sprintf("%s %s has already finished: %s%s; nothing was changed",
				f.OperatorKind, f.Operator, f.Result, prefixed(", ", f.Detail))
		},
		NotCancellable: func(f Facts) string {
			return fmt.Sprintf("%s %s cannot be cancelled: it finishes once dispatcher %d has stopped%s",
				f.OperatorKind, f.Operator, f.Dispatcher, prefixed(" on node ", string(f.Node)))
		},
	}
}

func spanSentences() map[Reason]func(Facts) string {
	return map[Reason]func(Facts) string{
		NotRunning: func(f Facts) string {
			return fmt.Sprintf("dispatcher %d is not placed, and only a running dispatcher can be split; add it first", f.Dispatcher)
		},
		SpansDoNotTile: func(f Facts) string {
			return fmt.Sprintf("the spans do not cover %s of dispatcher %d exactly; give at least two, in key order, and "+
				"take its span from: weir dispatcher get %d",
				f.Detail, f.Dispatcher, f.Dispatcher)
		},
		NotAdjacent: func(f Facts) string {
			return fmt.Sprintf("dispatchers %d and %d are not adjacent; merge only adjacent spans of one table",
				f.PreviousSource(), f.Dispatcher)
		},
		OtherChangefeed: func(f Facts) string {
			return fmt.Sprintf("dispatcher %d belongs to a different changefeed; merge within one table", f.Dispatcher)
		},
	}
}

func barrierSentences() map[Reason]func(Facts) string {
	return map[Reason]func(Facts) string{
		UnknownBarrier: func(f Facts) string {
			return fmt.Sprintf("changefeed %s has no open barrier at %s in run %d; list them with: weir barrier list", f.Changefeed, f.At, f.Run)
		},
		StalePermission: func(f Facts) string {
			return fmt.Sprintf("the barrier of changefeed %s at %s has permission %d now; "+
				"check its current state before deciding: weir barrier get %s %s",
				f.Changefeed, f.At, f.Permission, f.Changefeed, f.At)
		},
		NotUndecided: func(f Facts) string {
			return fmt.Sprintf("the barrier of changefeed %s at %s is %s and needs no such decision; nothing was changed",
				f.Changefeed, f.At, f.Detail)
		},
		BarrierPass: singleReport, BarrierRetry: singleReport, BarrierForget: singleReport, BarrierUnwritten: singleReport,
		EarlierEventOpen: singleReport, SpecMismatch: singleReport, SetMismatch: singleReport,
	}
}

func groupSentences() map[Reason]func(Facts) string {
	return map[Reason]func(Facts) string{
		UnknownGroup: func(f Facts) string {
			return fmt.Sprintf("no group is named %s; list them with: weir group list", f.Changefeed)
		},
		GroupExists: func(f Facts) string {
			return fmt.Sprintf("group %s exists; choose another name, or remove it first", f.Changefeed)
		},
		GroupPaused: func(f Facts) string {
			return fmt.Sprintf("group %s is paused; resume it with: weir group resume %s", f.Changefeed, f.Changefeed)
		},
		GroupRemoving: func(f Facts) string {
			return fmt.Sprintf("group %s is being removed; its name is free when its last shard has stopped", f.Changefeed)
		},
		UnknownShard: func(f Facts) string {
			return fmt.Sprintf("group %s has no shard %s; list its shards with: weir group shards %s", f.Changefeed, f.Table, f.Changefeed)
		},
		ShardParked: func(f Facts) string {
			return fmt.Sprintf("shard %s of group %s is parked after a fatal error%s%s; fix the cause, then run: weir group resume %s",
				f.Table, f.Changefeed, prefixed(": ", f.FailureCode()), prefixed(": ", f.Detail), f.Changefeed)
		},
		ShardDispatcher: func(f Facts) string {
			return fmt.Sprintf("dispatcher %d is shard %s of group %s, which an operator can only place or move; "+
				"remove a named shard with: weir group drop %s SHARD", f.Dispatcher, f.Table, f.Changefeed, f.Changefeed)
		},
		NodeNotEligible: func(f Facts) string {
			if f.Detail == "" {
				return fmt.Sprintf("node %s has not joined group %s; choose a node whose name begins with %s/", f.Node, f.Changefeed, f.Changefeed)
			}
			return fmt.Sprintf("node %s runs only the shards of group %s, and dispatcher %d belongs to %s; choose another node",
				f.Node, f.Detail, f.Dispatcher, f.Changefeed)
		},
	}
}
