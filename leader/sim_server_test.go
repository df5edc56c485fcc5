package leader

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/weir-project/weir/fence"
	"github.com/weir-project/weir/fence/clock"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/leader/scheduler"
)

// simServer is a simulated Raft replica with the real state machine and, while it is the leader, the real control loops.
type simServer struct {
	simProcess

	// On disk.
	term uint64
	log  []simEntry // index i is at i-1
	disk *fsm.View  // the newest snapshot

	// In memory.
	commit, applied int
	state           *fsm.State
	view            *fsm.View // cached; nil if outdated
	appends         *fence.Appends
	heard           time.Duration // last contact with a leader
	patience        time.Duration // election timeout
	leads           bool
	match           [simServers]int
	pending         map[int]*simProposal

	// Leader state.
	activeTerm *leaderTerm
	ctx        context.Context //nolint:containedctx // of the term
	cancel     context.CancelFunc
	counters   counters
	cfg        Config
	tasks      []*simTask
	ready      []*simTask
	running    *simTask
	sessions   []*simSession
}

// simEntry is a log entry, and when its leader appended it.
type simEntry struct {
	term      uint64
	at        time.Duration
	proposals []fsm.Proposal
}

// simProposal waits for its entry to be applied. It gets one response.
type simProposal struct {
	answer func([]fsm.Verdict, error)
	prefix int // the number of ticks before it in its entry
}

func (p *simProposal) end(v []fsm.Verdict, err error) {
	if p.answer != nil {
		answer := p.answer
		p.answer = nil
		answer(v, err)
	}
}

func (w *simWorld) newServer(id int) *simServer {
	s := &simServer{w: w, host: id, clock: w.newClock(clock.BootRaw), disk: fsm.New().View()}
	s.idle = s.settle
	s.boot()
	return s
}

func (s *simServer) name() fsm.ServerID { return fsm.ServerID(fmt.Sprintf("s%d", s.host+1)) }

// boot starts the process from its disk.
func (s *simServer) boot() {
	s.down, s.until, s.held = false, 0, nil
	s.state, s.view = s.disk.Fork(), nil
	s.applied = int(s.disk.Meta().Index)
	s.commit = s.applied
	s.appends = fence.NewAppendsKeeping(256)
	if len(s.log) > 0 {
		s.appends.Learn(uint64(len(s.log)), s.clock.Now())
	}
	s.leads, s.pending, s.heard, s.activeTerm = false, nil, s.w.now, nil
	s.patience = s.w.between(300*time.Millisecond, 600*time.Millisecond)
	s.cfg = Config{
		Proposer: s, Confirm: s.confirm, Viewer: s, Appends: s.appends, Clock: s.clock, Timers: simTimers{s}, Timing: s.w.timing,
		Limits: scheduler.DefaultLimits(), StepDown: s.stepDown, Logger: hclog.NewNullLogger(),
		LeaderAddress: func() string { return "" }, WallMS: func() int64 { return 0 },
	}
	s.on(s.w.upTo(50*time.Millisecond), s.poll)
}

// crash ends the process and loses its volatile state.
func (s *simServer) crash() {
	s.w.tracef("%s crashes", s.name())
	s.end()
	s.disk = s.View()
	s.down = true
	s.kills++
}

// end tears down the process without notifying its peers.
func (s *simServer) end() {
	if s.activeTerm != nil {
		s.cancel()
		s.activeTerm = nil
	}
	for _, t := range s.tasks {
		s.halt(t)
	}
	s.tasks, s.ready, s.sessions = nil, nil, nil
}

// settle runs everything that the last event has unblocked.
func (s *simServer) settle() {
	for busy := true; busy; {
		busy = len(s.ready) > 0
		for len(s.ready) > 0 {
			i := s.w.rand.IntN(len(s.ready))
			t := s.ready[i]
			s.ready = slices.Delete(s.ready, i, i+1)
			s.resume(t)
			if s.w.oneIn(2) { // the senders may run first
				s.send()
			}
		}
		if s.activeTerm != nil && len(s.activeTerm.kicked) > 0 {
			for _, t := range s.tasks {
				if t.byKick && t.waits && t.ctx == s.ctx {
					t.wake()
					t.kicked, busy = true, true
				}
			}
		}
		busy = s.send() || busy
	}
}

// send advances the sessions and reports whether any made progress.
func (s *simServer) send() (did bool) {
	for _, x := range s.sessions {
		did = x.settle() || did
	}
	return did
}

// View implements Viewer.
func (s *simServer) View() *fsm.View {
	if s.view == nil {
		s.view = s.state.View()
	}
	return s.view
}

var (
	errSimNotLeader = errors.New("not the leader")
	errSimUnknown   = errors.New("outcome unknown")
)

// ProposeTick implements Proposer.
func (s *simServer) ProposeTick(ctx context.Context, p ...fsm.Proposal) ([]fsm.Verdict, error) {
	return s.Propose(ctx, p...)
}

