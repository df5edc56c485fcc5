package leader

import (
	"container/heap"
	"fmt"
	"math/rand/v2"
	"runtime/debug"
	"slices"
	"time"

	"github.com/weir-project/weir/fence"
	"github.com/weir-project/weir/fence/clock"
	"github.com/weir-project/weir/fsm"
)

// simWorld is one schedule of a deterministic simulation of the lease protocol. It runs the real state machine, control
// loops, leases and placement table over a simulated Raft log, network and clocks. One goroutine handles events in order,
// and resumes the control loops as coroutines (see simTask). Nothing depends on the Go scheduler, a real clock or map order,
// so a seed replays exactly.
//
// The world's time stands for real time. Processes see only their own drifting clocks.
type simWorld struct {
	seed   uint64
	rand   *rand.Rand
	timing fence.Timing
	now    time.Duration
	queue  simQueue
	seq    uint64
	print  uint64 // fingerprint of the history

	servers [simServers]*simServer
	nodes   []*simNode
	twin    *simNode // the last of them: a second process under the name of the first
	links   [simHosts][simHosts]simLink
	pipes   []*simPipe // stalled by a partition
	bad     int        // one in this many messages is badly delayed

	store   simStore
	faults  *simFaults
	checker *simChecker
	trace   *simTrace // nil disables tracing
}

const (
	simServers = 3
	simNodes   = 3
	// simHosts counts the servers, the nodes, and the process with a duplicate name.
	simHosts = simServers + simNodes + 1
)

// simLink is one direction between two hosts.
type simLink struct {
	cut  bool
	slow time.Duration
}

type simEvent struct {
	at  time.Duration
	seq uint64
	do  func()
}

type simQueue []simEvent

func (q simQueue) Len() int { return len(q) }

func (q simQueue) Less(i, j int) bool {
	return q[i].at < q[j].at || q[i].at == q[j].at && q[i].seq < q[j].seq
}
func (q simQueue) Swap(i, j int) { q[i], q[j] = q[j], q[i] }
func (q *simQueue) Push(x any)   { *q = append(*q, x.(simEvent)) }
func (q *simQueue) Pop() any {
	last := len(*q) - 1
	e := (*q)[last]
	(*q)[last] = simEvent{}
	*q = (*q)[:last]
	return e
}

// after calls do when d has passed.
func (w *simWorld) after(d time.Duration, do func()) {
	w.seq++
	heap.Push(&w.queue, simEvent{w.now + d, w.seq, do})
}

// step handles the next event.
func (w *simWorld) step() {
	e := heap.Pop(&w.queue).(simEvent)
	w.now = e.at
	w.mark(uint64(e.at))
	w.mark(e.seq)
	e.do()
}

// mark makes the fingerprint depend on x.
func (w *simWorld) mark(x uint64) { w.print = (w.print ^ x) * 0x100000001b3 }

func (w *simWorld) upTo(d time.Duration) time.Duration { return time.Duration(w.rand.Int64N(int64(d))) }

func (w *simWorld) between(from, to time.Duration) time.Duration { return from + w.upTo(to-from) }

func (w *simWorld) oneIn(n int) bool { return w.rand.IntN(n) == 0 }

// delay returns the latency of a message sent now.
func (w *simWorld) delay(from, to int) time.Duration {
	d := w.links[from][to].slow
	switch {
	case w.oneIn(w.bad):
		return d + w.between(50*time.Millisecond, 1200*time.Millisecond)
	case w.oneIn(10):
		return d + w.between(2*time.Millisecond, 30*time.Millisecond)
	default:
		return d + w.between(100*time.Microsecond, 2*time.Millisecond)
	}
}

// simProcess is the current process on one host.
type simProcess struct {
	w     *simWorld
	host  int
	kills int // events that were scheduled before the latest kill are discarded
	down  bool
	until time.Duration // paused until then; its clock keeps running
	held  []func()      // deferred until the pause ends
	clock *simClock
	// idle is called after everything that the process does.
	idle func()
}

// on runs do in the process after d, unless the process has ended. A pause defers it.
func (p *simProcess) on(d time.Duration, do func()) {
	kills := p.kills
	p.w.after(d, func() { p.run(kills, do) })
}

