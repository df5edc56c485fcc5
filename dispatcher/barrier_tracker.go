package dispatcher

import (
	"iter"
	"math"
	"slices"
	"time"

	"github.com/weir-project/weir/dispatcher/session"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/node/noderuntime/placement"
)

// WaitState is the state of a dispatcher that is blocked at a barrier.
type WaitState uint8

// The barrier wait states. A blocked dispatcher writes nothing beyond the barrier.
const (
	WaitStateWaiting   WaitState = iota + 1 // flushed up to the barrier; waiting for the other dispatchers
	WaitStateWriting                        // holds the write permission
	WaitStateWritten                        // wrote the barrier; waiting for the acknowledgement
	WaitStatePassing                        // the barrier is written; waiting for the acknowledgement of "passed"
	WaitStatePast                           // acknowledged; the dispatcher continues
	WaitStateForgotten                      // the barrier is unknown to the state machine
)

// String returns the name of the state.
func (s WaitState) String() string {
	switch s {
	case WaitStateWaiting:
		return "waiting"
	case WaitStateWriting:
		return "writing"
	case WaitStateWritten:
		return "written"
	case WaitStatePassing:
		return "passing"
	case WaitStatePast:
		return "past"
	case WaitStateForgotten:
		return "forgotten"
	default:
		return "unset"
	}
}

// barrierWait is the state of one dispatcher blocked at one barrier.
type barrierWait struct {
	pair    session.Pair
	key     fsm.BarrierKey
	spec    fsm.BarrierSpec
	trigger bool
	earlier fsm.Position  // the previous barrier or the start position; a trigger reports it, so that a missed barrier shows
	changed chan struct{} // signalled when the worker should check the fields below

	state      WaitState
	permission permission // the latest one granted
	begun      bool       // the worker has taken the permission
	closed     bool       // the worker is stopping and must not begin a write
	rejection  fsm.Reason // set if the report was rejected for a reason that needs manual intervention
}

// permission allows one dispatcher to write one barrier, once.
type permission struct {
	number uint64
	tables []fsm.TableRef // the affected tables that the changefeed replicates
	spared []fsm.TableRef // the tables that the barrier names but must leave alone
	// If traced is set, moves takes the place of spared.
	traced bool
	moves  []fsm.TableMove
}

// barrierTracker records which barrier each local dispatcher is blocked at, and retransmits its reports until the leader
// responds. It does no I/O, and is guarded by the incarnation's lock.
//
// Orders and responses can be lost, duplicated or delayed, and the leader can change at any time. The tracker maintains two
// invariants despite that. A dispatcher stays blocked until its "written" or "passed" is acknowledged, and so is known to be
// committed. A worker writes a barrier only in WaitStateWriting, which only a write order for its own placement and barrier
// brings about.
//
// A wait begins in WaitStateWaiting, and then takes one of two paths:
//
//   - A pass order leads to WaitStatePassing, and the acknowledgement of "passed" to WaitStatePast.
//   - A write order leads to WaitStateWriting, a successful write to WaitStateWritten, and the acknowledgement of "written" to
//     WaitStatePast. If the write fails, or its permission has been superseded, the wait returns to WaitStateWaiting.
//
// If the leader responds that the barrier is unknown, the wait ends in WaitStateForgotten, and the dispatcher fails.
type barrierTracker struct {
	waits   map[session.Pair]*barrierWait
	pending map[session.Pair][]*pendingReport
	// waiters counts the dispatchers that are blocked at each barrier. expected is the number of local dispatchers that the
	// barrier concerned when the first one arrived. noAggregate marks the barriers whose aggregate report was rejected.
	waiters     map[fsm.BarrierKey]int
	expected    map[fsm.BarrierKey]int
	noAggregate map[fsm.BarrierKey]bool
	// sent holds the messages that await a response, by sequence number from oldest to seq.
	sent   map[uint64][]sentReport
	oldest uint64
	seq    uint64
	next   time.Duration // no report is due before this time
}

// reportKey identifies a pending report. Per barrier, a dispatcher has at most one as a waiter and one as the writer.
type reportKey struct {
	pair   session.Pair
	key    fsm.BarrierKey
	writer bool
}

// pendingReport is an unacknowledged barrier report.
type pendingReport struct {
	reportKey
	kind       fsm.BarrierReportKind
	permission uint64
	due        time.Duration
}

