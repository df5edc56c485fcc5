// Package grouphealth computes whether the shards of a group are running. Groups.GetGroup, the concerns and the metrics all report
// its result, so they cannot disagree. Like a changefeed's health, it is derived and not stored.
package grouphealth

import (
	"time"

	"github.com/weir-project/weir/dispatcher/session"
	"github.com/weir-project/weir/fsm"
)

// State summarizes a group. Its values are those of weir.v1.Group.health.
type State string

// The states.
const (
	OK       State = "ok"
	Degraded State = "degraded" // some shards or workers have a problem
	Stalled  State = "stalled"  // no shard works
	Paused   State = "paused"
	Removing State = "removing"
)

// States lists every state.
func States() []State { return []State{OK, Degraded, Stalled, Paused, Removing} }

// Reason codes that only groups have.
const (
	ReasonNoWorker     = "NO_WORKER"
	ReasonShardUnowned = "SHARD_UNOWNED"
	ReasonShardFailing = "SHARD_FAILING"
	ReasonShardStalled = "SHARD_STALLED"
)

// Health is the result for one group.
type Health struct {
	State State
	// Running counts the shards that the replicated state has in that phase, and Workers the live nodes of the group.
	Shards, Running, Workers int
	// A shard with a problem counts as the first of these that applies.
	Parked, Failing, Unowned, Stalled int
	// Findings has at most one element for each reason code, however many shards are affected.
	Findings []Finding
}

// Finding is a problem and its next step.
type Finding struct {
	// Detail states in one line what Summary and Cause state separately.
	Summary, Cause                    string
	Reason, Detail, NextStep, Command string
	NeedsAction                       bool
	// SinceMS is in state-machine time; 0 if unknown.
	SinceMS uint64
}

// Evaluator evaluates the groups of one view.
type Evaluator struct {
	view *fsm.View
	// workers holds the live nodes of each group.
	workers map[string][]fsm.Node
	// responsive holds those of them that are not known to have fallen silent.
	responsive map[fsm.Incarnation]bool
	suspects   []Suspect
	progress   func(fsm.DispatcherID) (session.Progress, bool)
}

// New reads what all groups share. heardAge returns the time since a node's last heartbeat, which only the leader knows.
func New(view *fsm.View, heardAge func(fsm.Incarnation) (time.Duration, bool)) *Evaluator {
	e := &Evaluator{view: view, workers: map[string][]fsm.Node{}, responsive: map[fsm.Incarnation]bool{}}
	for n := range view.Nodes() {
		if n.Group == "" || n.Status != fsm.NodeStatusLive {
			continue
		}
		e.workers[n.Group] = append(e.workers[n.Group], n)
		age, known := heardAge(n.Incarnation)
		e.responsive[n.Incarnation] = !known || age.Milliseconds() <= int64(n.LeaseMS)/2
	}
	return e
}

// Suspect is a node that the scheduler avoids for a group. The scheduler is in a higher layer, so the callers ask it.
type Suspect struct {
	Node     fsm.NodeName
	Group    fsm.ChangefeedID
	Failures int
	// LastMS, Reason and Detail describe the latest failure.
	LastMS         uint64
	Reason, Detail string
}

// AddSuspect makes later evaluations consider a suspect node.
func (e *Evaluator) AddSuspect(s Suspect) { e.suspects = append(e.suspects, s) }

// UseProgress makes later evaluations consider the stalls that workers have reported, which only the leader knows.
func (e *Evaluator) UseProgress(progress func(fsm.DispatcherID) (session.Progress, bool)) {
	e.progress = progress
}

// Evaluate reads every shard of the group.
func (e *Evaluator) Evaluate(group fsm.Changefeed) Health {
	c := e.count(group)
	h := Health{
		Shards: c.shards, Running: c.running, Workers: len(e.workers[group.Name]),
		Parked: c.parked.count, Failing: c.failing.count, Unowned: c.unowned.count, Stalled: c.stalled.count,
		Findings: e.findings(group, &c),
	}
	switch {
	case group.Status == fsm.ChangefeedIsRemoving:
		h.State = Removing
	case group.Status != fsm.ChangefeedRunning:
		h.State = Paused
	case len(h.Findings) == 0:
		h.State = OK
	case h.Parked+h.Failing+h.Unowned+h.Stalled == h.Shards:
		h.State = Stalled
	default:
		h.State = Degraded
	}
	return h
}
