package checker

import (
	"cmp"
	"iter"
	"maps"
	"math"
	"slices"
	"strconv"

	"github.com/weir-project/weir/jepsen/history"
	"github.com/weir-project/weir/jepsen/internal/model"
)

// Admissions checks every response against an independent model that replays the Raft log. An acknowledged response must
// match the model's verdict, a read must match the model's state at the read's index, and a request reported as not proposed
// must be absent from the log.
//
// It returns the operations for further checks, with unknown outcomes resolved from the log and given an infinite return
// time.
func Admissions(ops []*history.Operation, entries iter.Seq2[*model.Entry, error]) (*Report, []*history.Operation) {
	r := &Report{Check: "responses match the model"}
	reads := readsByIndex(ops)
	replayed, err := model.Replay(entries, func(m *model.Model) {
		for ; len(reads) > 0 && reads[0].Answer.Index <= m.Index; reads = reads[1:] {
			r.Looked++
			checkRead(r, reads[0], m)
		}
	})
	if err != nil {
		r.violate("the model cannot replay the log beyond entry %d: %v", replayed.Index, err)
		return r, ops
	}
	if len(reads) > 0 {
		r.violate("%d reads show entries beyond the end of the log at %d, the first by %s entry %d",
			len(reads), replayed.Index, reads[0].Client, reads[0].Answer.Index)
	}
	mayLinger := map[string]bool{}
	for _, op := range ops {
		mayLinger[op.Request] = mayLinger[op.Request] || op.MayLinger || op.Answer.Outcome != history.NotProposed
	}
	var resolved []*history.Operation
	counts := map[string]int64{}
	for _, op := range ops {
		if !op.Spec.Kind.Reads() {
			r.Looked++
			op = checkResponse(r, op, replayed, mayLinger[op.Request], counts)
		}
		resolved = append(resolved, op)
	}
	for _, name := range slices.Sorted(maps.Keys(counts)) {
		r.figure(name, counts[name])
	}
	r.figure("entries played", int64(replayed.Index))
	r.figure("requests that stand in the log more than once", int64(replayed.Repeats))
	return r, resolved
}

// checkResponse compares a response with the model's verdict. It returns the operation, resolved if its outcome was unknown.
// mayLinger is false only if every attempt at the request was reported as not proposed.
func checkResponse(r *Report, op *history.Operation, m *model.Model, mayLinger bool, counts map[string]int64) *history.Operation {
	v, decided := m.Verdicts[op.Request]
	switch {
	case op.Answer.Outcome.Acknowledged() && op.Answer.Index == 0:
		counts["refused before the log"]++
	case op.Answer.Outcome.Acknowledged() && !decided:
		r.violateAt(op.Return, "request %s (%s by %s) returned %s, but is not in the log", op.Request, op.Spec.Kind, op.Client, op.Answer.Brief())
	case op.Answer.Outcome.Acknowledged():
		counts["answers compared"]++
		if !matchesVerdict(&op.Answer, op.Spec.Kind, &v) {
			r.violateAt(op.Return, "request %s (%s of dispatcher %d by %s) returned %s epoch %d; the model has %s at entry %d operator %d epoch %d",
				op.Request, op.Spec.Kind, op.Spec.Dispatcher, op.Client, op.Answer.Brief(), op.Answer.Epoch,
				cmp.Or(v.Reason, "ok"), v.Index, v.Operator, v.Epoch)
		}
	case !decided:
		counts["not answered, and not carried out"]++
	case !mayLinger:
		r.violateAt(op.Return, "request %s was reported as not proposed, but is in the log at entry %d", op.Request, v.Index)
	default:
		counts["not answered, and decided by the log"]++
		return resolve(op, &v)
	}
	return op
}

// matchesVerdict compares the index, the reason, and the admitted or conflicting operator.
func matchesVerdict(a *history.Response, kind history.Kind, v *model.Verdict) bool {
	if a.Index != v.Index || a.Reason != v.Reason || (a.Outcome == history.OK) != (v.Reason == "") {
		return false
	}
	admits := kind != history.Cancel && kind != history.AddTable && kind != history.DropTable
	switch {
	case v.Reason == "" && admits:
		return a.Operator == v.Operator && a.Dispatcher == v.Dispatcher && a.Epoch == v.Epoch
	case v.Operator != 0:
		return a.Operator == v.Operator
	case v.Dispatcher != 0:
		return a.Dispatcher == v.Dispatcher && a.Epoch == v.Epoch
	default:
		return true
	}
}

// resolve returns a copy of op with the verdict from the log. The client never received it, so the return time is infinite.
func resolve(op *history.Operation, v *model.Verdict) *history.Operation {
	known := *op
	known.Return = math.MaxInt64
	known.Answer = history.Response{Outcome: history.OK, Index: v.Index, Operator: v.Operator, Dispatcher: v.Dispatcher, Epoch: v.Epoch}
	if v.Reason != "" {
		known.Answer.Outcome, known.Answer.Reason = history.Rejected, v.Reason
	}
	return &known
}

func readsByIndex(ops []*history.Operation) []*history.Operation {
	var reads []*history.Operation
	for _, op := range ops {
		if op.Spec.Kind.Reads() && op.Spec.Kind != history.ReadBarrier && op.Answer.Outcome.Acknowledged() && op.Answer.Index != 0 {
			reads = append(reads, op)
		}
	}
	slices.SortStableFunc(reads, func(a, b *history.Operation) int { return cmp.Compare(a.Answer.Index, b.Answer.Index) })
	return reads
}

// checkRead compares a read with the model's state at the read's index.
func checkRead(r *Report, op *history.Operation, m *model.Model) {
	a := &op.Answer
	if op.Spec.Kind == history.ReadOperator {
		runs, aborting := m.Operator(op.Spec.Operator)
		if a.Outcome == history.OK && (a.Seen["ended"] != strconv.FormatBool(!runs) ||
			(runs && a.Seen["aborting"] != strconv.FormatBool(aborting))) {
			r.violateAt(op.Return, "%s read of operator %d at entry %d: ended %s, aborting %s; the model has running %v, aborting %v",
				op.Client, op.Spec.Operator, a.Index, a.Seen["ended"], a.Seen["aborting"], runs, aborting)
		}
		return
	}
	p, exists := m.Placement(op.Spec.Dispatcher)
	if exists != (a.Outcome == history.OK) {
		r.violateAt(op.Return, "%s read of dispatcher %d at entry %d: %s; exists in the model: %v",
			op.Client, op.Spec.Dispatcher, a.Index, a.Brief(), exists)
		return
	}
	if got := (model.Placement{Phase: a.Seen["phase"], Node: a.Seen["node"], Epoch: a.Epoch, Operator: a.Operator}); exists && got != p {
		r.violateAt(op.Return, "%s read of dispatcher %d at entry %d: %+v; the model has %+v", op.Client, op.Spec.Dispatcher, a.Index, got, p)
	}
}