const (
	// never is the next due time when no report is pending.
	never = time.Duration(math.MaxInt64)
	// coalesceDelay is how long a "waiting" report is held back for local participants that have yet to arrive.
	coalesceDelay = 20 * time.Millisecond
	// fastRetryDelay applies to a report that arrived slightly too early. slowRetryFactor multiplies the retransmission
	// interval of a report that is likely to be rejected again.
	fastRetryDelay  = 100 * time.Millisecond
	slowRetryFactor = 10
)

func newBarrierTracker() *barrierTracker {
	return &barrierTracker{
		waits: make(map[session.Pair]*barrierWait), pending: make(map[session.Pair][]*pendingReport), waiters: make(map[fsm.BarrierKey]int),
		expected: make(map[fsm.BarrierKey]int), noAggregate: make(map[fsm.BarrierKey]bool),
		sent: make(map[uint64][]sentReport), oldest: 1, next: never,
	}
}

// enter registers a wait and queues its "waiting" report. The report is delayed while other local participants have yet to
// arrive, so that one message and one log entry cover them all. The report of the last one is due at once, and groupDue sends
// the delayed ones with it.
func (r *barrierTracker) enter(bw *barrierWait, now time.Duration, participants func(*barrierWait) int) {
	bw.state = WaitStateWaiting
	r.waits[bw.pair] = bw
	r.waiters[bw.key]++
	if r.waiters[bw.key] == 1 {
		r.expected[bw.key] = participants(bw)
	}
	if r.waiters[bw.key] < r.expected[bw.key] {
		now += coalesceDelay
	}
	r.enqueue(bw.pair, bw.key, fsm.BarrierReportWaiting, 0, now)
}

// leave removes a wait. Its writer report, if any, stays pending.
func (r *barrierTracker) leave(bw *barrierWait) {
	if r.waits[bw.pair] != bw {
		return
	}
	delete(r.waits, bw.pair)
	r.remove(reportKey{bw.pair, bw.key, false})
	r.waiters[bw.key]--
	if r.waiters[bw.key] == 0 {
		delete(r.waiters, bw.key)
		delete(r.expected, bw.key)
		delete(r.noAggregate, bw.key)
	}
}

// forget removes the wait and all reports of a placement that has ended.
func (r *barrierTracker) forget(p session.Pair) {
	if bw := r.waits[p]; bw != nil {
		r.leave(bw)
	}
	delete(r.pending, p)
}

func isWriterReport(kind fsm.BarrierReportKind) bool {
	return kind == fsm.BarrierReportWritten || kind == fsm.BarrierReportNotBegun || kind == fsm.BarrierReportUnknown
}

// enqueue adds a pending report, replacing any with the same key.
func (r *barrierTracker) enqueue(p session.Pair, key fsm.BarrierKey, kind fsm.BarrierReportKind, permission uint64, due time.Duration) {
	k := reportKey{p, key, isWriterReport(kind)}
	r.remove(k)
	r.pending[p] = append(r.pending[p], &pendingReport{reportKey: k, kind: kind, permission: permission, due: due})
	r.next = min(r.next, due)
}

// lookup returns a pending report, or nil.
func (r *barrierTracker) lookup(k reportKey) *pendingReport {
	for _, rep := range r.pending[k.pair] {
		if rep.reportKey == k {
			return rep
		}
	}
	return nil
}

func (r *barrierTracker) remove(k reportKey) {
	left := slices.DeleteFunc(r.pending[k.pair], func(rep *pendingReport) bool { return rep.reportKey == k })
	if len(left) == 0 {
		delete(r.pending, k.pair)
		return
	}
	r.pending[k.pair] = left
}

// all yields every pending report.
func (r *barrierTracker) all() iter.Seq[*pendingReport] {
	return func(yield func(*pendingReport) bool) {
		for _, reports := range r.pending {
			for _, rep := range reports {
				if !yield(rep) {
					return
				}
			}
		}
	}
}

// retransmit makes the reports about a barrier due now. It also queues "waiting" again for dispatchers whose report has been
// acknowledged, because the leader asks only if it lacks one. With the zero key, it makes all pending reports due and queues no
// new ones.
func (r *barrierTracker) retransmit(key fsm.BarrierKey, now time.Duration) {
	for _, bw := range r.waits {
		if bw.key != key || bw.state != WaitStateWaiting {
			continue
		}
		if r.lookup(reportKey{bw.pair, key, false}) == nil {
			r.enqueue(bw.pair, key, fsm.BarrierReportWaiting, 0, now)
		}
	}
	for rep := range r.all() {
		if rep.key == key || key == (fsm.BarrierKey{}) {
			rep.due = min(rep.due, now)
		}
	}
	r.next = min(r.next, now)
}

