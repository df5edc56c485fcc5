package leader

import (
	"time"

	"github.com/weir-project/weir/fence"
	"github.com/weir-project/weir/fence/clock"
	"github.com/weir-project/weir/fsm"
)

// These scripted fault sequences have random timing. Each one detects a mutant that random faults miss.

// when waits for a condition, and gives up after limit.
func (w *simWorld) when(limit time.Duration, condition func() bool, then func()) {
	if condition() {
		then()
		return
	}
	const every = 3 * time.Millisecond
	if limit > 0 && !w.faults.over {
		w.after(every, func() { w.when(limit-every, condition, then) })
	}
}

// edge partitions a node until about the end of the leader's expiry wait, so that its heartbeat races with its expiry. A
// second process may be waiting for its name.
func (f *simFaults) edge(w *simWorld) {
	n := w.nodes[0]
	if w.oneIn(2) {
		w.second()
	} else {
		n = w.nodes[w.rand.IntN(simNodes)]
	}
	d := fence.Wait(n.lease, n.clock.class, clock.BootRaw) + w.between(-350*time.Millisecond, 100*time.Millisecond)
	w.tracef("%s cannot reach any server for %v", n, d)
	w.partition(n.host, true, false, func(o int) bool { return o < simServers })
	w.after(d, func() {
		if f.over {
			return
		}
		if w.oneIn(2) { // slower entries leave more room for reordering
			for i := range simServers * simServers {
				w.links[i/simServers][i%simServers].slow = w.upTo(100 * time.Millisecond)
			}
		}
		for o := range simServers {
			w.links[n.host][o].cut = false
		}
		w.whole()
	})
}

// race silences a node, and delivers its next heartbeat just before its expiry is proposed or while that is queued or in
// flight. A second process is waiting for the name.
func (f *simFaults) race(w *simWorld) time.Duration {
	n := w.nodes[0]
	if n.inc == 0 {
		return 0
	}
	inc := n.inc
	w.tracef("a heartbeat of %s arrives just before its expiry", n)
	w.second()
	w.partition(n.host, true, false, func(o int) bool { return o < simServers })
	var l *simServer
	proposed := w.oneIn(3)
	early := w.upTo(2 * w.timing.Tick)
	queued := false
	if proposed && !w.oneIn(3) {
		f.onQueuedExpiry = func() { queued = true }
	}
	due := func() bool {
		l = w.leader()
		if l == nil {
			return false
		}
		row, _ := l.View().NodeOf(inc)
		now := l.clock.Now()
		left := fence.Wait(n.lease, n.clock.class, clock.BootRaw) - l.activeTerm.tracker.Silence(leaseHolder(row), now)
		if left < 200*time.Millisecond && (n.session == nil || n.session.server != l) {
			n.connect(l.host)
		}
		return left <= early && !proposed || queued || l.expires(inc)
	}
	w.after(500*time.Millisecond, func() {
		for i := range simServers * simServers { // delay the tick past the leader's next expiry check
			w.links[i/simServers][i%simServers].slow = w.between(40*time.Millisecond, 100*time.Millisecond)
		}
		w.when(2*time.Second, due, func() {
			for o := range simServers {
				w.links[n.host][o].cut = false
			}
			w.whole()
		})
	})
	return 2 * time.Second
}

// expires reports whether the log has an unapplied expiry of the incarnation.
func (s *simServer) expires(inc fsm.Incarnation) bool {
	for _, e := range s.log[s.applied:] {
		for _, p := range e.proposals {
			if c, ok := p.Command.(*fsm.ExpireNode); ok && c.Incarnation == inc {
				return true
			}
		}
	}
	return false
}

// overwrite lets a partitioned leader keep appending. The next leader overwrites those entries, the last one with a tick for
// a node that then goes silent, and the old leader is elected again.
func (f *simFaults) overwrite(w *simWorld) time.Duration {
	a := w.leader()
	if a == nil {
		return 0
	}
	w.tracef("the log of %s is going to be overwritten", a.name())
	w.partition(a.host, true, true, func(o int) bool { return o < simServers })
	for i := range 12 { // one loop waits for one entry; users do not wait
		w.after(time.Duration(i)*40*time.Millisecond, func() {
			if a.leads {
				a.request("user", &fsm.ClearDrain{Node: "n1"}, func(fsm.Verdict, error) {})
			}
		})
	}
	next := func() bool {
		l := w.leader()
		return l != nil && l != a && l.term > a.term
	}
	w.when(2*time.Second, next, func() {
		w.after(w.between(150*time.Millisecond, 600*time.Millisecond), func() {
			n := w.nodes[w.rand.IntN(simNodes)]
			w.tracef("%s falls silent", n)
			w.partition(n.host, true, false, func(o int) bool { return o < simServers })
			w.after(w.between(20*time.Millisecond, 150*time.Millisecond), func() {
				for _, o := range w.servers {
					w.links[a.host][o.host].cut, w.links[o.host][a.host].cut = false, false
				}
				behind := func() bool { return a.commit > 0 && a.lastTerm() == w.newestTerm() }
				w.when(time.Second, behind, func() { w.handOver(a) })
			})
		})
	})
	return 3 * time.Second
}