func (p *simProcess) run(kills int, do func()) {
	switch {
	case p.kills != kills || p.down:
	case p.w.now < p.until:
		p.held = append(p.held, func() { p.run(kills, do) })
	default:
		do()
		if p.idle != nil {
			p.idle()
		}
	}
}

// pause suspends the process, like SIGSTOP.
func (p *simProcess) pause(d time.Duration) {
	p.until = max(p.until, p.w.now+d)
	p.w.after(p.until-p.w.now, p.goOn)
}

func (p *simProcess) goOn() {
	if p.w.now < p.until {
		return
	}
	held := p.held
	p.held = nil
	for _, do := range held {
		do()
	}
}

// simClock is a pair of clocks that drift within their class. During a stall, as in a paused virtual machine, both stop and
// never catch up.
type simClock struct {
	w         *simWorld
	class     clock.Class
	boot, raw int64 // rates, ppm off
	from      time.Duration
	shown     clock.Reading
	stalled   bool
}

// newClock picks rates up to the bound, the extremes most often.
func (w *simWorld) newClock(class clock.Class) *simClock {
	bound := int64(class.Drift())
	rate := func() int64 {
		switch w.rand.IntN(3) {
		case 0:
			return -bound
		case 1:
			return bound
		default:
			return w.rand.Int64N(2*bound+1) - bound
		}
	}
	begin := time.Duration(w.rand.Int64N(int64(time.Hour)))
	c := &simClock{w: w, class: class, boot: rate(), raw: rate(), from: w.now, shown: clock.Reading{Boot: begin, Raw: 2 * begin}}
	if w.oneIn(2) {
		c.raw = c.boot
	}
	return c
}

// Now implements clock.Clock.
func (c *simClock) Now() clock.Reading {
	if c.stalled {
		return c.shown
	}
	d := c.w.now - c.from
	return clock.Reading{
		Boot: c.shown.Boot + d + time.Duration(int64(d)*c.boot/int64(clock.Million)),
		Raw:  c.shown.Raw + d + time.Duration(int64(d)*c.raw/int64(clock.Million)),
	}
}

// Class is what the clock is registered as.
func (c *simClock) Class() clock.Class { return c.class }

func (c *simClock) set(stalled bool) { c.shown, c.from, c.stalled = c.Now(), c.w.now, stalled }

// simPipe delivers one direction of a session in order. A partition holds back all messages until it heals.
type simPipe struct {
	from, to *simProcess
	kills    int // of the receiver
	last     time.Duration
	way      []simParcel
	stalled  bool
	broken   bool
}

type simParcel struct {
	at time.Duration
	do func()
}

func newSimPipe(from, to *simProcess) *simPipe { return &simPipe{from: from, to: to, kills: to.kills} }

func (p *simPipe) send(do func()) {
	w := p.from.w
	p.last = max(p.last, w.now+w.delay(p.from.host, p.to.host))
	p.way = append(p.way, simParcel{p.last, do})
	w.after(p.last-w.now, p.arrive)
}

// arrive delivers the messages that are due.
func (p *simPipe) arrive() {
	w := p.from.w
	for !p.broken && !p.stalled && len(p.way) > 0 && p.way[0].at <= w.now {
		if p.to.kills == p.kills && !p.to.down && w.now < p.to.until {
			p.to.held = append(p.to.held, p.arrive)
			return
		}
		if w.links[p.from.host][p.to.host].cut {
			p.stalled = true
			w.pipes = append(w.pipes, p)
			return
		}
		next := p.way[0]
		p.way = p.way[1:]
		p.to.run(p.kills, next.do)
	}
}

// heal removes all partitions and delays, and delivers the stalled messages.
func (w *simWorld) heal() {
	w.links = [simHosts][simHosts]simLink{}
	w.whole()
}

func (w *simWorld) whole() {
	stalled := w.pipes
	w.pipes = nil
	for _, p := range stalled {
		p.stalled = false
		w.after(w.delay(p.from.host, p.to.host), p.arrive)
	}
}

