package checker

import (
	"cmp"
	"maps"
	"slices"

	"github.com/weir-project/weir/jepsen/history"
)

// RealTime checks that log order respects real time: an operation called after another returned must not precede it in the
// log. Operations in the same entry are unordered.
func RealTime(ops []*history.Operation) *Report {
	r := &Report{Check: "log order is real-time order"}
	decided := requestsOf(ops)
	slices.SortFunc(decided, func(a, b *history.Operation) int { return cmp.Compare(a.Answer.Index, b.Answer.Index) })
	var latest *history.Operation // of the operations with a lower index, the one that was called last
	for i := 0; i < len(decided); {
		end := i
		for end < len(decided) && decided[end].Answer.Index == decided[i].Answer.Index {
			end++
		}
		for _, op := range decided[i:end] {
			r.Looked++
			if latest != nil && op.Return < latest.Call {
				r.violate("request %s returned at %d with entry %d before request %s was sent at %d, which got the earlier entry %d",
					op.Request, op.Return, op.Answer.Index, latest.Request, latest.Call, latest.Answer.Index)
			}
		}
		for _, op := range decided[i:end] {
			if latest == nil || op.Call > latest.Call {
				latest = op
			}
		}
		i = end
	}
	return r
}

// requestsOf merges the operations of each request into one, with the earliest call and return times. It omits requests that
// the log did not decide.
func requestsOf(ops []*history.Operation) []*history.Operation {
	joined := map[string]*history.Operation{}
	var decided []*history.Operation
	calls := map[string]int64{}
	for _, op := range ops {
		if first, seen := calls[op.Request]; !seen || op.Call < first {
			calls[op.Request] = op.Call
		}
	}
	for _, op := range ops {
		if !op.Answer.Outcome.Acknowledged() || op.Answer.Index == 0 || op.Spec.Kind.Reads() {
			continue
		}
		one, seen := joined[op.Request]
		if !seen {
			twin := *op
			twin.Call = calls[op.Request]
			one = &twin
			joined[op.Request] = one
			decided = append(decided, one)
		}
		one.Return = min(one.Return, op.Return)
	}
	return decided
}

// UniqueEffects checks that each request took effect once: duplicates get the same verdict, and no two requests get the same
// operator or new epoch. Removals of one dispatcher share an operator by design.
func UniqueEffects(ops []*history.Operation) *Report {
	r := &Report{Check: "each request takes effect once"}
	first := map[string]*history.Operation{}
	operators, epochs := map[uint64]string{}, map[uint64]string{}
	twins := int64(0)
	for _, op := range ops {
		if !op.Answer.Outcome.Acknowledged() || op.Spec.Kind.Reads() {
			continue
		}
		r.Looked++
		if one, seen := first[op.Request]; seen {
			twins++
			if !one.Answer.SameVerdict(&op.Answer) {
				r.violate("request %s got two verdicts: %s, and %s", op.Request, one.Answer.Brief(), op.Answer.Brief())
			}
			continue
		}
		first[op.Request] = op
		if op.Answer.Outcome != history.OK {
			continue
		}
		if op.Spec.Kind == history.Add || op.Spec.Kind == history.Move || op.Spec.Kind == history.Split || op.Spec.Kind == history.Merge {
			claimNumber(r, operators, "operator", op.Answer.Operator, op.Request)
		}
		if op.Spec.Kind == history.Add {
			claimNumber(r, epochs, "epoch", op.Answer.Epoch, op.Request)
		}
	}
	r.figure("requests answered twice or more", twins)
	return r
}

// claimNumber records that a request was given an operator id or an epoch, and reports a number that is missing or taken.
func claimNumber(r *Report, taken map[uint64]string, what string, number uint64, request string) {
	if number == 0 {
		r.violate("request %s was admitted without %s", request, what)
		return
	}
	if other, seen := taken[number]; seen {
		r.violate("requests %s and %s were both given %s %d", other, request, what, number)
	}
	taken[number] = request
}

// Replays checks the responses to requests resent after the run. An acknowledged verdict must be unchanged and marked as
// replayed. A request reported as not proposed must have no earlier verdict. An unknown outcome may resolve either way.
func Replays(ops []*history.Operation, again map[string]history.Response) *Report {
	r := &Report{Check: "acknowledged verdicts are durable"}
	verdicts := map[string]*history.Operation{}
	sent := map[string]bool{}
	for _, op := range ops {
		if op.Spec.Kind.Reads() {
			continue
		}
		if op.Answer.Outcome.Acknowledged() {
			verdicts[op.Request] = op
		}
		sent[op.Request] = sent[op.Request] || op.MayLinger || op.Answer.Outcome == history.Unknown
	}
	var applied, notApplied, notProposed int64
	for _, request := range slices.Sorted(maps.Keys(sent)) {
		response, resent := again[request]
		if !resent || !response.Outcome.Acknowledged() {
			r.violate("request %s could not be resent: %s %s", request, response.Brief(), response.Message)
			continue
		}
		r.Looked++
		op, acknowledged := verdicts[request]
		switch {
		case acknowledged && !op.Answer.SameVerdict(&response):
			r.violate("request %s (%s by %s) returned %s, and after the run %s",
				request, op.Spec.Kind, op.Client, op.Answer.Brief(), response.Brief())
		case acknowledged && !response.Replayed:
			r.violate("request %s returned %s, and after the run it was applied again", request, op.Answer.Brief())
		case acknowledged:
		case response.Replayed && !sent[request]:
			r.violate("request %s was reported as not proposed, but has a verdict: %s", request, response.Brief())
		case response.Replayed:
			applied++
		case sent[request]:
			notApplied++
		default:
			notProposed++
		}
	}
	r.figure("unknown outcomes that were carried out", applied)
	r.figure("unknown outcomes that were not", notApplied)
	r.figure("not proposed, and indeed not", notProposed)
	return r
}