func (w *simWorld) newestTerm() (term uint64) {
	for _, s := range w.servers {
		term = max(term, s.term)
	}
	return term
}

// handOver simulates a leadership transfer.
func (w *simWorld) handOver(to *simServer) {
	for _, s := range w.servers {
		s.deposed()
		s.heard, s.patience = w.now-time.Second, 2*time.Second
	}
	to.on(w.upTo(5*time.Millisecond), to.campaign)
}

// lateStart pauses a leader after it orders a start. Under the next leader the placement fails or is moved, and the
// dispatcher runs elsewhere. Then the old leader resumes, unaware of the new term, and the node reconnects to it.
func (f *simFaults) lateStart(w *simWorld) time.Duration {
	a := w.leader()
	if a == nil {
		return 0
	}
	n, m := w.nodes[1], w.nodes[2]
	var d fsm.DispatcherID
	for row := range a.View().Dispatchers() {
		if owner, _ := a.View().NodeOf(row.Incarnation); row.Phase == fsm.Running && owner.Name != n.name {
			d = row.ID
		}
	}
	if d == 0 {
		return 0
	}
	w.tracef("the start order of dispatcher %d on %s will be delivered twice", d, n)
	w.request(&fsm.AdmitOperator{Op: fsm.OpMove, Dispatcher: d, FromAny: true, To: n.name})
	var x *simWorker
	started := func() bool {
		for _, o := range n.workers {
			if o.pair.Dispatcher == d {
				x = o
			}
		}
		return x != nil
	}
	w.when(time.Second, started, func() {
		x.late = true
		how := []simEnding{simFailed, simMoved, simRanAndEnded, simRanAndEnded}[w.rand.IntN(4)]
		if how == simRanAndEnded {
			// The "running" report reaches the followers' logs, but the leader does not learn that it is committed.
			for _, o := range w.servers {
				w.links[o.host][a.host].cut = o != a
			}
			w.after(5*time.Millisecond, func() { n.runs(x) })
		}
		w.after(w.between(30*time.Millisecond, 60*time.Millisecond), func() { a.pause(simFaultPhase) })
		next := func() bool {
			l := w.leader()
			return l != nil && l != a && n.session != nil && n.session.server == l && n.mayWriteNow()
		}
		w.when(3*time.Second, next, func() { f.endStart(w, a, n, m, x, how) })
	})
	return 4 * time.Second
}

// simEnding is how a placement ends before its start order is delivered again.
type simEnding int

const (
	simFailed simEnding = iota
	simMoved
	simRanAndEnded
)

func (n *simNode) mayWriteNow() bool { return n.inc != 0 && n.gate.Allow(0) == nil }

func (f *simFaults) endStart(w *simWorld, a *simServer, n, m *simNode, x *simWorker, how simEnding) {
	if n.inc != x.inc {
		return
	}
	switch how {
	case simFailed:
		n.ended(x, fsm.ReportStartFailed)
	case simMoved:
		n.runs(x)
	case simRanAndEnded:
		w.tracef("%v fails on %s", x.pair, n)
		n.ended(x, fsm.ReportStopped)
	}
	d := x.pair.Dispatcher
	w.after(w.between(20*time.Millisecond, 60*time.Millisecond), func() {
		l := w.leader()
		if l == nil {
			return
		}
		if row, _ := l.View().Dispatcher(d); row.Phase == fsm.Absent {
			w.request(&fsm.AdmitOperator{Op: fsm.OpAdd, Dispatcher: d, To: m.name})
		} else {
			w.request(&fsm.AdmitOperator{Op: fsm.OpMove, Dispatcher: d, FromAny: true, To: m.name})
		}
		elsewhere := func() bool {
			for _, o := range w.nodes {
				for _, y := range o.workers {
					if o != n && y.pair.Dispatcher == d && y.open {
						return true
					}
				}
			}
			return false
		}
		w.when(3*time.Second/2, elsewhere, func() { f.comeBack(w, a, n) })
	})
}

// comeBack connects the node to the paused leader and resumes that leader.
func (f *simFaults) comeBack(w *simWorld, a *simServer, n *simNode) {
	w.tracef("%s resumes, and %s reconnects to it", a.name(), n)
	w.partition(a.host, true, true, func(o int) bool { return o < simServers })
	n.connect(a.host)
	w.after(60*time.Millisecond, func() {
		a.until = w.now
		a.goOn()
	})
}
