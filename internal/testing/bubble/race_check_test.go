package bubble

import (
	"fmt"

	"github.com/weir-project/weir/api/client"
	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/fsm"
)

// response is the final outcome of one request of a race.
type response struct {
	kind     fsm.OperatorKind
	to       string
	admitted *weirv1.Admission // nil: rejected
	failure  *client.Error
}

// index is the log entry that decided the request.
func (a response) index() uint64 {
	if a.admitted != nil {
		return a.admitted.GetIndex()
	}
	return a.failure.Number("index")
}

func (a response) String() string {
	if a.admitted != nil {
		return fmt.Sprintf("%v to %s: admitted %v", a.kind, a.to, a.admitted)
	}
	return fmt.Sprintf("%v to %s: %v %v", a.kind, a.to, a.failure, a.failure.Facts)
}

// race is the outcome of a concurrent Add and Move of one absent dispatcher.
type race struct {
	responses [2]response
	again     [2]response // the same requests, sent again afterwards
	// operators are the dispatcher's operators in the final state. starts are the start orders that nodes executed under
	// that state's epochs.
	operators []fsm.Operator
	starts    []start
}

// winner returns the admitted request and the rejected one.
func (r *race) winner() (won, lost response, err error) {
	a, b := r.responses[0], r.responses[1]
	switch {
	case a.admitted != nil && b.admitted != nil:
		return a, b, fmt.Errorf("two operators were admitted: %v and %v", a, b)
	case a.admitted != nil:
		return a, b, nil
	case b.admitted != nil:
		return b, a, nil
	default:
		return a, b, fmt.Errorf("no operator was admitted: %v and %v", a, b)
	}
}

// check returns the race's violations.
func (r *race) check() error {
	won, lost, err := r.winner()
	if err != nil {
		return err
	}
	if len(r.operators) != 1 {
		return fmt.Errorf("the state has %d operators, should be the winner alone: %+v", len(r.operators), r.operators)
	}
	op := r.operators[0]
	if uint64(op.ID) != won.admitted.GetOpId() || op.Kind != won.kind || string(op.To) != won.to {
		return fmt.Errorf("%v was admitted, the state has %+v", won, op)
	}
	if err := names(lost.failure, won); err != nil {
		return err
	}
	if len(r.starts) != 1 || r.starts[0].node != won.to {
		return fmt.Errorf("%v was admitted, these starts were executed: %+v", won, r.starts)
	}
	for i, first := range r.responses {
		if err := same(first, r.again[i]); err != nil {
			return err
		}
	}
	return nil
}

// names checks that the rejection names the winner.
func names(failure *client.Error, won response) error {
	switch failure.Reason {
	case fsm.OperatorExists.String():
		if failure.Number("operator") == won.admitted.GetOpId() {
			return nil
		}
	case fsm.AlreadyOwned.String(), fsm.NotOwner.String():
		if failure.Facts["node"] == won.to && failure.Number("epoch") == won.admitted.GetEpoch() {
			return nil
		}
	}
	return fmt.Errorf("the rejection %s %v does not name the winner %v", failure.Reason, failure.Facts, won)
}

// same checks that a retry gets the first verdict.
func same(first, again response) error {
	switch {
	case (first.admitted == nil) != (again.admitted == nil):
	case first.admitted != nil:
		if f, a := first.admitted, again.admitted; a.GetReplayed() && f.GetOpId() == a.GetOpId() && f.GetEpoch() == a.GetEpoch() &&
			f.GetIndex() == a.GetIndex() {
			return nil
		}
	case first.failure.Reason == again.failure.Reason && first.index() == again.index() && again.failure.Facts["replayed"] == "true" &&
		first.failure.Facts["operator"] == again.failure.Facts["operator"] && first.failure.Facts["epoch"] == again.failure.Facts["epoch"]:
		return nil
	}
	return fmt.Errorf("the request was answered with %v, and with %v when it was sent again", first, again)
}
