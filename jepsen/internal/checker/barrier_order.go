package checker

import (
	"cmp"
	"maps"
	"slices"

	"github.com/weir-project/weir/jepsen/internal/evidence"
)

// position is a change log position in the sink ledger.
type position struct {
	ts    uint64
	stage int64
}

func (p position) compare(q position) int {
	return cmp.Or(cmp.Compare(p.ts, q.ts), cmp.Compare(p.stage, q.stage))
}

// passes checks that no dispatcher passed a barrier before an agent recorded it as written.
func passes(r *Report, feed string, steps []evidence.Step) {
	type barrier struct {
		run uint64
		key string
	}
	first := map[barrier]int64{}
	for i := range steps {
		s := &steps[i]
		at := barrier{s.Run, s.Key}
		if before, seen := first[at]; s.Changefeed == feed && s.Kind == "written" && (!seen || s.At < before) {
			first[at] = s.At
		}
	}
	kinds := map[string]int64{}
	for i := range steps {
		s := &steps[i]
		if s.Changefeed != feed {
			continue
		}
		kinds[s.Kind]++
		if s.Kind != "passed" {
			continue
		}
		r.Looked++
		switch at, written := first[barrier{s.Run, s.Key}]; {
		case !written:
			r.violate("%s: dispatcher %d under epoch %v on %s passed the barrier at %s, which was never written",
				feed, s.Dispatcher, s.Epoch, s.Node, s.Key)
		case s.At <= at:
			r.violate("%s: dispatcher %d under epoch %v on %s passed the barrier at %s before it was written",
				feed, s.Dispatcher, s.Epoch, s.Node, s.Key)
		}
	}
	for _, kind := range slices.Sorted(maps.Keys(kinds)) {
		r.figure("steps noted as "+kind, kinds[kind])
	}
}