// resend prepares for a new session: it forgets the messages in flight and makes every report due.
func (r *barrierTracker) resend(now time.Duration) {
	clear(r.sent)
	r.oldest = r.seq + 1
	r.retransmit(fsm.BarrierKey{}, now)
}

// applyOrder applies a barrier order to the placements that it lists. An aggregate order lists none, and means the changefeed's
// whole running set on this node. It applies only if its hash shows that the leader and the node agree on that set.
func (r *barrierTracker) applyOrder(o *fsm.BarrierOrder, placements *placement.Table, now time.Duration) {
	switch {
	case o.Action == fsm.ActionWrite:
		for _, p := range o.Pairs {
			r.permit(p, o, placements, now)
		}
	case o.Action == fsm.ActionPass && o.All:
		if placements.RunningSet(o.Key.Changefeed).Hash != o.SetHash {
			return
		}
		for _, bw := range r.waits {
			r.pass(bw, o.Key, now)
		}
	case o.Action == fsm.ActionPass:
		for _, p := range o.Pairs {
			if bw := r.waits[p]; bw != nil {
				r.pass(bw, o.Key, now)
			}
		}
	}
}

// permit handles a write order, which the leader repeats until it knows the outcome. If the outcome is already queued, permit
// retransmits it. If the dispatcher is waiting at the barrier, it gets the permission. If the dispatcher cannot use the
// permission, permit reports "not begun", so that the leader can grant it to another one.
func (r *barrierTracker) permit(p session.Pair, o *fsm.BarrierOrder, placements *placement.Table, now time.Duration) {
	bw := r.waits[p]
	atBarrier := bw != nil && bw.key == o.Key
	switch rep := r.lookup(reportKey{p, o.Key, true}); {
	case rep != nil && rep.permission == o.Permission:
		rep.due, r.next = min(rep.due, now), min(r.next, now)
	case atBarrier && bw.state == WaitStateWaiting && !bw.closed && bw.permission.number <= o.Permission:
		bw.state, bw.begun = WaitStateWriting, false
		bw.permission = permission{o.Permission, o.Tables, o.Spared, o.Traced, o.Moves}
		r.remove(reportKey{p, o.Key, false}) // the permission implies that "waiting" was received
		signal(bw.changed)
	case atBarrier && (!bw.closed || bw.permission.number >= o.Permission), placements.Ended(p):
		// The write is in progress or acknowledged, or the placement's final report will end the permission.
	default:
		r.enqueue(p, o.Key, fsm.BarrierReportNotBegun, o.Permission, now)
	}
}

// pass queues the "passed" report of a dispatcher that waits at the barrier.
func (r *barrierTracker) pass(bw *barrierWait, key fsm.BarrierKey, now time.Duration) {
	if bw.key != key || bw.state != WaitStateWaiting || bw.closed {
		return
	}
	bw.state, bw.rejection = WaitStatePassing, 0
	r.enqueue(bw.pair, key, fsm.BarrierReportPassed, 0, now)
	signal(bw.changed)
}

// takePermission hands a granted permission to the worker, at most once.
func (r *barrierTracker) takePermission(bw *barrierWait) (p permission, ok bool) {
	if bw.state != WaitStateWriting || bw.begun || bw.closed {
		return permission{}, false
	}
	bw.begun = true
	return bw.permission, true
}

// reportWrite records the outcome of a barrier write and queues its report.
func (r *barrierTracker) reportWrite(bw *barrierWait, outcome fsm.BarrierReportKind, now time.Duration) {
	bw.state = WaitStateWaiting
	if outcome == fsm.BarrierReportWritten {
		bw.state = WaitStateWritten
	}
	r.enqueue(bw.pair, bw.key, outcome, bw.permission.number, now)
}

// close marks the wait of a stopping dispatcher. An unused permission is reported as "not begun".
func (r *barrierTracker) close(bw *barrierWait, now time.Duration) {
	bw.closed = true
	if bw.state == WaitStateWriting && !bw.begun {
		r.reportWrite(bw, fsm.BarrierReportNotBegun, now)
	}
}

func (r *barrierTracker) writerReportPending(bw *barrierWait) bool {
	return r.lookup(reportKey{bw.pair, bw.key, true}) != nil
}
