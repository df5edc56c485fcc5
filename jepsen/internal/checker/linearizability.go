package checker

import (
	"cmp"
	"maps"
	"math"
	"slices"
	"time"

	"github.com/anishathalye/porcupine"

	"github.com/weir-project/weir/jepsen/history"
)

// This file checks that the responses about each dispatcher are linearizable. [Admissions] gives a stronger result, but it
// trusts the log and the indexes that the servers report. This check uses only what the clients saw, and when.
//
// The scheduler and the agents change a dispatcher too, and their commands are not in the history. A model that executes
// requests would therefore lose track of the state. Instead, each response is read as an observation of who holds the
// dispatcher: an operator, a running placement, or no one. Operator ids and epochs come from one increasing sequence, so a
// valid order of observations is one in which:
//
//   - the holder's number never decreases, so a holder that has been replaced never returns;
//   - an operator's admission precedes every other observation of that operator;
//   - a removed dispatcher stays removed.
//
// Porcupine searches for such an order that also respects real time. The search is exponential in the number of concurrent
// operations, so the history is partitioned by dispatcher, and annotate adds constraints that end hopeless branches early.

// linearizabilityCheck is the name of the check.
const linearizabilityCheck = "the history of each dispatcher is linearizable"

// Limits on one dispatcher's history: the number of operations, and of those that never returned. A larger history may be
// infeasible to search, and fails the run.
const (
	MaxOperations     = 2000
	MaxOpenOperations = 10
)

// Linearizability checks that each dispatcher's history is linearizable, without using log indexes. It assumes only that epochs and
// operator ids come from one increasing sequence, so that each holds a dispatcher for a single interval.
//
// Unknown outcomes should be resolved first. Otherwise they stay open and may have had any effect.
func Linearizability(ops []*history.Operation, bound time.Duration) *Report {
	r := &Report{Check: linearizabilityCheck}
	var largest, open int64
	partitions, unreturned := partitionsOf(ops)
	for _, d := range slices.Sorted(maps.Keys(partitions)) {
		part := partitions[d]
		largest, open = max(largest, int64(len(part))), max(open, int64(unreturned[d]))
		if len(part) > MaxOperations || unreturned[d] > MaxOpenOperations {
			r.violate("dispatcher %d has %d operations, and %d more that are open: at most %d and %d can be searched",
				d, len(part), unreturned[d], MaxOperations, MaxOpenOperations)
			continue
		}
		r.Looked += len(part)
		switch porcupine.CheckOperationsTimeout(slotModel(), part, bound) {
		case porcupine.Ok:
		case porcupine.Illegal:
			r.violate("dispatcher %d: no order of its %d operations explains their responses", d, len(part))
		case porcupine.Unknown:
			r.violate("dispatcher %d: the search for an order of its %d operations took longer than %v", d, len(part), bound)
		}
	}
	for _, op := range requestsOf(ops) {
		if _, shows := observationOf(op); shows && op.Batch != nil && dispatchersOf(op) != nil {
			name := ItemsOf(op.Batch.RPC)
			r.figure(name, r.Figures[name]+1)
		}
	}
	r.figure("dispatchers", int64(len(partitions)))
	r.figure("most operations of one dispatcher", largest)
	r.figure("most open operations of one dispatcher", open)
	return r
}

// ItemsOf names the figure of [Linearizability] that counts the requests which were items of an RPC.
func ItemsOf(rpc history.BatchRPC) string { return "items of " + string(rpc) }

// holderKind says what holds a dispatcher, as inferred from responses.
type holderKind uint8

const (
	free     holderKind = iota // free; the number is that of the latest holder
	operated                   // held by the operator with that number
	owned                      // running under that epoch, with no operator
	removed                    // deleted
)

