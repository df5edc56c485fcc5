package fsm

import (
	"fmt"
	"strings"

	"github.com/weir-project/weir/fsm/internal/wording"
)

// DisplayText returns the text to show to users for a Detail or Notes field of the state or of a verdict. Stored text is part of
// the state hash and cannot be reworded, so unclear phrases are replaced here. Any other text is returned unchanged.
func DisplayText(stored string) string { return wording.Display(stored) }

// Sentence returns a message for users: the outcome, any conflicting object, and the next step. It depends only on the
// verdict, so a retry gets the same message.
func (v Verdict) Sentence() string { return v.explain().String() }

// Explain returns the parts of [Verdict.Sentence]. The cause and the next step can be empty. The text of an [Verdict.External] verdict
// is all summary.
func (v Verdict) Explain() (summary, cause, nextStep string) {
	e := v.explain()
	return e.summary, e.cause, e.nextStep
}

func (v Verdict) explain() explanation {
	if v.External() {
		return explanation{summary: v.Facts.Detail}
	}
	for _, table := range []map[Reason]func(Facts) explanation{
		commonSentences(), generationSentences(), serverSentences(), nodeSentences(), changefeedSentences(), operatorSentences(),
		spanSentences(), barrierSentences(), revocationSentences(), placementSentences(), groupSentences(), resizeSentences(),
		groupBarrierSentences(),
	} {
		if format, ok := table[v.Reason]; ok {
			return format(v.Facts)
		}
	}
	return says("the reason %s is unknown to this version", v.Reason)
}

// explanation is a message for users in parts.
type explanation struct{ summary, cause, nextStep string }

func says(format string, args ...any) explanation {
	return explanation{summary: fmt.Sprintf(format, args...)}
}

func (e explanation) because(format string, args ...any) explanation {
	e.cause = fmt.Sprintf(format, args...)
	return e
}

func (e explanation) next(format string, args ...any) explanation {
	e.nextStep = fmt.Sprintf(format, args...)
	return e
}

