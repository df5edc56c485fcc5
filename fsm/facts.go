package fsm

// A verdict is stored for retries and is part of the state hash, so the encoding of [Facts] cannot change. Three of its fields,
// Limit, Have and Want, are therefore shared by all reasons, and their meaning depends on the verdict. This file is the only
// place that knows which value goes where: each meaning has a constructor and an accessor. Only the codec, and code that prints
// every fact under its stored name, use the three fields directly.

// limitFacts describes a limit that a command would exceed.
func limitFacts(name string, used, limit uint64) Facts {
	return Facts{Limit: name, Have: used, Want: limit}
}

// Usage returns, for [LimitReached], the name of the limit, the amount that is used or needed, and the limit's value.
func (f Facts) Usage() (name string, used, limit uint64) { return f.Limit, f.Have, f.Want }

// FeatureLevelFacts returns the facts of a [FeatureLevel] rejection by a cluster that is below the required level.
func FeatureLevelFacts(current, required uint32) Facts {
	return levelFacts("feature level", "", current, required)
}

// levelFacts describes a level that is too low. subject says whose level it is, and server names that server, if any.
func levelFacts(subject string, server ServerID, actual, required uint32) Facts {
	return Facts{Server: server, Limit: subject, Have: uint64(actual), Want: uint64(required)}
}

// Levels returns, for [FeatureLevel], which level is too low (the cluster's, or the highest that a server supports), its value,
// and the required value. For an accepted [SetFeatureLevel], actual is the new level.
func (f Facts) Levels() (subject string, actual, required uint32) {
	return f.Limit, uint32(f.Have), uint32(f.Want)
}

// nodeFacts describes a node's newest incarnation.
func nodeFacts(n Node) Facts {
	return Facts{Node: n.Name, Incarnation: n.Incarnation, LeaseMS: n.LeaseMS, Have: n.LastTick}
}

// LastTick returns the log index at which the node's lease was last renewed. It is set in the verdicts that describe a node's
// state, such as [StaleExpire] and an accepted [RegisterNode], but not for [NotDrained] and [ExitTooRecent].
func (f Facts) LastTick() uint64 { return f.Have }

// notDrainedFacts describes a node that still has placements or incoming moves.
func notDrainedFacts(n Node, left uint64) Facts {
	f := nodeFacts(n)
	f.Have = left
	return f
}

// DrainLeft returns, for [NotDrained], the number of the node's placements and incoming moves.
func (f Facts) DrainLeft() uint64 { return f.Have }

// exitWaitFacts describes a node whose process has exited, and whose last writes may still take effect.
func exitWaitFacts(n Node, waitedMS, requiredMS uint32) Facts {
	f := nodeFacts(n)
	f.Have, f.Want = uint64(waitedMS), uint64(requiredMS)
	return f
}

// ExitWaitMS returns, for [ExitTooRecent], how long the leader has waited since the exit and how long it must wait in total.
func (f Facts) ExitWaitMS() (waited, required uint64) { return f.Have, f.Want }

// removedNodeFacts describes a node that was removed together with the pins to it.
func removedNodeFacts(n Node, unpinned int) Facts {
	return Facts{Node: n.Name, Incarnation: n.Incarnation, Have: uint64(unpinned)}
}

// Unpinned returns, for an accepted [RemoveNode], the number of dispatchers that were pinned to the node.
func (f Facts) Unpinned() uint64 { return f.Have }

// feedFacts describes a changefeed and, if it has failed, its failure.
func feedFacts(f Changefeed) Facts {
	return Facts{Changefeed: f.Name, ChangefeedID: f.ID, Dispatcher: f.FailedBy, Limit: f.Reason, Detail: f.Detail}
}

// externalFacts describes a failure at a source or sink; see [RecordFailure].
func externalFacts(code, detail string) Facts { return Facts{Limit: code, Detail: detail} }

// FailureCode returns the reason code of a source or sink: the one that failed the changefeed, for [ChangefeedFailed], or the one
// that failed the request, for a verdict that is [Verdict.External]. Detail holds the failure's message.
func (f Facts) FailureCode() string { return f.Limit }

// pausedFacts describes a changefeed that has just been paused.
func pausedFacts(feed Changefeed, stopping uint64) Facts {
	f := feedFacts(feed)
	f.Have = stopping
	return f
}

