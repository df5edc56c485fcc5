package checker

import (
	"cmp"
	"slices"

	"github.com/weir-project/weir/jepsen/history"
)

// Operator is a running or finished operator as the cluster lists it. Since and Ended are the log indexes of its admission and
// its end. Ended is 0 while it runs.
type Operator struct {
	ID         uint64 `json:"id"`
	Kind       string `json:"kind"`
	Dispatcher uint64 `json:"dispatcher"`
	To         string `json:"to,omitempty"`
	By         string `json:"by,omitempty"`
	Since      uint64 `json:"since"`
	Ended      uint64 `json:"ended,omitempty"`
	Result     string `json:"result,omitempty"`
}

// OneOperator checks that a dispatcher's operators never overlap, that every admission matches a listed operator, and that
// every OPERATOR_EXISTS rejection names an operator that was running at that index.
func OneOperator(ops []*history.Operation, listed []Operator) *Report {
	r := &Report{Check: "one operator per dispatcher"}
	byID := map[uint64]Operator{}
	for _, o := range listed {
		byID[o.ID] = o
	}
	disjoint(r, byID)
	var admitted, rejected, evicted int64
	for _, op := range ops {
		var known bool
		switch {
		case op.Spec.Kind.Reads():
			continue
		case op.Answer.Outcome == history.OK && op.Answer.Operator != 0:
			admitted++
			known = checkAdmitted(r, op, byID)
		case op.Answer.Reason == "OPERATOR_EXISTS":
			rejected++
			known = checkConflict(r, op, byID)
		default:
			continue
		}
		r.Looked++
		if !known {
			evicted++
		}
	}
	r.figure("admissions looked for among the operators", admitted)
	r.figure("refusals that name the winner", rejected)
	r.figure("operators that the cluster had forgotten", evicted)
	return r
}

// disjoint checks that each operator of a dispatcher had ended when the next was admitted.
func disjoint(r *Report, byID map[uint64]Operator) {
	byDispatcher := map[uint64][]Operator{}
	for _, o := range byID {
		byDispatcher[o.Dispatcher] = append(byDispatcher[o.Dispatcher], o)
	}
	for d, list := range byDispatcher {
		slices.SortFunc(list, func(a, b Operator) int { return cmp.Or(cmp.Compare(a.Since, b.Since), cmp.Compare(a.ID, b.ID)) })
		for i := 1; i < len(list); i++ {
			r.Looked++
			before := list[i-1]
			if before.Kind == "merge" { // a canceled merge releases its sources one at a time
				continue
			}
			if before.Ended == 0 || before.Ended > list[i].Since {
				r.violate("dispatcher %d had operator %d from entry %d to %d (0: running) and operator %d from entry %d",
					d, before.ID, before.Since, before.Ended, list[i].ID, list[i].Since)
			}
		}
	}
}

// checkAdmitted checks an admission against the listed operator. It returns false if the operator was evicted.
func checkAdmitted(r *Report, op *history.Operation, byID map[uint64]Operator) bool {
	o, ok := byID[op.Answer.Operator]
	if ok && (o.Dispatcher != op.Answer.Dispatcher || (o.Since != op.Answer.Index && op.Spec.Kind != history.Remove)) {
		r.violate("request %s was admitted as operator %d of dispatcher %d at entry %d; the cluster lists it for dispatcher %d since entry %d",
			op.Request, op.Answer.Operator, op.Answer.Dispatcher, op.Answer.Index, o.Dispatcher, o.Since)
	}
	return ok
}

// checkConflict checks the operator that a rejection names. It returns false if the operator was evicted.
func checkConflict(r *Report, op *history.Operation, byID map[uint64]Operator) bool {
	if op.Answer.Operator == 0 {
		r.violate("request %s was rejected with OPERATOR_EXISTS, which names no operator", op.Request)
		return true
	}
	o, ok := byID[op.Answer.Operator]
	if !ok {
		return false
	}
	at := op.Answer.Index
	// A merge is listed under only one of its sources.
	about := o.Dispatcher == op.Spec.Dispatcher || o.Kind == "merge" || op.Spec.Kind == history.Merge
	if !about || o.Since > at || (o.Ended != 0 && o.Ended < at) {
		r.violate("request %s for dispatcher %d was rejected at entry %d because of operator %d, which held dispatcher %d from entry %d to %d",
			op.Request, op.Spec.Dispatcher, at, o.ID, o.Dispatcher, o.Since, o.Ended)
	}
	return true
}

// Race is one race for an absent dispatcher, with every contender's operation.
type Race struct {
	Dispatcher uint64
	Operations []*history.Operation
	// LeaderLost is set if the leader was killed while the operations were in flight.
	LeaderLost bool
	// Outside is the scheduler's operator if it won the race, else nil. OutsideEpoch is its epoch.
	Outside      *Operator
	OutsideEpoch uint64
}

// Races checks that exactly one contender was admitted and that each rejection names the winner: by operator, or by epoch if
// the operator had finished.
func Races(races []Race) *Report {
	r := &Report{Check: "each race has one winner"}
	var lost, outside int64
	for i := range races {
		race := &races[i]
		r.Looked++
		if race.Outside != nil {
			outside++
		}
		if race.LeaderLost {
			lost++
		}
		winner, epoch, admitted := race.winner()
		if admitted != 1 {
			r.violate("race for dispatcher %d: %d contenders were admitted, not one", race.Dispatcher, admitted)
			continue
		}
		for _, op := range race.Operations {
			if op.Answer.Outcome != history.OK && !namesWinner(&op.Answer, winner, epoch) {
				r.violate("race for dispatcher %d: operator %d won, but request %s (%s) returned %s %s",
					race.Dispatcher, winner, op.Request, op.Spec.Kind, op.Answer.Brief(), op.Answer.Message)
			}
		}
	}
	r.figure("with the leader killed meanwhile", lost)
	r.figure("won by the scheduler", outside)
	return r
}

// winner returns the admitted operator, its epoch and the number of admissions.
func (race *Race) winner() (operator, epoch uint64, admitted int) {
	for _, op := range race.Operations {
		if op.Answer.Outcome == history.OK {
			operator, epoch, admitted = op.Answer.Operator, op.Answer.Epoch, admitted+1
		}
	}
	if race.Outside != nil {
		operator, epoch, admitted = race.Outside.ID, race.OutsideEpoch, admitted+1
	}
	return operator, epoch, admitted
}

// namesWinner reports whether a is a rejection that names the winner.
func namesWinner(a *history.Response, operator, epoch uint64) bool {
	return a.Outcome == history.Rejected && (a.Operator == operator || (a.Reason == "ALREADY_OWNED" && a.Epoch == epoch))
}
