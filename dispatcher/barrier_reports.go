package dispatcher

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/weir-project/weir/dispatcher/session"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/node/noderuntime/placement"
)

// A sync point concerns every dispatcher of a changefeed, and there can be 100,000. Their reports go into the Raft log, so this
// file packs them as tightly as it can:
//
//  1. The pending reports that say the same about the same barrier form a group, which is sent as one report with a list of
//     placements.
//  2. If a group covers most of the changefeed's running set on this node, an aggregate report replaces the list with the hash
//     of that set and the exceptions.
//  3. The leader responds with one result per listed placement, or one per aggregate. It rejects an aggregate if its own hash
//     of the set differs, for example during a move, and the node then falls back to lists for that barrier.
//
// A report stays pending, and is sent again, until a result settles it.

const (
	// maxPairs and maxBarrierBytes limit a message so that it fits into one Raft entry.
	maxPairs        = 500
	maxBarrierBytes = 32 << 10
	// An aggregate report is used for at least aggregateMin placements, with at most one exception per aggregateRatio.
	aggregateMin   = 8
	aggregateRatio = 4
	// maxInflight limits the messages that await a response. Older ones are forgotten; retransmission covers their reports.
	maxInflight = 1024
)

// sentReport records a report in flight, to match it with its results in the response.
type sentReport struct {
	kind       fsm.BarrierReportKind
	permission uint64
	key        fsm.BarrierKey
	pairs      []session.Pair
	all        bool
}

// reportGroup identifies the pending reports that can be sent as one fsm.BarrierReport.
type reportGroup struct {
	key        fsm.BarrierKey
	kind       fsm.BarrierReportKind
	permission uint64
	single     session.Pair // set for a writer or a trigger, whose reports are never grouped
	variant    int          // separates conflicting specs of one barrier, so that the state machine sees the mismatch
}

func compareGroups(x, y reportGroup) int {
	return cmp.Or(
		cmp.Compare(x.key.Changefeed, y.key.Changefeed), cmp.Compare(x.key.Run, y.key.Run), x.key.At.Compare(y.key.At),
		cmp.Compare(y.kind, x.kind), cmp.Compare(x.permission, y.permission), placement.ComparePairs(x.single, y.single),
		cmp.Compare(x.variant, y.variant),
	)
}

// due builds one message from the reports that are due and marks them sent. more is true if some did not fit.
func (r *barrierTracker) due(now, repeat time.Duration, placements *placement.Table) (m *session.BarrierReport, more bool) {
	if now < r.next {
		return nil, false
	}
	groups := r.groupDue(now, placements)
	var (
		sent    []sentReport
		reports []fsm.BarrierReport
	)
	pairs, size := 0, 0
	for _, g := range slices.SortedFunc(maps.Keys(groups), compareGroups) {
		members := groups[g]
		if pairs >= maxPairs || size >= maxBarrierBytes {
			more = true
			break
		}
		report := r.newReport(g, members[0])
		if r.aggregate(&report, g, members, placements) {
			pairs++
		} else {
			members = members[:min(len(members), maxPairs-pairs)]
			more = more || len(members) < len(groups[g])
			for _, rep := range members {
				report.Pairs = append(report.Pairs, rep.pair)
			}
			pairs += len(members)
		}
		sent = append(sent, newSentReport(&report, members))
		reports = append(reports, report)
		size += sizeOf(&report)
		for _, rep := range members {
			rep.due = now + repeat
		}
	}
	r.updateNextDue(placements)
	if len(reports) == 0 {
		return nil, false
	}
	r.seq++
	r.sent[r.seq] = sent
	for ; r.seq-r.oldest >= maxInflight; r.oldest++ {
		delete(r.sent, r.oldest)
	}
	return &session.BarrierReport{Seq: r.seq, Reports: reports}, more
}

func newSentReport(report *fsm.BarrierReport, members []*pendingReport) sentReport {
	s := sentReport{kind: report.What, permission: report.Permission, key: report.Key, all: report.All}
	for _, rep := range members {
		s.pairs = append(s.pairs, rep.pair)
	}
	return s
}

