package explore

import (
	"sync"
	"sync/atomic"

	"github.com/weir-project/weir/fsm"
)

// machine memoizes the distinct state machine states of a world and the transitions between them.
type machine struct {
	world *World

	mu      sync.Mutex
	states  map[digest]*fsmState
	applied atomic.Int64
}

// fsmState is an equivalence class of state machine states, represented by the first one reached.
type fsmState struct {
	number uint32
	key    digest
	shape  *shape
	// commands are the user and leader commands that are enabled here.
	commands []action

	mu           sync.Mutex
	state        *fsm.State
	edges        map[action]*edge
	staleChecked bool
}

// edge is the result of applying one command to an fsmState.
type edge struct {
	to      *fsmState
	verdict fsm.Reason
	// reports holds the verdict for each report in the command.
	reports []fsm.Reason
	// rejected is the number of incarnations that a tick rejected.
	rejected int
	// rows maps each dispatcher's old rank to its new one, or -1. kept is set if its placement is unchanged.
	rows []int8
	kept []bool
	// replaced is set for each node whose live incarnation was replaced by another.
	replaced [maxNodes]bool
	// unchanged is set if the state is the same, including its counters.
	unchanged bool
	// completed is the group's barrier that the command has completed, or nil.
	completed *groupBarrierShape
	// err is the violation that the transition causes, if any.
	err error
}

func newMachine(w *World) *machine {
	return &machine{world: w, states: map[digest]*fsmState{}}
}

// intern returns the fsmState for a shape, creating it if needed.
func (m *machine) intern(s *fsm.State, sh *shape) *fsmState {
	key := digestOf(canonOf(sh))
	m.mu.Lock()
	at, known := m.states[key]
	m.mu.Unlock()
	if known {
		return at
	}
	fresh := &fsmState{shape: sh, state: s, commands: m.world.commands(sh), key: key, edges: map[action]*edge{}}
	m.mu.Lock()
	defer m.mu.Unlock()
	at, known = m.states[key]
	if known {
		return at
	}
	fresh.number = uint32(len(m.states))
	m.states[key] = fresh
	return fresh
}

// step returns the edge for an action, computing it on first use.
func (m *machine) step(at *fsmState, a action) *edge {
	at.mu.Lock()
	defer at.mu.Unlock()
	if e, known := at.edges[a]; known {
		return e
	}
	e := m.apply(at, a)
	at.edges[a] = e
	return e
}

// retrySample limits the check of request retries to one in this many states.
const retrySample = 8

// injectStale applies all stale inputs to a state, once per state. It returns the first that causes a violation.
func (m *machine) injectStale(at *fsmState) (action, error) {
	at.mu.Lock()
	defer at.mu.Unlock()
	if at.staleChecked {
		return action{}, nil
	}
	at.staleChecked = true
	inputs := m.world.staleInputs(at.shape)
	if at.key.a%retrySample == 0 {
		inputs = append(inputs, m.world.repeats(at.shape)...)
	}
	for _, a := range inputs {
		if e := m.apply(at, a); e.err != nil {
			return a, e.err
		}
	}
	return action{}, nil
}
