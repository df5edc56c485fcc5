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

// BarrierOrder checks a changefeed's barriers against the sink and agent ledgers. Each barrier must be written once, in log
// order, after all earlier rows and before any later row, and before any dispatcher passes it. A sync point is expected at each
// multiple of every in (from, to).
//
// Unlike [Barriers], it does not need the cluster's records, and assumes that every barrier affects all tables.
func BarrierOrder(feed string, entries []evidence.Entry, steps []evidence.Step, every, from, to uint64) *Report {
	r := &Report{Check: "barriers are written once and in order"}
	written := writtenBarriers(r, feed, entries)
	r.Looked += len(written)
	for ts := (from/every + 1) * every; ts < to; ts += every {
		if !slices.ContainsFunc(written, func(p position) bool { return p.ts == ts }) {
			r.violate("%s: the sync point at %d was never written", feed, ts)
		}
	}
	r.figure("events written", int64(len(written)))
	r.figure("events asked for again after they had been written", repeatedBarriers(entries))
	passes(r, feed, steps)
	return r
}

// writtenBarriers returns the barriers that the sink has written, and checks their order against each other and against the
// rows. The entries must be in commit order.
func writtenBarriers(r *Report, feed string, entries []evidence.Entry) []position {
	var written []position
	furthest := position{} // highest position written
	for _, e := range entries {
		at := position{e.TS, e.Stage}
		newest := position{}
		if n := len(written); n > 0 {
			newest = written[n-1]
		}
		switch {
		case e.Op == "ddl" && at.compare(newest) <= 0:
			r.violate("%s: entry %d is the barrier at %d, written after that at %d", feed, e.ID, at.ts, newest.ts)
		case e.Op == "ddl":
			if furthest.compare(at) > 0 {
				r.violate("%s: entry %d is the barrier at %d, written after rows at %d", feed, e.ID, at.ts, furthest.ts)
			}
			written = append(written, at)
		case e.Op == "write":
			r.Looked++
			if e.Rows > 0 && at.compare(newest) <= 0 {
				r.violate("%s, %s: entry %d has rows up to %d, written after the barrier at %d", feed, e.Table, e.ID, at.ts, newest.ts)
			}
			if at.compare(furthest) > 0 {
				furthest = at
			}
		}
	}
	return written
}

// repeatedBarriers counts the barrier writes that the sink recognized as repeats and did not apply again.
func repeatedBarriers(entries []evidence.Entry) (n int64) {
	for i := range entries {
		if entries[i].Op == "ddl-known" {
			n++
		}
	}
	return n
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
