package bubble

import (
	"fmt"
	"sync"
	"time"

	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/raftnode"
)

// audit checks each server's state between log entries.
type audit struct {
	mu         sync.Mutex
	hashes     map[uint64]fsm.Digest
	checked    int
	violations []string
}

func newAudit() *audit { return &audit{hashes: map[uint64]fsm.Digest{}} }

// check checks the state that the next entry will be applied to.
func (a *audit) check(id string, n *raftnode.Node) {
	view, _, ok := n.Local()
	if !ok {
		return
	}
	index, hash := view.Meta().Index, view.Hash()
	a.mu.Lock()
	defer a.mu.Unlock()
	a.checked++
	known, seen := a.hashes[index]
	if seen && known == hash {
		return // the invariants are costly to check, and another server has had this state
	}
	if err := view.CheckInvariants(); err != nil {
		a.violations = append(a.violations, fmt.Sprintf("%s at index %d: %v", id, index, err))
	}
	if seen {
		a.violations = append(a.violations, fmt.Sprintf("%s has another state at index %d than another server", id, index))
	}
	a.hashes[index] = hash
}

// findings returns the violations and the number of states checked.
func (a *audit) findings() (violations []string, checked int) {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.violations, a.checked
}

// ownership summarizes the writers in the sink's ledger.
type ownership struct {
	accepted, rejected int
	handovers          int
	smallest           time.Duration // gap between the last effect of an owner and the first of the next
	violations         []string
}

// checkLedger checks that no key had two owners at once: all effects of an owner precede those of its successor.
func checkLedger(calls []effect) ownership {
	o := ownership{smallest: time.Hour}
	last := map[place]map[fsm.Span]effect{}
	for _, e := range calls {
		if !e.accepted {
			o.rejected++
			continue
		}
		o.accepted++
		spans := last[e.place.whole()]
		if spans == nil {
			spans = map[fsm.Span]effect{}
			last[e.place.whole()] = spans
		}
		own, again := spans[e.place.span]
		again = again && own.token.Epoch == e.token.Epoch
		handover := false
		for span, before := range spans {
			if span.Overlaps(e.place.span) {
				handover = o.follows(before, e, again) || handover
			}
		}
		if handover {
			o.handovers++
		}
		spans[e.place.span] = e
	}
	return o
}

// follows checks two successive calls on a range and reports whether the owner changed.
func (o *ownership) follows(before, e effect, again bool) bool {
	switch {
	case before.token.Epoch > e.token.Epoch:
		o.violations = append(o.violations, fmt.Sprintf("an old owner wrote after the new one: %+v, then %+v", before, e))
		return false
	case before.token.Epoch < e.token.Epoch && again:
		return false
	case before.token.Epoch < e.token.Epoch:
		gap := e.at.Sub(before.at)
		o.smallest = min(o.smallest, gap)
		if gap <= 0 {
			o.violations = append(o.violations, fmt.Sprintf("two owners at one instant: %+v and %+v", before, e))
		}
		return true
	case before.place != e.place:
		o.violations = append(o.violations, fmt.Sprintf("two ranges under one epoch: %+v, then %+v", before, e))
	case before.token.Compare(e.token) > 0:
		o.violations = append(o.violations, fmt.Sprintf("tokens decrease: %+v, then %+v", before, e))
	case before.node != e.node:
		o.violations = append(o.violations, fmt.Sprintf("two nodes under one epoch: %+v, then %+v", before, e))
	}
	return false
}
