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

// searched is the name of the check.
const searched = "the history of each dispatcher is linearizable"

// Size limits of a history partition. A larger one may be infeasible to search, and fails the run.
const (
	MostOperations = 2000
	MostOpen       = 10
)

// Linear checks that each dispatcher's history is linearizable, without using log indexes. It assumes only that epochs and
// operator ids come from one increasing sequence, so that each holds a dispatcher for a single interval.
//
// Unknown outcomes should be resolved first. Otherwise they stay open and may have had any effect.
func Linear(ops []*history.Operation, bound time.Duration) *Report {
	r := &Report{Check: searched}
	var largest, open int64
	partitions, unended := partitionsOf(ops)
	for _, d := range slices.Sorted(maps.Keys(partitions)) {
		part := partitions[d]
		largest, open = max(largest, int64(len(part))), max(open, int64(unended[d]))
		if len(part) > MostOperations || unended[d] > MostOpen {
			r.violate("dispatcher %d has %d operations, and %d more that are open: at most %d and %d can be searched",
				d, len(part), unended[d], MostOperations, MostOpen)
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
	r.figure("dispatchers", int64(len(partitions)))
	r.figure("most operations of one dispatcher", largest)
	r.figure("most open operations of one dispatcher", open)
	return r
}

// hold is a dispatcher's ownership state, as inferred from responses.
type hold uint8

const (
	nobody   hold = iota // free; earlier holders never return
	operated             // held by the operator with that number
	owned                // running under that epoch, with no operator
	removed              // deleted
)

// observation is the dispatcher state that one response reveals.
type observation struct {
	hold   hold
	number uint64
	// begins is set if this operation admitted the operator.
	begins bool
	// over is set if the operator has finished.
	over bool

	// Precomputed to prune the search: after is the latest admission that must precede this operation, and again is the
	// number of other responses that show the same holder.
	after uint64
	again int
}

// slot is the model state of one dispatcher.
type slot struct {
	hold   hold
	number uint64
	// left is the number of responses that must be linearized before the holder can change.
	left int
}

// slotModel is the sequential specification of a dispatcher: its holders have increasing numbers.
func slotModel() porcupine.Model {
	return porcupine.Model{
		Init: func() any { return slot{} },
		Step: func(state, input, _ any) (bool, any) {
			was, _ := state.(slot)
			saw, _ := input.(observation)
			return follows(was, saw)
		},
		Hash: func(state any) uint64 {
			s, _ := state.(slot)
			return (s.number<<2|uint64(s.hold))*31 + uint64(s.left)
		},
	}
}

func follows(was slot, saw observation) (bool, slot) {
	same := was.hold == saw.hold && was.number == saw.number && !saw.over
	next := slot{hold: saw.hold, number: saw.number, left: saw.again}
	switch {
	case was.hold == removed:
		return saw.hold == removed || saw.over, was
	case was.number < saw.after:
		return false, was
	case same && saw.hold != nobody:
		was.left--
		return !saw.begins, was
	case saw.over && was.number >= saw.number && (was.hold != operated || was.number > saw.number):
		return true, was
	case was.left > 0:
		return false, was
	case saw.over:
		return true, slot{number: saw.number}
	case saw.number == 0 && saw.hold != removed: // no owner and no operator
		return true, slot{number: was.number}
	case saw.hold == removed:
		return true, slot{hold: removed}
	default:
		return saw.number > was.number, next
	}
}

// prepared fills in the after and again fields of each observation.
func prepared(part []porcupine.Operation) {
	type holder struct {
		hold   hold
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
		if !s.over && s.number != 0 {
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
		saw, shows := observationOf(op)
		for _, d := range home.of(op) {
			if end == math.MaxInt64 {
				open[d]++
			}
			if shows {
				parts[d] = append(parts[d], porcupine.Operation{Input: saw, Call: op.Call, Return: end})
			}
		}
	}
	decided := map[string]bool{}
	for _, op := range requests {
		decided[op.Request] = true
		// A rejection that no client received has no effect, and its verdict comes from the model.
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
		prepared(part)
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

// of returns the dispatchers that an operation concerns; for a cancel, those of its operator. A canceled merge releases its
// sources one at a time, so only its completion is informative.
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

// dispatchersOf returns the dispatchers that op observes. A rejected merge does not identify the conflicting source.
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
		return observation{number: op.Spec.Operator, over: true}, true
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

func ownerOf(a *history.Answer) observation {
	if a.Epoch == 0 {
		return observation{}
	}
	return observation{hold: owned, number: a.Epoch}
}

// Unsearched returns the failing report for a search that did not complete.
func Unsearched(err error) *Report {
	r := &Report{Check: searched}
	r.violate("the linearizability search did not complete: %v", err)
	return r
}
