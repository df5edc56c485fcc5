package leader

import (
	"time"

	"github.com/weir-project/weir/fsm"
)

// simFaults injects the faults of one schedule: sequentially, in bursts, or right after a critical step. All faults are
// healed by the end of the fault phase.
type simFaults struct {
	style    simStyle
	stall    bool // clocks may pause, as in a paused virtual machine
	scripted bool // a scripted sequence is running, so random faults are off
	over     bool
	// onQueuedExpiry, if set, makes the next expiry wait in a long queue, and is called when it enters that queue.
	onQueuedExpiry func()
}

type simStyle uint8

const (
	simSingle simStyle = iota
	simOverlapping
	simTriggered
)

// simMoment is a protocol step after which a fault is most likely to expose a bug.
type simMoment uint8

const (
	onTerm simMoment = iota
	onWrite
)

// begin starts random faults, in some schedules after a scripted sequence.
func (f *simFaults) begin(w *simWorld) {
	d := time.Duration(0)
	switch w.seed % 12 {
	case 1, 5, 7:
		d = f.race(w)
	case 4, 11:
		d = f.overwrite(w)
	case 2, 8, 10:
		d = f.lateStart(w)
	}
	f.scripted = d > 0
	w.after(d, func() {
		f.scripted = false
		f.injectLoop(w)
	})
}

// injectLoop injects random faults until the fault phase ends.
func (f *simFaults) injectLoop(w *simWorld) {
	if f.over {
		return
	}
	switch f.style {
	case simSingle:
		d := w.between(200*time.Millisecond, 1800*time.Millisecond)
		f.inject(w)
		w.after(d, func() {
			if !f.over {
				w.heal()
			}
		})
		w.after(d+w.upTo(400*time.Millisecond), func() { f.injectLoop(w) })
	case simOverlapping, simTriggered:
		f.inject(w)
		if w.oneIn(3) {
			w.heal()
		}
		w.after(w.upTo(900*time.Millisecond), func() { f.injectLoop(w) })
	}
}

// maybeInject may inject a fault shortly after a moment.
func (f *simFaults) maybeInject(w *simWorld, m simMoment) {
	if f.over || f.scripted || f.style != simTriggered || !w.oneIn(3+2*int(m)) {
		return
	}
	w.after(w.upTo(60*time.Millisecond), func() {
		if !f.over && !f.scripted {
			f.inject(w)
		}
	})
}

func (f *simFaults) inject(w *simWorld) {
	w.checker.counts[countFaults]++
	s, n := w.servers[w.rand.IntN(simServers)], w.nodes[w.rand.IntN(len(w.nodes))]
	for _, o := range w.servers {
		if o.leads && w.oneIn(2) {
			s = o // prefer leaders
		}
	}
	switch w.rand.IntN(20) {
	case 0, 1:
		w.tracef("%s is cut off from every server", n)
		w.partition(n.host, w.oneIn(2), w.oneIn(2), func(o int) bool { return o < simServers })
	case 2:
		w.tracef("%s is cut off from %s", n, s.name())
		w.partition(n.host, true, true, func(o int) bool { return o == s.host })
	case 3, 4:
		w.tracef("%s is cut off from the other servers, and nodes reach it", s.name())
		w.partition(s.host, true, true, func(o int) bool { return o < simServers })
	case 5:
		w.tracef("%s is cut off", s.name())
		w.partition(s.host, w.oneIn(2), true, func(int) bool { return true })
	case 6:
		d := w.between(100*time.Millisecond, 3*time.Second)
		w.tracef("%s is paused for %v", s.name(), d)
		s.pause(d)
	case 7:
		d := w.between(100*time.Millisecond, 3*w.timing.Lease)
		w.tracef("%s is paused for %v", n, d)
		n.pause(d)
	case 8:
		f.restart(w, s)
	case 9:
		if !n.down {
			n.kill()
			w.after(w.upTo(2*time.Second), func() { w.revive(n) })
		}
	case 10:
		from, to := w.rand.IntN(simHosts), w.rand.IntN(simHosts)
		w.links[from][to].slow = w.upTo(w.timing.Lease * 3 / 2)
		w.tracef("messages from host %d to host %d take %v longer", from, to, w.links[from][to].slow)
	case 11:
		if f.stall && !n.down {
			f.pauseClock(w, n)
		}
	case 12:
		w.second()
	case 13, 14:
		f.edge(w)
	default:
		w.requestOperator()
	}
}