// sendable reports whether the leader knows that the placement is running, and so would count its barrier reports. That is the
// case once the leader has acknowledged the "running" report, or has granted a write permission.
func (rep *pendingReport) sendable(placements *placement.Table) bool {
	return rep.writer || placements.InSet(rep.pair)
}

// groupDue groups the reports that are due within coalesceDelay. Each group is sorted by pair.
func (r *barrierTracker) groupDue(now time.Duration, placements *placement.Table) map[reportGroup][]*pendingReport {
	groups := make(map[reportGroup][]*pendingReport)
	specs := make(map[fsm.BarrierKey][]*fsm.BarrierSpec)
	for rep := range r.all() {
		if now+coalesceDelay < rep.due || !rep.sendable(placements) {
			continue
		}
		g := reportGroup{key: rep.key, kind: rep.kind, permission: rep.permission}
		bw := r.waits[rep.pair]
		switch {
		case rep.writer || bw == nil || bw.trigger:
			g.single = rep.pair
		case rep.kind == fsm.BarrierReportWaiting:
			known := specs[rep.key]
			g.variant = slices.IndexFunc(known, bw.spec.Equal)
			if g.variant < 0 {
				g.variant, specs[rep.key] = len(known), append(known, &bw.spec)
			}
		}
		groups[g] = append(groups[g], rep)
	}
	for _, members := range groups {
		slices.SortFunc(members, func(x, y *pendingReport) int { return placement.ComparePairs(x.pair, y.pair) })
	}
	return groups
}

// updateNextDue recomputes when the next sendable report is due.
func (r *barrierTracker) updateNextDue(placements *placement.Table) {
	r.next = never
	for rep := range r.all() {
		if rep.sendable(placements) {
			r.next = min(r.next, rep.due)
		}
	}
}

// newReport returns a group's report, without its pairs.
func (r *barrierTracker) newReport(g reportGroup, first *pendingReport) fsm.BarrierReport {
	report := fsm.BarrierReport{Key: g.key, What: g.kind, Permission: g.permission}
	if bw := r.waits[first.pair]; g.kind == fsm.BarrierReportWaiting && bw != nil {
		report.Spec = bw.spec
		if bw.trigger {
			report.Earlier = bw.earlier
		} else {
			report.Spec.Traces = nil // only the trigger's count
		}
	}
	return report
}

// aggregate makes the report cover the changefeed's whole running set on this node, except the trigger. It returns false if
// that would need too many exceptions.
func (r *barrierTracker) aggregate(report *fsm.BarrierReport, g reportGroup, members []*pendingReport, placements *placement.Table) bool {
	if len(members) < aggregateMin || g.single != (session.Pair{}) || r.noAggregate[g.key] {
		return false
	}
	state := WaitStateWaiting
	if g.kind == fsm.BarrierReportPassed {
		state = WaitStatePassing
	}
	c := placements.RunningSet(g.key.Changefeed)
	var except []fsm.DispatcherID
	for p, e := range c.Members {
		bw := r.waits[p]
		if e.Trigger || (bw != nil && bw.key == g.key && bw.state == state && (state == WaitStatePassing || bw.spec.Equal(&report.Spec))) {
			continue
		}
		except = append(except, p.Dispatcher)
		if len(except)*aggregateRatio > len(members) {
			return false
		}
	}
	slices.Sort(except)
	report.All, report.SetHash, report.Except = true, c.Hash, except
	return true
}

// sizeOf estimates the size of a report in the Raft log, in bytes.
func sizeOf(report *fsm.BarrierReport) int {
	const fixed, each, table = 128, 24, 64
	spec := &report.Spec
	size := fixed + len(spec.Statement) + each*(len(report.Pairs)+len(report.Except))
	return size + table*(len(spec.Tables)+len(spec.Drop)+len(spec.Add)+2*len(spec.Rename))
}

// handleResponse processes the response to a message. It has one result per listed placement, or one per aggregate report.
func (r *barrierTracker) handleResponse(seq uint64, results []fsm.Reason, now, repeat time.Duration) {
	sent := r.sent[seq]
	delete(r.sent, seq)
	want := 0
	for i := range sent {
		want += sent[i].resultCount()
	}
	if want != len(results) {
		return // unknown or malformed response; the reports will be retransmitted
	}
	for i := range sent {
		s := &sent[i]
		for j, p := range s.pairs {
			res := results[min(j, s.resultCount()-1)]
			rep := r.lookup(reportKey{p, s.key, isWriterReport(s.kind)})
			if rep != nil && rep.kind == s.kind && rep.permission == s.permission {
				r.handleResult(rep, res, s.all, now, repeat)
			}
		}
		results = results[s.resultCount():]
	}
}

