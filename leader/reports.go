package leader

import (
	"context"

	"github.com/weir-project/weir/dispatcher/session"
	"github.com/weir-project/weir/fsm"
)

// A node retransmits each placement report until it is acknowledged, so the leader sees many duplicates. It asks the applied
// state what Apply would do with each report. One that would change nothing is acknowledged at once, without a log entry. The
// others are proposed together, and acknowledged when they have been applied. A report about a placement that is not current
// reveals an orphan, which the node is ordered to stop.
//
// Each session has one proposal in flight at a time. The reports that arrive meanwhile form the next one.

// inbox queues one node's placement reports, and deduplicates retransmissions of those already queued.
type inbox struct {
	queue  []fsm.PlacementReport
	queued map[session.ReportedPair]struct{}
}

func reported(rep *fsm.PlacementReport) session.ReportedPair {
	return session.ReportedPair{Dispatcher: rep.Dispatcher, Epoch: rep.Epoch, What: rep.What}
}

func (b *inbox) put(reports []fsm.PlacementReport) {
	for i := range reports {
		key := reported(&reports[i])
		if _, waits := b.queued[key]; waits || len(b.queue) >= maxQueuedReports {
			continue
		}
		b.queued[key] = struct{}{}
		b.queue = append(b.queue, reports[i])
	}
}

// reportOverhead is the size of a report without its strings, in bytes.
const reportOverhead = 64

// take dequeues as many reports as fit into one log entry.
func (b *inbox) take() []fsm.PlacementReport {
	n, size := 0, 0
	for n < len(b.queue) && n < reportsPerEntry {
		size += reportOverhead + len(b.queue[n].Reason) + len(b.queue[n].Detail) + len(b.queue[n].Notes)
		if n > 0 && size > reportBytes {
			break
		}
		delete(b.queued, reported(&b.queue[n]))
		n++
	}
	out := b.queue[:n:n]
	b.queue = b.queue[n:]
	return out
}

// reportLoop processes a node's reports until its session ends.
func (r *leaderTerm) reportLoop(ctx context.Context, k *nodeSession) {
	ctx, unwatch := r.watchdog.add(ctx, "report")
	defer unwatch()
	for ctx.Err() == nil {
		loopOf(ctx).progress()
		if r.processNext(ctx, k) {
			continue
		}
		loopOf(ctx).idle()
		select {
		case <-k.reported:
		case <-ctx.Done():
		}
	}
}

// processNext processes one batch from each inbox. It returns false if both are empty.
func (r *leaderTerm) processNext(ctx context.Context, k *nodeSession) bool {
	// Placement reports go first, because barrier reports count only for placements that are known to be running.
	batch, barriers := k.dequeueReports(), k.dequeueBarriers()
	if len(batch) > 0 {
		r.processReports(ctx, k, batch)
	}
	if len(barriers) > 0 {
		r.processBarrierReports(ctx, k, barriers)
	}
	return len(batch)+len(barriers) > 0
}

// processReports acknowledges the reports that would not change the applied state, and proposes the rest in one entry.
func (r *leaderTerm) processReports(ctx context.Context, k *nodeSession, batch []fsm.PlacementReport) {
	view := r.fresh()
	if !r.owns(view) {
		return
	}
	var effective []fsm.PlacementReport
	var inert []session.ReportedPair
	for i := range batch {
		rep := &batch[i]
		if rep.Epoch > view.Meta().LastEpoch {
			k.close(staleServer("epoch", rep.Epoch, view.Meta().LastEpoch))
			return
		}
		if rep.Reason == fsm.EndedByGoodbye {
			// The node is shutting down. Note that before the report is applied, or the scheduler could place the dispatcher
			// on the same node again.
			k.peer.leaving.Store(true)
		}
		result := view.ReportAnswer(k.inc, rep)
		if result == fsm.ReportCounted {
			effective = append(effective, *rep)
			continue
		}
		if result == fsm.ReportStale {
			r.stopOrphans(k, reported(rep).Pair)
		}
		k.peer.history.confirmApplied(rep, view.Meta().Index)
		inert = append(inert, reported(rep))
	}
	r.counters.reportsDeduplicated.Add(uint64(len(inert)))
	r.ackReports(k, inert, view.Meta().Index)
	if len(effective) > 0 {
		r.proposeReports(ctx, k, view, effective)
	}
}

func (r *leaderTerm) proposeReports(ctx context.Context, k *nodeSession, view *fsm.View, reports []fsm.PlacementReport) {
	k.peer.history.proposing(view, reports)
	verdicts, err := r.propose(ctx, byNode(k.hello.Node), &fsm.ReportPlacements{
		Node: k.hello.Node, Incarnation: k.inc, Reports: reports,
	})
	if err != nil || len(verdicts) != 1 {
		r.log.Debug("reports not applied; the node will retransmit", "node", k.hello.Node, "error", err)
		return
	}
	v := verdicts[0]
	if !v.OK() {
		// A persistent rejection means that the incarnation has ended, and reconcile will close its session.
		r.log.Debug("reports rejected", "node", k.hello.Node, "reason", v.Reason)
		r.kick()
		return
	}
	r.counters.reports.Add(uint64(len(reports)))
	k.peer.history.proposed(view, r.fresh(), k.inc, reports, v.Index)
	done := make([]session.ReportedPair, len(reports))
	for i := range reports {
		done[i] = reported(&reports[i])
		if i < len(v.Reports) && v.Reports[i] == fsm.ReportStale {
			r.stopOrphans(k, done[i].Pair)
		}
	}
	r.ackReports(k, done, v.Index)
	if r.followsPlan.Load() {
		r.requestPlan()
	}
	r.kick()
}

func byNode(n fsm.NodeName) string { return "node " + string(n) }

// ackReports acknowledges reports as of index.
func (r *leaderTerm) ackReports(k *nodeSession, pairs []session.ReportedPair, index uint64) {
	for _, p := range pairs {
		if p.What != fsm.ReportRunning {
			k.removeOrphan(p.Pair)
		}
	}
	k.acknowledgeReports(session.ReportAck{Term: r.term, Index: index, Pairs: pairs})
}

// stopOrphans orders a node to stop exactly these (dispatcher, epoch) pairs.
func (r *leaderTerm) stopOrphans(k *nodeSession, pairs ...session.Pair) {
	if n := k.addOrphans(pairs...); n > 0 {
		r.counters.strays.Add(uint64(n))
		r.log.Info("stopping orphaned placements", "node", k.hello.Node, "pairs", n)
		r.kick()
	}
}
