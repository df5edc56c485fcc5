package scheduler_test

import (
	"fmt"
	"strings"

	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/leader/scheduler"
)

// rounds runs the scheduler once a second against nodes that obey at once.
type rounds struct {
	*world
	in    scheduler.Input
	rates map[fsm.DispatcherID]uint64
	// fails reports whether a start fails.
	fails func(fsm.NodeName, fsm.DispatcherID) bool
	moves []timedMove
	last  scheduler.Plan
}

type timedMove struct {
	*fsm.AdmitOperator
	atMS uint64
}

// newRounds returns a cluster in which changefeeds from PostgreSQL are packed. Its nodes are old enough
// not to count as a cold start.
func newRounds(t fatal, nodes ...string) *rounds {
	r := &rounds{world: newWorld(t), rates: map[fsm.DispatcherID]uint64{}}
	r.triggers = true
	r.in.Packed = func(f fsm.Changefeed) bool { return strings.HasPrefix(f.Source, "postgres:") }
	for _, name := range nodes {
		r.node(name)
	}
	r.wait(200_000)
	return r
}

// postgresFeed creates a packed changefeed of unsplit tables.
func (w *world) postgresFeed(name string, tables int) {
	create := &fsm.CreateChangefeed{Name: name, Source: "postgres:x", Sink: "sink:" + name, SinkFenced: true}
	for i := range tables {
		create.Tables = append(create.Tables, table(fmt.Sprint("t", i), 1))
	}
	w.must(create)
}

func (r *rounds) input() scheduler.Input {
	in := r.in
	in.View = r.s.View()
	in.Loads = r.world.rates(r.rates)
	if in.Limits == (scheduler.Limits{}) {
		in.Limits = scheduler.DefaultLimits()
	}
	return in
}

// pass runs for some seconds, and returns the moves of that time.
func (r *rounds) pass(seconds int) []timedMove {
	before := len(r.moves)
	for range seconds {
		for r.round() > 0 { // the leader plans again as soon as moves have ended
		}
		r.wait(1_000)
	}
	return r.moves[before:]
}

// round carries out one plan, and returns the number of its moves.
func (r *rounds) round() int {
	before := len(r.moves)
	r.last = r.place(r.input())
	r.in.From = r.last.Next
	for _, p := range r.last.Proposals {
		r.mustPropose(p)
		if req, ok := p.Command.(*fsm.AdmitOperator); ok && req.Op == fsm.OpMove {
			r.moves = append(r.moves, timedMove{req, r.s.Meta().TimeMS})
		}
	}
	r.obey() // stops
	r.obey() // starts
	return len(r.moves) - before
}

func (r *rounds) obey() {
	view := r.s.View()
	for n := range view.Nodes() {
		for o := range view.Orders(n.Incarnation) {
			switch {
			case o.Kind == fsm.OrderStop:
				r.report(n.Incarnation, o.Dispatcher, fsm.ReportStopped)
			case r.fails != nil && r.fails(n.Name, o.Dispatcher):
				r.report(n.Incarnation, o.Dispatcher, fsm.ReportStartFailed)
			default:
				r.report(n.Incarnation, o.Dispatcher, fsm.ReportRunning)
			}
		}
	}
}

func (w *world) nodeOf(id fsm.DispatcherID) string {
	row, _ := w.s.Dispatcher(id)
	n, _ := w.s.NodeOf(row.Incarnation)
	return string(n.Name)
}

// counts returns the running dispatchers of a changefeed by node.
func (w *world) counts(changefeed string) map[string]int {
	f, _ := w.s.Changefeed(changefeed)
	counts := map[string]int{}
	for inc := range w.s.RunningIncarnations(f.ID) {
		n, _ := w.s.NodeOf(inc)
		running, _ := w.s.RunningSet(f.ID, inc)
		counts[string(n.Name)] = int(running)
	}
	return counts
}

// load returns the rows per second by node.
func (r *rounds) load() map[string]uint64 {
	load := map[string]uint64{}
	for id, rate := range r.rates {
		load[r.nodeOf(id)] += rate
	}
	return load
}

func (w *world) incarnation(name fsm.NodeName) fsm.Incarnation {
	n, _ := w.s.Node(name)
	return n.Incarnation
}

func (w *world) shutDown(name fsm.NodeName) {
	w.must(&fsm.Goodbye{Node: name, Incarnation: w.incarnation(name)})
}

func onBadNode(on fsm.NodeName, _ fsm.DispatcherID) bool { return on == "bad" }