// simTrace holds the latest trace lines.
type simTrace struct{ lines []string }

// tracef adds a line to the trace, if tracing is on.
func (w *simWorld) tracef(format string, args ...any) {
	if w.trace != nil {
		w.trace.lines = append(w.trace.lines, fmt.Sprintf("%9.3fs  ", w.now.Seconds())+fmt.Sprintf(format, args...))
	}
}

// simTable is the only table; a changefeed's trigger has no rows.
const simTable = "t"

// simSetup returns the commands that initialize a cluster.
func simSetup(w *simWorld) []fsm.Command {
	policy := fsm.DefaultPolicy()
	policy.OperatorDeadlineMS, policy.CancelStuck, policy.FenceStuck, policy.FenceStuckMS = 1500, true, true, 1000
	spec := fsm.TableSpec{Schema: "public", Name: simTable, SplitKeys: []string{"h", "p"}}
	if w.oneIn(2) {
		spec.SplitKeys = spec.SplitKeys[:1]
	}
	cluster := []fsm.Command{
		&fsm.BeginTerm{Server: "s1"},
		&fsm.BeginGeneration{Generation: 7, Cluster: "sim", Why: fsm.GenerationBootstrap},
		&fsm.SetPolicy{Policy: policy},
		&fsm.AnnounceServer{Server: "s1", HighestLevel: fsm.HighestLevel},
		&fsm.SetFeatureLevel{Level: fsm.HighestLevel},
	}
	if w.group() != "" {
		return append(cluster, &fsm.CreateGroup{Name: w.group(), Shards: []string{"a", "b", "c", "d"}})
	}
	return append(cluster, &fsm.CreateChangefeed{Name: "feed", Source: "sim:", Sink: "sim:", SinkFenced: true, Tables: []fsm.TableSpec{spec}})
}

// newSimWorld returns a bootstrapped cluster whose servers and nodes are starting.
func newSimWorld(seed uint64, traced bool) *simWorld {
	w := &simWorld{seed: seed, rand: rand.New(rand.NewPCG(seed, 0x5eed)), timing: fence.FastTiming(), print: 0xcbf29ce484222325}
	if traced {
		w.trace = &simTrace{}
	}
	w.checker = newSimJudge(w)
	w.faults = &simFaults{style: simStyle(seed % 3), stall: seed%8 == 7}
	w.bad = []int{30, 200, 1000}[w.rand.IntN(3)]
	state, log := fsm.New(), []simEntry(nil)
	for i, c := range simSetup(w) {
		e := simEntry{term: 1, proposals: []fsm.Proposal{{Term: 1, Command: c}}}
		log = append(log, e)
		if v := state.Apply(fsm.Entry{Index: uint64(i + 1), Term: 1, Proposals: e.proposals}); !v[0].OK() {
			panic(fmt.Sprintf("%v: %+v", c.Kind(), v))
		}
		w.checker.entries = append(w.checker.entries, simVerdict{term: 1})
	}
	for i := range w.servers {
		s := w.newServer(i)
		s.log, s.term, s.disk = slices.Clone(log), 1, state.View()
		w.servers[i] = s
		s.boot()
		s.heard = -time.Hour // there has never been a leader
	}
	for i := range simNodes {
		w.nodes = append(w.nodes, w.newNode(simServers+i, w.nodeName(i)))
	}
	w.twin = w.newNode(simServers+simNodes, w.nodeName(0))
	w.twin.kills, w.twin.down = w.twin.kills+1, true
	w.nodes = append(w.nodes, w.twin)
	return w
}

const (
	// simFaultPhase is how long faults are injected, and simBound the deadline for converging afterwards.
	simFaultPhase = 6 * time.Second
	simBound      = 30 * time.Second
)