// pauseClock pauses a node's process and its clock.
func (f *simFaults) pauseClock(w *simWorld, n *simNode) {
	d := w.between(20*time.Millisecond, 3*w.timing.Lease)
	w.tracef("%s and its clock are paused for %v", n, d)
	for _, h := range w.checker.holders { // its earlier processes are measured with the same clock
		h.unsound = h.unsound || h.node == n
	}
	n.clock.set(true)
	n.pause(d)
	w.after(d, func() { n.clock.set(false) })
}

func (f *simFaults) restart(w *simWorld, s *simServer) {
	if s.down {
		return
	}
	s.crash()
	w.after(w.between(10*time.Millisecond, 1500*time.Millisecond), func() { w.restore(s) })
}

func (w *simWorld) restore(s *simServer) {
	if s.down {
		w.tracef("%s starts again", s.name())
		s.boot()
	}
}

func (w *simWorld) revive(n *simNode) {
	if n.down {
		n.boot()
	}
}

// partition breaks the links between a host and some others, in one direction or both.
func (w *simWorld) partition(host int, from, to bool, others func(int) bool) {
	for o := range simHosts {
		if o != host && others(o) {
			w.links[host][o].cut = w.links[host][o].cut || from || !to
			w.links[o][host].cut = w.links[o][host].cut || to
		}
	}
}

// second starts another process under the first node's name.
func (w *simWorld) second() {
	if w.twin.down {
		w.tracef("a second process starts under the name %s", w.twin.name)
		w.twin.boot()
	}
}

// leader returns the latest working leader, or nil.
func (w *simWorld) leader() *simServer {
	var s *simServer
	for _, o := range w.servers {
		if o.activeTerm != nil && o.leads && !o.down && w.now >= o.until && (s == nil || o.term > s.term) {
			s = o
		}
	}
	return s
}

// request sends a user request to the leader.
func (w *simWorld) request(c fsm.Command) {
	s := w.leader()
	if s == nil || c == nil {
		return
	}
	s.request("user", c, func(v fsm.Verdict, err error) {
		if err == nil && v.OK() {
			w.checker.counts[countRequests]++
			w.tracef("%v was admitted: %+v", c.Kind(), c)
		}
	})
	s.idle()
}

func (w *simWorld) requestOperator() {
	if s := w.leader(); s != nil {
		w.request(w.command(s.View()))
	}
}

func (w *simWorld) command(v *fsm.View) fsm.Command {
	count := v.DispatcherCount()
	if count == 0 {
		return nil
	}
	var rows []fsm.Dispatcher
	for row := range v.Dispatchers() {
		rows = append(rows, row)
	}
	at := w.rand.IntN(count)
	row, to := rows[at], w.nodes[w.rand.IntN(simNodes)].name
	switch w.rand.IntN(9) {
	case 0, 1, 2, 3:
		return &fsm.AdmitOperator{Op: fsm.OpMove, Dispatcher: row.ID, FromAny: true, To: to}
	case 4, 11:
		key := row.Span.Start + "5"
		if row.Span.End != "" && row.Span.End <= key {
			return nil
		}
		return &fsm.AdmitOperator{
			Op: fsm.OpSplit, Dispatcher: row.ID, Spans: []fsm.Span{{Start: row.Span.Start, End: key}, {Start: key, End: row.Span.End}},
		}
	case 5:
		for _, next := range rows {
			if next.Table == row.Table && row.Span.End != "" && next.Span.Start == row.Span.End {
				return &fsm.AdmitOperator{Op: fsm.OpMerge, Sources: []fsm.DispatcherID{row.ID, next.ID}}
			}
		}
		return nil
	case 6:
		return &fsm.FenceNode{Node: to, Why: "user request"}
	case 7:
		for op := range v.Operators() {
			return &fsm.CancelOperator{Op: op.ID}
		}
		return nil
	default:
		return &fsm.AdmitOperator{Op: fsm.OpAdd, Dispatcher: row.ID, To: to}
	}
}
