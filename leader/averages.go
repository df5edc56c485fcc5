package leader

import (
	"cmp"
	"iter"

	"github.com/weir-project/weir/dispatcher/session"
	"github.com/weir-project/weir/fence/clock"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/leader/scheduler"
)

// averages holds each placement's row rate over the last complete load window. Splits and merges interrupt replication, so
// they follow these rates instead of the short-term ones that balancing uses.
type averages struct {
	end     clock.Reading
	spans   map[session.Pair]average
	busiest map[fsm.Incarnation][]scheduler.Busy // only placements that can be split
}

type average struct {
	rows uint64 // the placement's counter at the end of the window
	rate uint64
	// keptUp means that the rate is known and reflects the source's load, not a slow sink or a long barrier.
	keptUp   bool
	splitKey string
}

func newAverages(end clock.Reading) *averages {
	return &averages{end: end, spans: make(map[session.Pair]average), busiest: make(map[fsm.Incarnation][]scheduler.Busy)}
}

// updateAverages ends the load window if it is due. It returns nil if nothing is split or merged by load.
func (r *leaderTerm) updateAverages(view *fsm.View) *averages {
	policy, last, now := view.Meta().Policy.Spans, r.planning.averages, r.cfg.Clock.Now()
	switch {
	case !resizesSpans(view) && !resizesShards(view):
		r.planning.averages = nil
		return nil
	case last == nil:
		last = newAverages(now)
	case clock.MinElapsed(last.end, now).Milliseconds() < int64(cmp.Or(policy.WindowMS, fsm.DefaultLoadWindowMS)):
		return last
	}
	next, windowMS := newAverages(now), clock.MinElapsed(last.end, now).Milliseconds()
	for n := range view.Nodes() {
		if c := r.peer(n.Incarnation); c != nil && c.alive(now, leaseOf(n)) {
			progress := c.allProgress(view, now)
			if n.Group != "" {
				next.measureShards(last, windowMS, view.DispatchersOn(n.Incarnation), progress)
			} else {
				next.busiest[n.Incarnation] = next.measure(last, windowMS, progress, r.cfg.SplitKeys == nil)
			}
		}
	}
	r.planning.averages = next
	return next
}

func resizesSpans(view *fsm.View) bool {
	policy := view.Meta().Policy.Spans
	return policy.SplitRate != 0 || policy.MergeRate != 0
}

func resizesShards(view *fsm.View) bool {
	for group := range view.Groups() {
		if group.Resizing.Auto != (fsm.AutoResize{}) {
			return true
		}
	}
	return false
}

// measureShards is measure for a worker. A blocked shard has no rate, because it is not idle. A lagging one has a rate, but its load is
// higher, so it may be split and not merged.
//
// A shard without any load reports nothing. Neither may a busy one have reported to a new leader, so the window in which a first report
// arrives gives no rate.
func (a *averages) measureShards(last *averages, windowMS int64, rows iter.Seq[fsm.Dispatcher], progress []session.Progress) {
	reported := make(map[fsm.DispatcherID]session.Progress, len(progress))
	for _, p := range progress {
		reported[p.Dispatcher] = p
	}
	for row := range rows {
		p, pair := reported[row.ID], session.Pair{Dispatcher: row.ID, Epoch: row.Epoch}
		shard := average{rows: p.Rows}
		if before, ok := last.spans[pair]; ok && !p.Blocked() && p.Rows >= before.rows && (before.rows > 0 || p.Rows == 0) {
			shard.rate, shard.keptUp = (p.Rows-before.rows)*1_000/uint64(windowMS), !p.Stalled()
		}
		a.spans[pair] = shard
	}
}

// measure records one node's placements and returns the busiest candidates for a split. Only a placement that streamed
// throughout the window has a rate: a stalled or skipped one is not idle, and the rate of a copy does not last.
func (a *averages) measure(last *averages, windowMS int64, progress []session.Progress, needKey bool) []scheduler.Busy {
	var busy []scheduler.Busy
	for _, p := range progress {
		pair, span := session.Pair{Dispatcher: p.Dispatcher, Epoch: p.Epoch}, average{rows: p.Rows, splitKey: p.SplitKey}
		streamed := !p.Copying && p.StallReason == "" && p.SkipReason == "" && p.StateAgeMS >= windowMS
		if before, ok := last.spans[pair]; ok && streamed && p.Rows >= before.rows {
			span.rate, span.keptUp = (p.Rows-before.rows)*1_000/uint64(windowMS), p.LagMS < windowMS/2
		}
		if span.rate > 0 && (p.SplitKey != "" || !needKey) {
			busy = append(busy, scheduler.Busy{Pair: pair, Rate: span.rate})
		}
		a.spans[pair] = span
	}
	return topBusiest(busy)
}

// Rate implements scheduler.Rates.
func (a *averages) Rate(row fsm.Dispatcher) (uint64, bool) {
	span := a.spans[session.Pair{Dispatcher: row.ID, Epoch: row.Epoch}]
	return span.rate, span.keptUp
}

// Busiest implements scheduler.Rates.
func (a *averages) Busiest(inc fsm.Incarnation) []scheduler.Busy { return a.busiest[inc] }

func (a *averages) splitKeys(row fsm.Dispatcher) ([]string, bool) {
	key := a.spans[session.Pair{Dispatcher: row.ID, Epoch: row.Epoch}].splitKey
	return []string{key}, key != ""
}