// Propose implements Proposer: the task waits until the entry has been applied, or for half a lease.
func (s *simServer) Propose(_ context.Context, proposals ...fsm.Proposal) (verdicts []fsm.Verdict, err error) {
	k := s.running
	err = errSimUnknown
	p := &simProposal{answer: func(v []fsm.Verdict, e error) {
		verdicts, err = v, e
		k.wake()
	}}
	s.on(s.w.timing.StepDownAfter(), func() { p.end(nil, errSimUnknown) })
	switch {
	case proposals[0].Command.Kind() == fsm.KindExpireNode && s.w.faults.onQueuedExpiry != nil:
		s.w.after(0, s.w.faults.onQueuedExpiry)
		s.w.faults.onQueuedExpiry = nil
		s.on(s.w.between(300*time.Millisecond, 450*time.Millisecond), func() { s.append(p, proposals) })
	case s.w.oneIn(6): // it waits in a queue
		s.on(s.w.upTo(20*time.Millisecond), func() { s.append(p, proposals) })
	case proposals[0].Command.Kind() == fsm.KindExpireNode && !s.w.faults.over && s.w.oneIn(3): // ticks and quorum checks overtake a long queue
		s.on(s.w.upTo(400*time.Millisecond), func() { s.append(p, proposals) })
	case !s.append(p, proposals):
		return nil, errSimNotLeader
	}
	k.wait()
	return verdicts, err
}

// confirm implements Config.Confirm. With three servers, one response in the term completes a majority.
func (s *simServer) confirm(_ context.Context, term uint64) (err error) {
	if !s.leads || s.term != term {
		return errSimNotLeader
	}
	k, began := s.running, s.w.now
	err = errSimUnknown
	p := &simProposal{answer: func(_ []fsm.Verdict, e error) {
		err = e
		k.wake()
	}}
	s.on(s.w.timing.StepDownAfter(), func() { p.end(nil, errSimUnknown) })
	for _, f := range s.w.servers {
		if f == s {
			continue
		}
		s.post(f, func() {
			f.newTerm(term)
			if f.term != term {
				return
			}
			f.post(s, func() {
				s.w.checker.confirmed[term] = max(s.w.checker.confirmed[term], began)
				p.end(nil, nil)
			})
		})
	}
	k.wait()
	return err
}

// append appends an entry only under the term in which it was proposed.
func (s *simServer) append(p *simProposal, proposals []fsm.Proposal) bool {
	if !s.leads || proposals[0].Term != s.term {
		p.end(nil, errSimNotLeader)
		return false
	}
	if r := s.activeTerm; r != nil && r.term == s.term {
		prefix := r.pendingTicks()
		p.prefix, proposals = len(prefix), append(prefix, proposals...)
	}
	s.pending[len(s.log)+1] = p
	s.store([]simEntry{{term: s.term, at: s.w.now, proposals: proposals}})
	s.match[s.host] = len(s.log)
	s.replicate()
	return true
}

// request mirrors the API's handling of a command.
func (s *simServer) request(by string, c fsm.Command, answer func(fsm.Verdict, error)) {
	if s.activeTerm == nil || !s.leads {
		answer(fsm.Verdict{}, errSimNotLeader)
		return
	}
	s.append(&simProposal{answer: func(v []fsm.Verdict, err error) {
		if err != nil {
			answer(fsm.Verdict{}, err)
			return
		}
		answer(v[0], nil)
	}}, []fsm.Proposal{{Term: s.term, By: by, Command: c}})
}

// store appends received entries and records the time, as the log store does.
func (s *simServer) store(entries []simEntry) {
	first := uint64(len(s.log) + 1)
	s.log = append(s.log, entries...)
	s.appends.NoteAppends(first, uint64(len(s.log)), s.clock.Now())
}

// post sends a message between replicas, with delay and loss.
func (s *simServer) post(to *simServer, do func()) {
	w := s.w
	if w.links[s.host][to.host].cut || w.oneIn(100) {
		return
	}
	to.on(w.delay(s.host, to.host), func() {
		if !w.links[s.host][to.host].cut {
			do()
		}
	})
}

func (s *simServer) replicate() {
	term, commit, entries := s.term, s.commit, slices.Clip(s.log)
	for _, f := range s.w.servers {
		if f != s {
			s.post(f, func() { f.follow(s, term, entries, commit) })
		}
	}
}

// follow handles, on a follower, a message that carries the leader's whole log.
func (s *simServer) follow(from *simServer, term uint64, entries []simEntry, commit int) {
	if term < s.term {
		return
	}
	s.newTerm(term)
	s.heard = s.w.now
	i := min(s.commit, len(entries)) // committed entries are the same everywhere
	for i < len(entries) && i < len(s.log) && s.log[i].term == entries[i].term {
		i++
	}
	if i < len(entries) {
		if i < len(s.log) {
			s.log = append(make([]simEntry, 0, 2*len(entries)), s.log[:i]...) // messages in flight share the old slice
		}
		s.store(entries[i:])
	}
	s.commit = max(s.commit, min(commit, len(entries)))
	s.apply()
	n := len(entries)
	s.post(from, func() { from.matched(s.host, term, n) })
}