func (s *sentReport) resultCount() int {
	if s.all {
		return 1
	}
	return len(s.pairs)
}

// handleResult applies the result of one report. The rejection of an aggregate report does not identify the placement that
// caused it, so each placement then reports individually.
func (r *barrierTracker) handleResult(rep *pendingReport, res fsm.Reason, all bool, now, repeat time.Duration) {
	accepted := res == fsm.ReportCounted || res == fsm.ReportInert
	if all && !accepted {
		if r.waiters[rep.key] > 0 {
			r.noAggregate[rep.key] = true
		}
		r.reschedule(rep, now)
		return
	}
	if rep.writer {
		r.handleWriterResult(rep, res, now, repeat)
		return
	}
	bw := r.waits[rep.pair]
	switch {
	case bw == nil || bw.key != rep.key:
		r.remove(rep.reportKey)
	case res == fsm.BarrierForget:
		r.finish(rep, bw, WaitStateForgotten)
	case accepted && rep.kind == fsm.BarrierReportPassed:
		r.finish(rep, bw, WaitStatePast)
	case accepted:
		bw.rejection = 0
		r.remove(rep.reportKey)
	case res == fsm.BarrierPass && rep.kind == fsm.BarrierReportWaiting:
		r.remove(rep.reportKey)
		r.pass(bw, rep.key, now)
	default:
		r.retry(rep, bw, res, now, repeat)
	}
}

// finish removes the report, sets the state of the wait and wakes the worker.
func (r *barrierTracker) finish(rep *pendingReport, bw *barrierWait, state WaitState) {
	r.remove(rep.reportKey)
	bw.state, bw.rejection = state, 0
	signal(bw.changed)
}

// retry schedules the retransmission of a rejected report. The delay is long if a retry is unlikely to help: an invalid
// description of the barrier needs an administrator, and a stale placement is about to be stopped.
func (r *barrierTracker) retry(rep *pendingReport, bw *barrierWait, res fsm.Reason, now, repeat time.Duration) {
	wait := repeat
	if res == fsm.BarrierRetry {
		wait = fastRetryDelay
	}
	if invalid := res == fsm.SpecMismatch || res == fsm.Malformed; invalid || res == fsm.ReportStale {
		wait = slowRetryFactor * repeat
		if invalid {
			bw.rejection = res
		}
	}
	r.reschedule(rep, now+wait)
}

func (r *barrierTracker) reschedule(rep *pendingReport, due time.Duration) {
	rep.due = due
	r.next = min(r.next, due)
}

// handleWriterResult applies the result of a report about a write permission. "Not begun" and "unknown" only need to be
// delivered. The result of "written" decides how the dispatcher continues.
func (r *barrierTracker) handleWriterResult(rep *pendingReport, res fsm.Reason, now, repeat time.Duration) {
	bw := r.waits[rep.pair]
	if rep.kind != fsm.BarrierReportWritten || bw == nil || bw.key != rep.key {
		r.remove(rep.reportKey)
		if bw != nil {
			signal(bw.changed)
		}
		return
	}
	switch inert := res == fsm.ReportInert; {
	case inert: // already recorded as written, perhaps by an earlier copy of this report
		r.finish(rep, bw, WaitStateWaiting)
		r.pass(bw, rep.key, now)
	case res == fsm.ReportCounted:
		r.finish(rep, bw, WaitStatePast)
		r.remove(reportKey{rep.pair, rep.key, false})
	case res == fsm.BarrierForget:
		r.finish(rep, bw, WaitStateForgotten)
	case res == fsm.StalePermission: // the next writer will find this write's record at the sink
		r.finish(rep, bw, WaitStateWaiting)
		r.enqueue(bw.pair, bw.key, fsm.BarrierReportWaiting, 0, now+coalesceDelay)
	default:
		r.retry(rep, bw, res, now, repeat)
	}
}
