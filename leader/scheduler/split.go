package scheduler

import "github.com/weir-project/weir/fsm"

// keyLookupsPerPlan limits the calls to Input.SplitKeys.
const keyLookupsPerPlan = 16

// split proposes to split dispatchers at or above SplitRate, starting with each node's busiest. Children are placed like
// absent dispatchers.
func (p *planner) split() {
	l := p.in.Limits
	if l.SplitRate == 0 || p.in.SplitKeys == nil || p.in.Averages == nil {
		return
	}
	asked := 0
	for _, n := range p.nodes {
		for _, b := range p.in.Averages.Busiest(n.incarnation) {
			if b.Rate < l.SplitRate || asked == keyLookupsPerPlan || p.room() == 0 || p.ops.splits >= l.SplitAtOnce {
				break
			}
			row, ok := p.in.View.Dispatcher(b.Dispatcher)
			if !ok || row.Epoch != b.Epoch || p.isTrigger(row) || !p.movable(row) || p.pinned(row) || !p.cooledDown(row) {
				continue
			}
			asked++
			p.splitUp(row)
		}
	}
}

func (p *planner) splitUp(row fsm.Dispatcher) {
	keys, ok := p.in.SplitKeys(row)
	spans := spansOf(row.Span, keys)
	after := uint64(p.in.View.DispatchersReserved() + len(spans) - 1)
	if !ok || len(keys) == 0 || !fsm.Tile(row.Span, spans) || after > p.meta.Policy.MaxDispatchers {
		return
	}
	p.taken[row.ID] = true
	p.admit(&fsm.AdmitOperator{
		Op: fsm.OpSplit, Dispatcher: row.ID, ExpectEpoch: row.Epoch, Spans: spans, Targets: p.targets(row, len(spans)),
	}, "its rate is at or above the split rate")
	p.ops.splits++
}

// targets chooses a node for each child. It returns nil if no child can be placed.
func (p *planner) targets(row fsm.Dispatcher, children int) []fsm.NodeName {
	targets := make([]fsm.NodeName, children)
	for i := range targets {
		to := p.choose(row, true)
		if to == nil {
			break
		}
		targets[i] = to.name
		p.assign(row, to, p.rateOf(row)/float64(children))
	}
	if targets[0] == "" {
		return nil
	}
	return targets
}

// spansOf splits a span at the given keys.
func spansOf(span fsm.Span, keys []string) []fsm.Span {
	spans := make([]fsm.Span, 0, len(keys)+1)
	start := span.Start
	for _, key := range keys {
		spans = append(spans, fsm.Span{Start: start, End: key})
		start = key
	}
	return append(spans, fsm.Span{Start: start, End: span.End})
}