// run runs the schedule and returns the time to converge after the fault phase.
func (w *simWorld) run() (calm time.Duration) {
	defer w.close()
	defer func() {
		if p := recover(); p != nil {
			w.checker.violation("nothing panics: %v\n%s", p, debug.Stack())
		}
	}()
	w.after(w.between(600*time.Millisecond, 1500*time.Millisecond), func() { w.faults.begin(w) })
	if w.group() != "" {
		w.after(time.Second, w.requestForGroup)
	}
	if w.hasFailsafe() {
		w.store.claims = map[string][]simClaim{}
		w.outages()
		w.checker.permits()
	}
	w.until(simFaultPhase, nil)
	w.tracef("all faults are healed")
	w.faults.over = true
	if w.hasLeaderChurn() && w.checker.firstViolation == "" {
		w.churnLeaders()
	}
	w.healAll()
	began := w.now
	why := "nothing was checked"
	w.until(began+simBound, func() (ok bool) {
		ok, why = w.checker.converged()
		return ok
	})
	if w.checker.firstViolation == "" && why != "" {
		w.checker.violation("everything runs again when the faults have stopped: after %v %s", simBound, why)
	}
	calm = w.now - began
	if w.seed%7 == 3 && w.checker.firstViolation == "" {
		w.hungStop()
	}
	return calm
}

// hungStop moves a dispatcher off a node that never confirms the stop. The move must still finish: the node is fenced, and
// its work is reassigned when its lease expires.
func (w *simWorld) hungStop() {
	n := w.nodes[w.rand.IntN(simNodes)]
	if len(n.workers) == 0 {
		return
	}
	x := n.workers[0]
	x.hangs = true
	w.tracef("%s will never confirm that %v has stopped", n, x.pair)
	to := w.nodes[(n.host-simServers+1)%simNodes].name
	w.request(&fsm.AdmitOperator{Op: fsm.OpMove, Dispatcher: x.pair.Dispatcher, FromAny: true, To: to})
	w.until(w.now+100*time.Millisecond, nil)
	why := ""
	w.until(w.now+simBound, func() (ok bool) {
		ok, why = w.checker.converged()
		return ok
	})
	if w.checker.firstViolation == "" && why != "" {
		w.checker.violation("everything runs again when the faults have stopped: after %v %s", simBound, why)
	}
}

// hasLeaderChurn reports whether this schedule has a phase of leader changes without other faults.
func (w *simWorld) hasLeaderChurn() bool { return w.seed%5 == 4 }

// churnLeaders keeps every term shorter than a lease while a node is dead. The node must still expire, because at most the
// first election restarts the wait. Ten terms suffice: the one in which it died, two in which each of the three servers waits for it
// to reconnect, and three for the expiry, whose entry may be lost with its term.
func (w *simWorld) churnLeaders() {
	w.healAll()
	dead := w.nodes[w.rand.IntN(simNodes)]
	w.until(w.now+2*time.Second, nil)
	inc := dead.inc
	if inc == 0 || dead.down || w.checker.firstViolation != "" {
		return
	}
	dead.kill()
	_, gone := w.checker.gone[inc]
	const terms = 10
	// An election can outlast a round, which then ends no term.
	for round, ended := 0, 0; round < terms || (ended < terms && !w.checker.gone[inc] && round < 10*terms); round++ {
		for _, s := range w.servers {
			if s.leads {
				s.stepDown("")
				ended++
			}
		}
		w.until(w.now+w.between(500*time.Millisecond, 900*time.Millisecond), nil)
	}
	if expired := w.checker.gone[inc]; !expired && !gone && w.checker.firstViolation == "" {
		w.checker.violation("a dead node expires although leaders keep changing: %v of %s has not after %d terms", inc, dead.name, terms)
	}
}

// until runs until end, or until done returns true.
func (w *simWorld) until(end time.Duration, done func() bool) {
	const every = 100 * time.Millisecond
	look := w.now + every
	for w.checker.firstViolation == "" && w.queue[0].at <= end {
		w.step()
		if done != nil && w.now >= look {
			if done() {
				return
			}
			look = w.now + every
		}
	}
}

// healAll restarts all processes and heals all links.
func (w *simWorld) healAll() {
	w.heal()
	for _, s := range w.servers {
		w.restore(s)
	}
	if !w.twin.down {
		w.twin.kill()
	}
	for _, n := range w.nodes[:simNodes] {
		w.revive(n)
	}
}

func (w *simWorld) close() {
	for _, s := range w.servers {
		s.end()
	}
}