// observation is the dispatcher state that one response reveals.
type observation struct {
	hold   holderKind
	number uint64
	// begins is set if this operation admitted the operator.
	begins bool
	// finished is set if the operator has finished.
	finished bool

	// The search is pruned with these two fields, which annotate computes. after is the number of the latest admission that must
	// precede this observation. again counts the other responses that show the same holder.
	after uint64
	again int
}

// slot is the model state of one dispatcher.
type slot struct {
	hold   holderKind
	number uint64
	// left counts the responses that show this holder and have not been linearized yet. The holder cannot change before then.
	left int
}

// slotModel is the sequential specification of a dispatcher: its holders have increasing numbers.
func slotModel() porcupine.Model {
	return porcupine.Model{
		Init: func() any { return slot{} },
		Step: func(state, input, _ any) (bool, any) {
			before, _ := state.(slot)
			seen, _ := input.(observation)
			return follows(before, seen)
		},
		Hash: func(state any) uint64 {
			s, _ := state.(slot)
			return (s.number<<2|uint64(s.hold))*31 + uint64(s.left)
		},
	}
}

// follows reports whether an observation is possible in a state, and returns the state after it.
func follows(before slot, seen observation) (bool, slot) {
	same := before.hold == seen.hold && before.number == seen.number && !seen.finished
	next := slot{hold: seen.hold, number: seen.number, left: seen.again}
	switch {
	case before.hold == removed:
		return seen.hold == removed || seen.finished, before
	case before.number < seen.after:
		return false, before
	case same && seen.hold != free:
		before.left--
		return !seen.begins, before
	case seen.finished && before.number >= seen.number && (before.hold != operated || before.number > seen.number):
		return true, before
	case before.left > 0:
		return false, before
	case seen.finished:
		return true, slot{number: seen.number}
	case seen.number == 0 && seen.hold != removed: // no owner and no operator
		return true, slot{number: before.number}
	case seen.hold == removed:
		return true, slot{hold: removed}
	default:
		return seen.number > before.number, next
	}
}

// annotate fills in the after and again fields of each observation.
func annotate(part []porcupine.Operation) {
	type holder struct {
		hold   holderKind
		number uint64
	}
	shown := map[holder]int{}
	var admitted []uint64
	each := func(f func(*observation)) {
		for i := range part {
			s, _ := part[i].Input.(observation)
			f(&s)
			part[i].Input = s
		}
	}
	each(func(s *observation) {
		if s.begins {
			admitted = append(admitted, s.number)
		}
		if !s.finished && s.number != 0 {
			shown[holder{s.hold, s.number}]++
		}
	})
	slices.Sort(admitted)
	each(func(s *observation) {
		before, found := slices.BinarySearch(admitted, s.number)
		switch {
		case s.hold == removed && len(admitted) > 0:
			s.after = admitted[len(admitted)-1]
		case found && !s.begins:
			s.after = s.number
		case before > 0:
			s.after = admitted[before-1]
		}
		s.again = shown[holder{s.hold, s.number}] - 1
	})
}

// partitionsOf groups operations by dispatcher and counts the open ones in each group.
func partitionsOf(ops []*history.Operation) (parts map[uint64][]porcupine.Operation, open map[uint64]int) {
	parts, open = map[uint64][]porcupine.Operation{}, map[uint64]int{}
	requests := requestsOf(ops)
	home := indexOperators(requests)
	add := func(op *history.Operation, end int64) {
		seen, shows := observationOf(op)
		for _, d := range home.of(op) {
			if end == math.MaxInt64 {
				open[d]++
			}
			if shows {
				parts[d] = append(parts[d], porcupine.Operation{Input: seen, Call: op.Call, Return: end})
			}
		}
	}
	decided := map[string]bool{}
	for _, op := range requests {
		decided[op.Request] = true
		// A rejection that no client received is left out. It changed nothing, and only the model says that it was a rejection.
		if op.Return != math.MaxInt64 || op.Answer.Outcome != history.Rejected {
			add(op, op.Return)
		}
	}
	for _, op := range ops {
		switch reads := op.Spec.Kind.Reads(); {
		case reads && op.Spec.Kind == history.ReadDispatcher && !op.Spec.Stale && op.Answer.Outcome.Acknowledged():
			add(op, op.Return)
		case !reads && !decided[op.Request] && op.Answer.Outcome == history.Unknown:
			decided[op.Request] = true
			add(op, math.MaxInt64)
		}
	}
	for _, part := range parts {
		annotate(part)
		slices.SortFunc(part, func(a, b porcupine.Operation) int { return cmp.Compare(a.Call, b.Call) })
	}
	return parts, open
}