func (e explanation) String() string {
	return e.summary + prefixed(": ", e.cause) + prefixed("; ", e.nextStep)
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
	case f.At.Stage != 0 && f.BarrierName() != "":
		return fmt.Sprintf("barrier %s of group %s is %s", f.BarrierName(), f.Changefeed, f.Detail)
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

func commonSentences() map[Reason]func(Facts) explanation {
	return map[Reason]func(Facts) explanation{
		Accepted:      func(f Facts) explanation { return explanation{summary: f.acceptedSentence()} },
		ReportCounted: singleReport, ReportInert: singleReport, ReportStale: singleReport,
		ItemRefused: func(f Facts) explanation {
			index, items := f.RejectedItem()
			return says("item %d of %d was rejected (%s), so none was admitted", index+1, items, f.Detail).
				next("correct it, or retry without all-or-nothing")
		},
		StaleTerm: func(f Facts) explanation {
			return says("the proposing server is not the leader of the current term %d%s",
				f.Term, prefixed(" of server ", string(f.Server))).
				next("retry with the same request id")
		},
		FeatureLevel: func(f Facts) explanation {
			subject, actual, required := f.Levels()
			return says("this needs feature level %d, the %s is %d%s", required, subject, actual, prefixed(" of ", string(f.Server))).
				next("upgrade every server first, then run: weir cluster upgrade")
		},
		NotBootstrapped: func(f Facts) explanation {
			return says("the cluster has no generation yet").next("wait until its first leader has bootstrapped it")
		},
		RequestTooOld: func(f Facts) explanation {
			requestMS, floorMS := f.RequestTimeMS()
			return says("the request was built at log time %d ms, and results from before %d ms may have been evicted",
				requestMS, floorMS).
				because("it may have been applied already").
				next("check the state, then retry with a new request id")
		},
		RequestTooNew: func(f Facts) explanation {
			requestMS, nowMS := f.RequestTimeMS()
			return says("the request's timestamp is in the future").
				because("%d ms, but log time is %d ms", requestMS, nowMS).
				next("retry with the time from a recent response")
		},
		RequestIDReused: func(f Facts) explanation {
			return says("the request id was used for a different request at log entry %d", f.FirstUseIndex()).next("use a new id")
		},
		LimitReached: func(f Facts) explanation {
			name, used, limit := f.Usage()
			if name == limitPins { // not a part of the policy
				return says("this would make %d %s, and the limit is %d", used, name, limit).
					next("unpin some, or require labels instead")
			}
			if name == limitShardsPerWorker {
				return says("worker %s has %d shards, and its group allows %d", f.Node, used, limit).
					next("choose another worker, or raise the limit with: weir group update GROUP --max-shards-per-worker N")
			}
			reached := says("the limit of %s%s is reached", name, prefixed(" for node ", string(f.Node))).because("%d of %d", used, limit)
			switch name {
			case limitWorkers:
				return reached.next("run fewer workers, or raise the limit with: weir policy set max_nodes=N")
			case LimitTeamShards:
				return says("this would make %d %s, and the limit is %d", used, name, limit).
					next("use fewer shards in the team's groups, or have an administrator make this change or raise max_dispatchers")
			case LimitShardsPerChange:
				return says("this would make %d %s, and the limit is %d; nothing was changed", used, name, limit).
					next("check that the list is complete; if it is, drop some shards first with: weir group drop GROUP --file FILE")
			case LimitShardsByWorker:
				return says("this would make %d %s, and the limit is %d", used, name, limit).
					next("use a certificate from: weir tls issue operator NAME --group GROUP")
			case limitNodes:
				return reached.next("remove ended nodes with weir node remove, or raise the limit with: weir policy set max_nodes=N")
			default:
				return reached.next("reduce usage, or raise the limit with: weir policy set")
			}
		},
		Malformed: func(f Facts) explanation {
			return says("the request is malformed").because("%s", DisplayText(f.Detail))
		},
	}
}

func generationSentences() map[Reason]func(Facts) explanation {
	return map[Reason]func(Facts) explanation{
		AlreadyBootstrapped: func(f Facts) explanation {
			current, _ := f.Generations()
			return says("the cluster %s has generation %d already; nothing was changed", f.Detail, current)
		},
		GenerationNotNew: func(f Facts) explanation {
			current, requested := f.Generations()
			return says("the cluster %s has generation %d already, so %d cannot begin; generations are minutes of the wall clock",
				f.Detail, current, requested).
				because("correct the clock, or retry in a minute")
		},
		OldNodesMayWrite: func(f Facts) explanation {
			leftMS, generation := f.Hold()
			return says("generation %d began by %s, and nodes of an earlier one may still write", generation, f.Detail).
				because("nothing is placed for another %d s; the scheduler places everything then, or retry with a new request",
					(leftMS+999)/1000)
		},
	}
}

func singleReport(Facts) explanation {
	return says("this reason applies to a single report, not a command")
}

func serverSentences() map[Reason]func(Facts) explanation {
	return map[Reason]func(Facts) explanation{
		UnknownServer: func(f Facts) explanation {
			return says("server %s is not a member", string(f.Server)).next("list the members with: weir cluster members")
		},
		ServerExists: func(f Facts) explanation {
			return says("server %s is already a member with another data directory", string(f.Server)).
				next("join under a new id, and if that directory is lost, first run: weir cluster remove %s", string(f.Server))
		},
		ServerRemoved: func(f Facts) explanation {
			return says("server %s was removed from the cluster", string(f.Server)).
				next("to add the machine again, use --join with a new id and an empty data directory")
		},
	}
}

func nodeSentences() map[Reason]func(Facts) explanation {
	return map[Reason]func(Facts) explanation{
		UnknownNode: func(f Facts) explanation {
			if group, _, ok := strings.Cut(string(f.Node), "/"); ok {
				return says("no worker is named %s", f.Node).next("list them with: weir group get %s", quoteArgument(group))
			}
			return says("no node is named %s", f.Node).next("list them with: weir node list")
		},
		NodeLive: func(f Facts) explanation {
			e := says("node %s is still registered as incarnation %s", f.Node, f.Incarnation)
			if f.Node.IsWorker() {
				e = says("another process is still registered as worker %s", f.Node)
			}
			return e.next("stop that process, or wait until its lease of %d ms has expired", f.LeaseMS)
		},
		NodeFenced: func(f Facts) explanation {
			return says("%s is fenced and takes no work", describeIncarnation(f.Node, f.Incarnation)).
				next("choose another %s, or restart its process", f.Node.Noun())
		},
		NodeExpired: func(f Facts) explanation {
			if f.Node.IsWorker() {
				return says("worker %s has ended and owns nothing", f.Node).next("choose another worker, or start that one again")
			}
			return says("incarnation %s of node %s has ended and owns nothing", f.Incarnation, f.Node).
				next("choose another node, or register again")
		},
		StaleIncarnation: func(f Facts) explanation {
			return says("node %s is incarnation %s; a process with an older incarnation must register again", f.Node, f.Incarnation)
		},
		NodeDraining: func(f Facts) explanation {
			return says("%s is being drained and takes no work", f.Node.Describe()).
				next("choose another %s, or end the drain with: %s", f.Node.Noun(), f.Node.EndDrainCommand())
		},
		NodeNotDraining: func(f Facts) explanation {
			return says("%s is not being drained; nothing was changed", f.Node.Describe())
		},
		NotDrained: func(f Facts) explanation {
			return says("node %s still has %d dispatchers placed on it or moving to it", f.Node, f.DrainLeft()).
				next("wait for them with: weir node get %s", f.Node)
		},
		ExitTooRecent: func(f Facts) explanation {
			waitedMS, requiredMS := f.ExitWaitMS()
			return says("the process of node %s, incarnation %s, has exited, but its last write to an unfenced sink may take effect "+
				"for %d ms more", f.Node, f.Incarnation, requiredMS-waitedMS).
				next("retry after that")
		},
		StaleExpire: func(f Facts) explanation {
			return says("node %s renewed its lease at entry %d, so it is not expired", f.Node, f.LastTick())
		},
	}
}

func changefeedSentences() map[Reason]func(Facts) explanation {
	return map[Reason]func(Facts) explanation{
		UnknownChangefeed: func(f Facts) explanation {
			return says("no changefeed is named %s", f.Changefeed).next("list them with: weir changefeed list")
		},
		ChangefeedExists: func(f Facts) explanation {
			return says("changefeed %s (number %d) exists", f.Changefeed, f.ChangefeedID).
				next("choose another name, or remove it first")
		},
		ChangefeedPaused: func(f Facts) explanation {
			return says("changefeed %s is paused", f.Changefeed).next("resume it with: weir changefeed resume %s", f.Changefeed)
		},
		ChangefeedNotPaused: func(f Facts) explanation {
			return says("changefeed %s is running", f.Changefeed).next("pause it before updating or rewinding it")
		},
		ChangefeedFailed: func(f Facts) explanation {
			return says("changefeed %s has failed", f.Changefeed).
				because("%s: %s (dispatcher %d)", f.FailureCode(), f.Detail, f.Dispatcher).
				next("fix the cause, then resume it with: weir changefeed resume %s", f.Changefeed)
		},
		ChangefeedStopping: func(f Facts) explanation {
			return says("%s %s of changefeed %s has not ended", f.OperatorKind, f.Operator, f.Changefeed).
				because("dispatcher %d is still being stopped on node %s", f.Dispatcher, f.Node).
				next("wait for it, then retry: weir operator wait %s", f.Operator)
		},
		StartTooOld: func(f Facts) explanation {
			return says("changefeed %s has already written up to %s downstream", f.Changefeed, f.At).
				next("start there or later, or rewind the whole changefeed with: weir changefeed resume %s --from POSITION --force",
					f.Changefeed)
		},
		RewindAcrossDDL: func(f Facts) explanation {
			cause := "the schema may have changed up to there"
			if f.Detail != "" {
				cause = "the schema changed there (" + f.Detail + ")"
			}
			return says("changefeed %s cannot be rewound below %s because %s", f.Changefeed, f.At, cause).
				next("rewind to that position or later, or remove the changefeed and create it again with the tables and the " +
					"start position that match the sink")
		},
		StaleCheckpoint: func(f Facts) explanation {
			return says("the checkpoint of changefeed %s is stale (run %d, at %s%s); the leader recomputes it within a second",
				f.Changefeed, f.Run, f.At, prefixed(", node ", string(f.Node)))
		},
		CheckpointTooFar: func(f Facts) explanation {
			return says("changefeed %s cannot advance beyond %s%s%s",
				f.Changefeed, f.At, prefixed(", where it is held by ", f.Detail), prefixed(" on node ", string(f.Node)))
		},
		ChangefeedRemoving: func(f Facts) explanation {
			return says("changefeed %s is being removed; its name is free when its last dispatcher has stopped", f.Changefeed)
		},
		UnknownTable: func(f Facts) explanation {
			return says("changefeed %s has no table %s", f.Changefeed, f.Table).
				next("see its tables with: weir changefeed get %s", f.Changefeed)
		},
		TableExists: func(f Facts) explanation {
			return says("table %s of this sink is replicated by changefeed %s", f.Table, f.Changefeed).
				next("drop it there first, or use another sink")
		},
	}
}

func operatorSentences() map[Reason]func(Facts) explanation {
	return map[Reason]func(Facts) explanation{
		UnknownDispatcher: func(f Facts) explanation {
			return says("no dispatcher has id %d", f.Dispatcher).next("list them with: weir dispatcher list")
		},
		EpochMismatch: func(f Facts) explanation {
			if f.Epoch == 0 {
				return says("dispatcher %d is not placed, so the expected epoch is stale", f.Dispatcher).
					next("read its current state and retry")
			}
			return says("dispatcher %d has epoch %s on node %s, not the expected epoch", f.Dispatcher, f.Epoch, f.Node).
				next("read its current state and retry")
		},
		OperatorExists: func(f Facts) explanation {
			if f.OperatorKind == OpRemove || f.OperatorKind == OpStop {
				return says("%s %s already holds dispatcher %d until node %s has stopped it",
					f.OperatorKind, f.Operator, f.Dispatcher, f.Node).
					next("wait for it with: weir operator wait %s", f.Operator)
			}
			to := ""
			if f.OperatorKind == OpAdd || f.OperatorKind == OpMove {
				to = prefixed(" to node ", string(f.Node))
			}
			return says("%s %s%s already holds dispatcher %d", f.OperatorKind, f.Operator, to, f.Dispatcher).
				next("wait for it with: weir operator wait %s, or cancel it", f.Operator)
		},
		AlreadyOwned: func(f Facts) explanation {
			return says("dispatcher %d runs on node %s under epoch %s", f.Dispatcher, f.Node, f.Epoch).
				next("use a move from that node")
		},
		NotOwner: func(f Facts) explanation {
			if f.Node == "" {
				return says("no node owns dispatcher %d", f.Dispatcher).next("use an add, or a move without an origin")
			}
			return says("dispatcher %d runs on node %s under epoch %s, not on the given origin", f.Dispatcher, f.Node, f.Epoch).
				next("move it from that node")
		},
		TriggerDispatcher: func(f Facts) explanation {
			return says("dispatcher %d is the trigger of changefeed %s and is removed only with it; it can be added and moved, "+
				"not split, merged or removed", f.Dispatcher, f.Changefeed)
		},
		BarrierWriting: func(f Facts) explanation {
			if f.BarrierName() != "" {
				return says("the shard is running the action of barrier %s on worker %s", f.BarrierName(), f.Node).
					next("retry after: weir group barrier --wait-only %s", GroupArguments(f.Changefeed, f.BarrierName()))
			}
			return says("dispatcher %d on node %s may be writing the barrier of changefeed %s at %s (permission %d)",
				f.Dispatcher, f.Node, f.Changefeed, f.At, f.Permission).
				next("retry when it is written: weir barrier get %s %s", f.Changefeed, f.At)
		},
		SameNode: func(f Facts) explanation {
			return says("dispatcher %d runs on node %s already", f.Dispatcher, f.Node).next("choose another destination")
		},
		RangeRemoving: func(f Facts) explanation {
			return says("removal %s still holds keys of dispatcher %d's range%s; it can be placed when that has ended: weir operator "+
				"wait %s", f.Operator, f.Dispatcher, prefixed(", waiting for node ", string(f.Node)), f.Operator)
		},
		NoSuchOperator: func(f Facts) explanation {
			return says("no operator has id %s, or its record was evicted", f.Operator).next("list them with: weir operator list")
		},
		OperatorFinished: func(f Facts) explanation {
			return says("%s %s has already finished", f.OperatorKind, f.Operator).
				because("%s%s; nothing was changed", f.Result, prefixed(", ", f.Detail))
		},
		NotCancellable: func(f Facts) explanation {
			return says("%s %s cannot be cancelled", f.OperatorKind, f.Operator).
				because("it finishes once dispatcher %d has stopped%s", f.Dispatcher, prefixed(" on node ", string(f.Node)))
		},
	}
}

func spanSentences() map[Reason]func(Facts) explanation {
	return map[Reason]func(Facts) explanation{
		NotRunning: func(f Facts) explanation {
			return says("dispatcher %d is not placed, and only a running dispatcher can be split", f.Dispatcher).
				next("add it first")
		},
		SpansDoNotTile: func(f Facts) explanation {
			return says("the spans do not cover %s of dispatcher %d exactly", f.Detail, f.Dispatcher).
				next("give at least two, in key order, and take its span from: weir dispatcher get %d", f.Dispatcher)
		},
		NotAdjacent: func(f Facts) explanation {
			return says("dispatchers %d and %d are not adjacent", f.PreviousSource(), f.Dispatcher).
				next("merge only adjacent spans of one table")
		},
		OtherChangefeed: func(f Facts) explanation {
			return says("dispatcher %d belongs to a different changefeed", f.Dispatcher).next("merge within one table")
		},
	}
}

func barrierSentences() map[Reason]func(Facts) explanation {
	return map[Reason]func(Facts) explanation{
		UnknownBarrier: func(f Facts) explanation {
			if f.BarrierName() != "" {
				return says("group %s has no barrier %+q among its last %d", f.Changefeed, f.BarrierName(), KeptGroupBarriers).
					next("list them with: weir group barriers %s", f.Changefeed)
			}
			return says("changefeed %s has no open barrier at %s in run %d", f.Changefeed, f.At, f.Run).
				next("list them with: weir barrier list")
		},
		StalePermission: func(f Facts) explanation {
			return says("the barrier of changefeed %s at %s has permission %d now", f.Changefeed, f.At, f.Permission).
				next("check its current state before deciding: weir barrier get %s %s", f.Changefeed, f.At)
		},
		NotUndecided: func(f Facts) explanation {
			return says("the barrier of changefeed %s at %s is %s and needs no such decision; nothing was changed",
				f.Changefeed, f.At, f.Detail)
		},
		BarrierPass: singleReport, BarrierRetry: singleReport, BarrierForget: singleReport, BarrierUnwritten: singleReport,
		EarlierEventOpen: singleReport, SpecMismatch: singleReport, SetMismatch: singleReport,
	}
}

func groupSentences() map[Reason]func(Facts) explanation {
	return map[Reason]func(Facts) explanation{
		UnknownGroup: func(f Facts) explanation {
			return says("no group is named %s", f.Changefeed).next("list them with: weir group list")
		},
		GroupExists: func(f Facts) explanation {
			return says("group %s exists", f.Changefeed).
				next("change it with weir group update or weir group apply, or choose another name")
		},
		GroupChanged: func(f Facts) explanation {
			if f.Table != "" {
				return says("shard %s of group %s has been parked or created since the request was prepared; nothing was changed", f.Table, f.Changefeed).
					next("check it before you try again: weir group explain %s", GroupArguments(f.Changefeed, f.Table))
			}
			return says("group %s has been paused, resumed or created since the request was prepared; nothing was changed", f.Changefeed).
				next("check it before you try again: weir group get %s", f.Changefeed)
		},
		StateChanged: stateChanged,
		GroupPaused: func(f Facts) explanation {
			return says("group %s is paused", f.Changefeed).next("resume it with: weir group resume %s", f.Changefeed)
		},
		GroupProtected: func(f Facts) explanation {
			return says("group %s is protected from removal", f.Changefeed).
				next("if it is the right group, first run: weir group update %s --no-protect", f.Changefeed)
		},
		GroupRemoving: func(f Facts) explanation {
			return says("group %s is being removed; its name is free when its last shard has stopped", f.Changefeed)
		},
		UnknownShard: func(f Facts) explanation {
			return says("group %s has no shard %s", f.Changefeed, f.Table).
				next("list its shards with: weir group shards %s", f.Changefeed)
		},
		ShardParked: func(f Facts) explanation {
			if f.FailureCode() == ParkedOnRequest {
				return says("shard %s of group %s was parked%s", f.Table, f.Changefeed, prefixed(" ", f.Detail)).
					next("run it again with: weir group resume %s", GroupArguments(f.Changefeed, f.Table))
			}
			return says("shard %s of group %s is parked after a fatal error%s%s",
				f.Table, f.Changefeed, prefixed(": ", f.FailureCode()), prefixed(": ", f.Detail)).
				next("fix the cause, then run: weir group resume %s", GroupArguments(f.Changefeed, f.Table))
		},
		ShardDispatcher: func(f Facts) explanation {
			return says("shard %s of group %s can only be placed or moved",
				f.Table, f.Changefeed).
				next("remove a named shard with: weir group drop %s SHARD", f.Changefeed)
		},
		NodeNotEligible: func(f Facts) explanation {
			if f.Detail == "" {
				return says("node %s has not joined group %s", f.Node, f.Changefeed).
					next("choose a node whose name begins with %s/", f.Changefeed)
			}
			return says("worker %s runs only the shards of group %s, and cannot take work of %s", f.Node, f.Detail, f.Changefeed).
				next("choose another node")
		},
	}
}

// LimitTeamShards names a team's quota in a verdict. The leader checks that limit, because the state knows no certificates.
const LimitTeamShards = "shards for one team (a quarter of max_dispatchers)"

// These name the limits of the call SetShards in a verdict. The leader checks them.
const (
	LimitShardsPerChange = "shards dropped by one request"
	LimitShardsByWorker  = "shards of a group that a worker's certificate adds to"
)