func (s *simServer) matched(id int, term uint64, n int) {
	if s.term != term || !s.leads {
		return
	}
	s.heard = s.w.now
	s.match[id] = max(s.match[id], n)
	m := s.match
	slices.Sort(m[:])
	if c := m[simServers/2]; c > s.commit && s.log[c-1].term == s.term {
		s.commit = c
		s.apply()
	}
}

func (s *simServer) apply() {
	for s.applied < s.commit {
		s.applied++
		e := &s.log[s.applied-1]
		verdicts := s.state.Apply(fsm.Entry{Index: uint64(s.applied), Term: e.term, Proposals: e.proposals})
		s.view = nil
		s.w.checker.applied(s, s.applied, e, verdicts)
		if p := s.pending[s.applied]; p != nil {
			delete(s.pending, s.applied)
			p.end(verdicts[p.prefix:], nil)
		}
		if _, begins := e.proposals[0].Command.(*fsm.BeginTerm); begins && s.leads && e.term == s.term {
			s.startTerm()
		}
	}
	for _, t := range s.tasks {
		if t.byKick && t.waits {
			t.wakeIn(s.w.upTo(reconcileEvery), t.parks) // the state has changed
			break
		}
	}
}

// newTerm learns of a term.
func (s *simServer) newTerm(term uint64) {
	if term > s.term {
		s.term = term
		s.deposed()
	}
}

// deposed ends leadership, leaving the outcome of pending proposals unknown. The control loops keep running until they are
// notified a little later.
func (s *simServer) deposed() {
	if !s.leads {
		return
	}
	s.leads = false
	s.heard = s.w.now
	for _, index := range sortedKeys(s.pending) {
		s.pending[index].end(nil, errSimUnknown)
	}
	s.pending = nil
	r := s.activeTerm
	s.on(s.w.upTo(300*time.Millisecond), func() {
		if s.activeTerm == r {
			s.endTerm()
		}
	})
}

func sortedKeys[V any](m map[int]V) []int {
	keys := make([]int, 0, len(m))
	for k := range m {
		keys = append(keys, k)
	}
	slices.Sort(keys)
	return keys
}

// startTerm starts the control loops once the term's first entry is applied.
func (s *simServer) startTerm() {
	s.endTerm()
	r, err := newLeaderTerm(&s.cfg, &s.counters, newDeclarations(), s.term)
	if err != nil {
		panic(err)
	}
	s.activeTerm = r
	s.ctx, s.cancel = context.WithCancel(context.Background())
	r.fresh()
	ctx := s.ctx
	for _, loop := range r.loops() {
		s.start(func() {
			if err := loop(ctx); err != nil && s.activeTerm == r {
				s.on(0, s.endTerm)
			}
		})
	}
	s.w.tracef("%s leads in term %d", s.name(), s.term)
	s.w.faults.maybeInject(s.w, onTerm)
}

// endTerm stops the control loops and closes the sessions.
func (s *simServer) endTerm() {
	if s.activeTerm == nil {
		return
	}
	s.cancel()
	s.activeTerm.close()
	for _, t := range s.tasks {
		t.wake()
	}
	s.settle()
	s.activeTerm, s.sessions = nil, nil
}

// stepDown is called by the loop when its ticks are not applied.
func (s *simServer) stepDown(string) {
	s.w.tracef("%s steps down", s.name())
	s.on(s.w.upTo(10*time.Millisecond), func() {
		s.deposed()
		s.patience = s.w.between(600*time.Millisecond, 900*time.Millisecond)
	})
}

// poll periodically checks for a leader, and campaigns if there is none.
func (s *simServer) poll() {
	s.on(50*time.Millisecond, s.poll)
	if s.leads {
		s.replicate()
		return
	}
	if s.w.now-s.heard < s.patience {
		return
	}
	s.patience = s.w.between(300*time.Millisecond, 600*time.Millisecond)
	s.heard = s.w.now
	s.campaign()
}

// campaign collects votes instantly from reachable servers that have no leader and no newer log.
func (s *simServer) campaign() {
	voters, term := []*simServer{s}, s.term
	for _, o := range s.w.servers {
		cut := s.w.links[s.host][o.host].cut || s.w.links[o.host][s.host].cut
		if o == s || cut || o.down || s.w.now < o.until || o.leads || s.w.now-o.heard < 250*time.Millisecond || o.newerThan(s) {
			continue
		}
		voters = append(voters, o)
		term = max(term, o.term)
	}
	if len(voters) <= simServers/2 {
		return
	}
	term++
	for _, v := range voters {
		v.newTerm(term)
	}
	s.lead()
}

func (s *simServer) newerThan(o *simServer) bool {
	mine, theirs := s.lastTerm(), o.lastTerm()
	return mine > theirs || mine == theirs && len(s.log) > len(o.log)
}

func (s *simServer) lastTerm() uint64 {
	if len(s.log) == 0 {
		return 0
	}
	return s.log[len(s.log)-1].term
}

func (s *simServer) lead() {
	s.leads, s.match, s.pending = true, [simServers]int{}, map[int]*simProposal{}
	s.append(&simProposal{}, []fsm.Proposal{{Term: s.term, Command: &fsm.BeginTerm{Server: s.name()}}})
}