// Stopping returns, for an accepted [PauseChangefeed], the number of dispatchers that the pause is stopping.
func (f Facts) Stopping() uint64 { return f.Have }

// rejectedItemFacts describes the first rejected item of an all-or-nothing batch.
func rejectedItemFacts(items []Item, index int) Facts {
	return Facts{Have: uint64(index), Want: uint64(len(items)), Detail: items[index].Reason.String()}
}

// RejectedItem returns, for [ItemRefused], the index of the first rejected item, counted from zero, and the size of the batch.
func (f Facts) RejectedItem() (index, items uint64) { return f.Have, f.Want }

// notAdjacentFacts describes two sources of a merge that are not neighbours.
func notAdjacentFacts(previous, next DispatcherID) Facts {
	return Facts{Dispatcher: next, Have: uint64(previous)}
}

// PreviousSource returns, for [NotAdjacent], the source of the merge that precedes Dispatcher in key order.
func (f Facts) PreviousSource() DispatcherID { return DispatcherID(f.Have) }

// generationFacts describes a cluster's generation, and the one that a rejected command tried to begin.
func generationFacts(cluster string, current, requested Generation) Facts {
	return Facts{Detail: cluster, Have: uint64(current), Want: uint64(requested)}
}

// Generations returns, for a [BeginGeneration], the cluster's generation after the command and, if the command was rejected, the
// generation that it asked for.
func (f Facts) Generations() (current, requested Generation) {
	return Generation(f.Have), Generation(f.Want)
}

// holdFacts describes the hold on placements that follows a restore or recovery.
func (d *data) holdFacts() Facts {
	return Facts{Detail: d.meta.GenerationWhy.String(), Have: d.HoldLeftMS(), Want: uint64(d.meta.Generation)}
}

// Hold returns, for [OldNodesMayWrite], how much longer placements are blocked, and the generation that began the hold.
func (f Facts) Hold() (leftMS uint64, generation Generation) { return f.Have, Generation(f.Want) }

// reusedIDFacts describes the request that used an id first.
func reusedIDFacts(first Request) Facts { return Facts{Have: first.Verdict.Index} }

// FirstUseIndex returns, for [RequestIDReused], the log index of the request that used the id first.
func (f Facts) FirstUseIndex() uint64 { return f.Have }

// requestTimeFacts describes a request whose time is out of range.
func requestTimeFacts(requestMS, boundMS uint64) Facts { return Facts{Have: requestMS, Want: boundMS} }

// RequestTimeMS returns a request's time and the bound that it violates: the oldest accepted time for [RequestTooOld], and the
// current time for [RequestTooNew].
func (f Facts) RequestTimeMS() (request, bound uint64) { return f.Have, f.Want }

// shardFacts describes a shard, and the failure that has parked it, if any.
func shardFacts(group Changefeed, t Table, row Dispatcher) Facts {
	return Facts{
		Changefeed: group.Name, ChangefeedID: group.ID, Table: t.Name, TableID: t.ID, Dispatcher: row.ID,
		Limit: t.Parked.Reason, Detail: t.Parked.Detail,
	}
}

// removeWorkerText removes the error from the facts that shardFacts has returned.
func (f *Facts) removeWorkerText(of Reason) {
	if of == ShardParked || of == ShardDispatcher {
		f.Limit, f.Detail = endWithoutText(f.Limit, f.Detail)
	}
}

func shardCountFacts(group Changefeed, shards int) Facts {
	f := feedFacts(group)
	f.Have = uint64(shards)
	return f
}

// Shards returns the number of shards that an accepted [ChangeShards] has added, or that an accepted [ResumeGroup] has unparked.
func (f Facts) Shards() uint64 { return f.Have }

func resumedFacts(group Changefeed, unparked, stillParked int) Facts {
	f := shardCountFacts(group, unparked)
	f.Want = uint64(stillParked)
	return f
}

// StillParked returns the number of parked shards that an accepted [ResumeGroup] without names has left parked.
func (f Facts) StillParked() uint64 { return f.Want }

// BarrierName returns the name of a group's barrier, in a verdict that is about one.
func (f Facts) BarrierName() string { return f.Limit }

func (f Facts) withBarrierName(name string) Facts {
	f.Limit = name
	return f
}
