package scheduler

import "github.com/weir-project/weir/fsm"

// streak describes the placements of a dispatcher that have failed since it last ended normally.
type streak struct {
	// failedOn maps each node to the position of its latest failure in the streak, starting at 1.
	failedOn map[fsm.NodeName]int
	// origin is the node from which a move took the dispatcher just before the streak.
	origin fsm.NodeName
	// length is the number of failures in the streak, as far as they are retained. ranMS is the run before the latest.
	length int
	ranMS  uint64
	// killsNodes means that the dispatcher's nodes keep dying.
	killsNodes bool
}

func (p *planner) streakOf(row fsm.Dispatcher) streak {
	if row.Failures == 0 || row.Phase != fsm.Absent {
		return streak{}
	}
	s := streak{failedOn: make(map[fsm.NodeName]int)}
	position := 0
	for r := range p.in.View.History(row.ID) {
		position++
		if r.Failed() {
			s.failedOn[r.Node] = position
			s.length, s.ranMS = s.length+1, r.RanMS
		} else {
			clear(s.failedOn)
			s.origin, s.length = "", 0
		}
		if r.OperatorKind == fsm.OpMove {
			s.origin = r.Node
		}
		s.killsNodes = row.Failures >= 2 && r.Lost()
	}
	return s
}