// operatorDispatchers maps each admitted operator to its dispatchers.
type operatorDispatchers map[uint64][]uint64

func indexOperators(requests []*history.Operation) operatorDispatchers {
	h := operatorDispatchers{}
	for _, op := range requests {
		if op.Answer.Outcome == history.OK && op.Answer.Operator != 0 {
			h[op.Answer.Operator] = dispatchersOf(op)
		}
	}
	return h
}

// of returns the dispatchers that an operation observes. For a cancel, they are those of the canceled operator. A canceled
// merge releases its sources one at a time, so a cancel says something about all of them only if the merge had finished.
func (h operatorDispatchers) of(op *history.Operation) []uint64 {
	if op.Spec.Kind != history.Cancel {
		return dispatchersOf(op)
	}
	list := h[op.Spec.Operator]
	if len(list) > 1 && op.Answer.Reason != "OPERATOR_FINISHED" {
		return nil
	}
	return list
}

// dispatchersOf returns the dispatchers that op observes. It returns none for a rejected merge, because the rejection does not
// say which source caused it.
func dispatchersOf(op *history.Operation) []uint64 {
	switch {
	case op.Spec.Kind == history.Merge && op.Answer.Outcome == history.OK:
		return op.Spec.Sources
	case op.Spec.Dispatcher != 0:
		return []uint64{op.Spec.Dispatcher}
	default:
		return nil
	}
}

// observationOf interprets a response. It returns false if the outcome is unknown or reveals nothing about the dispatcher.
func observationOf(op *history.Operation) (s observation, shows bool) {
	a := &op.Answer
	switch {
	case !a.Outcome.Acknowledged():
		return observation{}, false
	case a.Reason == "UNKNOWN_DISPATCHER":
		return observation{hold: removed}, true
	case op.Spec.Kind == history.Cancel && a.Reason == "OPERATOR_FINISHED":
		return observation{number: op.Spec.Operator, finished: true}, true
	case op.Spec.Kind == history.Cancel:
		return observation{hold: operated, number: op.Spec.Operator}, true
	case op.Spec.Kind == history.ReadDispatcher && a.Operator == 0:
		return ownerOf(a), true
	case op.Spec.Kind == history.ReadDispatcher:
		return observation{hold: operated, number: a.Operator}, true
	case a.Outcome == history.OK: // repeated removals share one operator
		return observation{hold: operated, number: a.Operator, begins: op.Spec.Kind != history.Remove}, true
	case a.Reason == "OPERATOR_EXISTS":
		return observation{hold: operated, number: a.Operator}, true
	case a.Reason == "ALREADY_OWNED", a.Reason == "NOT_OWNER", a.Reason == "SAME_NODE", a.Reason == "NOT_RUNNING":
		return ownerOf(a), true
	default: // rejections that concern nodes or ranges
		return observation{}, false
	}
}

func ownerOf(a *history.Response) observation {
	if a.Epoch == 0 {
		return observation{}
	}
	return observation{hold: owned, number: a.Epoch}
}

// IncompleteSearch returns the failing report for a search that did not complete.
func IncompleteSearch(err error) *Report {
	r := &Report{Check: linearizabilityCheck}
	r.violate("the linearizability search did not complete: %v", err)
	return r
}
