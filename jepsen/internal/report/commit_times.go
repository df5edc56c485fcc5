package report

import (
	"cmp"
	"slices"
)

// commitTimes estimates when log entries were committed, since the log has no CLOCK_BOOTTIME. The estimate for an index is the
// earliest time at which a client or the observer saw that index or a later one.
type commitTimes struct {
	index []uint64
	known []int64
}

func newCommitTimes(r *Run) *commitTimes {
	type observation struct {
		index uint64
		at    int64
	}
	var seen []observation
	for _, op := range r.Operations {
		if op.Answer.Index != 0 && op.Return != 0 && !op.Answer.Replayed {
			seen = append(seen, observation{op.Answer.Index, op.Return})
		}
	}
	for _, s := range r.States {
		for _, index := range s.Applied {
			seen = append(seen, observation{index, s.At})
		}
	}
	slices.SortFunc(seen, func(a, b observation) int { return cmp.Compare(a.index, b.index) })
	e := &commitTimes{index: make([]uint64, len(seen)), known: make([]int64, len(seen))}
	for i, s := range slices.Backward(seen) {
		e.index[i], e.known[i] = s.index, s.at
		if i+1 < len(seen) {
			e.known[i] = min(e.known[i], e.known[i+1])
		}
	}
	return e
}

// at returns the estimated commit time of an index, or 0 if unknown.
func (e *commitTimes) at(index uint64) int64 {
	if index == 0 {
		return 0
	}
	i, _ := slices.BinarySearch(e.index, index)
	if i == len(e.index) {
		return 0
	}
	return e.known[i]
}
