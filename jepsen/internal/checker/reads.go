package checker

import (
	"cmp"
	"slices"

	"github.com/weir-project/weir/jepsen/history"
)

// instant is the call or return time of a decided operation.
type instant struct {
	at int64
	op *history.Operation
}

// Reads checks that a linearizable read reflects every operation that returned before its call, including reads, and no
// request issued after its return.
func Reads(ops []*history.Operation) *Report {
	r := &Report{Check: "reads are linearizable"}
	var returned, called []instant
	var reads []*history.Operation
	for _, op := range requestsOf(ops) {
		returned, called = append(returned, instant{op.Return, op}), append(called, instant{op.Call, op})
	}
	for _, op := range ops {
		if op.Spec.Kind.Reads() && !op.Spec.Stale && op.Answer.Outcome.Acknowledged() && op.Answer.Index != 0 {
			reads = append(reads, op)
			returned = append(returned, instant{op.Return, op})
		}
	}
	byTime := func(a, b instant) int { return cmp.Compare(a.at, b.at) }
	slices.SortStableFunc(returned, byTime)
	slices.SortStableFunc(called, byTime)
	newest, oldest := newestUntil(returned), oldestFrom(called)
	var concurrent int64
	for _, op := range reads {
		r.Looked++
		// The read must have seen the entry of every operation that returned before it was called, and must not have seen the
		// entry of any request that was sent after it returned.
		before, _ := slices.BinarySearchFunc(returned, op.Call, func(i instant, at int64) int { return cmp.Or(cmp.Compare(i.at, at), 1) })
		if w := newest[before]; w != nil && w.Answer.Index > op.Answer.Index {
			r.violateAt(op.Return, "%s read from %v at %d and saw entry %d, although %s had seen entry %d at %d",
				op.Client, op.Tries, op.Call, op.Answer.Index, w.Client, w.Answer.Index, w.Return)
		}
		after, _ := slices.BinarySearchFunc(called, op.Return+1, func(i instant, at int64) int { return cmp.Or(cmp.Compare(i.at, at), 1) })
		if w := oldest[after]; w != nil && w.Answer.Index <= op.Answer.Index {
			r.violateAt(op.Return, "%s saw entry %d at %d, which includes request %s of entry %d, sent at %d",
				op.Client, op.Answer.Index, op.Return, w.Request, w.Answer.Index, w.Call)
		}
		if first, _ := slices.BinarySearchFunc(called, op.Call, func(i instant, at int64) int { return cmp.Compare(i.at, at) }); after > first {
			concurrent++
		}
	}
	r.figure("reads during which something was asked for", concurrent)
	return r
}

// newestUntil returns, for each i, the operation with the highest log index in list[:i].
func newestUntil(list []instant) []*history.Operation {
	out := make([]*history.Operation, len(list)+1)
	for i, one := range list {
		out[i+1] = out[i]
		if out[i] == nil || one.op.Answer.Index > out[i].Answer.Index {
			out[i+1] = one.op
		}
	}
	return out
}

// oldestFrom returns, for each i, the operation with the lowest log index in list[i:].
func oldestFrom(list []instant) []*history.Operation {
	out := make([]*history.Operation, len(list)+1)
	for i, one := range slices.Backward(list) {
		out[i] = out[i+1]
		if out[i+1] == nil || one.op.Answer.Index < out[i+1].Answer.Index {
			out[i] = one.op
		}
	}
	return out
}
