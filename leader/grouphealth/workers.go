package grouphealth

import (
	"slices"

	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/base/liveness"
)

// worker is a live node of the group.
type worker struct {
	fsm.Node
	liveness.Contact
}

// readWorkers finds the group's live workers.
func (e *Evaluator) readWorkers() {
	// A new leader gives the workers a moment to connect. If its predecessor has found shards without an owner, that
	// concern must not disappear meanwhile.
	_, unowned := e.Recorded(ReasonShardUnowned)
	for n := range e.View.Workers(e.group.Name) {
		if n.Status != fsm.NodeStatusLive {
			continue
		}
		w := &worker{Node: n, Heard: true}
		if e.Contact != nil {
			w.Contact = e.Contact(&n)
			w.Silent = w.Silent || (unowned && !w.Heard && n.RegisteredAt < e.meta.BeganAt)
		}
		e.workers = append(e.workers, w)
		e.workerOf[n.Incarnation] = w
		e.hasRoom = e.hasRoom || (e.takesShards(w) && e.View.DrainLeft(n) < e.View.Capacity(&n))
	}
}

func (w *worker) heard() bool { return w != nil && w.Heard && !w.Silent }

// heard reports whether the incarnation is live and sends heartbeats.
func (e *Evaluator) heard(inc fsm.Incarnation) bool { return e.workerOf[inc].heard() }

// awaited reports whether a new leader has yet to find out if the incarnation is alive.
func (e *Evaluator) awaited(inc fsm.Incarnation) bool {
	w := e.workerOf[inc]
	return w != nil && !w.Heard && !w.Silent
}

func (e *Evaluator) countWorkers(wanted func(*worker) bool) (count int) {
	for _, w := range e.workers {
		if wanted(w) {
			count++
		}
	}
	return count
}

func (e *Evaluator) takesShards(w *worker) bool {
	return w.heard() && !w.Draining && w.Labels.Includes(e.group.Placement.Require)
}

// full reports whether the workers that could take shards have as many as they may.
func (e *Evaluator) full() bool { return !e.hasRoom && slices.ContainsFunc(e.workers, e.takesShards) }
