package worker

import (
	"cmp"
	"slices"
	"sync/atomic"
	"time"

	"github.com/weir-project/weir/dispatcher/session"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/node/noderuntime"
)

// This file has an incarnation's exchange with the leader about its group's barriers; arrive.go has what each shard does.
//
// A worker can have thousands of shards, and each message with news costs a log entry. Arrivals are therefore collected, and sent
// together when the last shard has arrived. If some are late, the others are sent after a while, so that the status names the right ones.
//
// The leader says how a barrier has ended in an order, but only for the newest one, and only once. The response to a report says the
// same, so a worker that waits keeps reporting, and needs no message to arrive.

const (
	// gatherFor is how long arrivals wait for those of the worker's other shards. It is also the time between retransmissions.
	gatherFor = time.Second
	// retrySoon applies to a shard that the cluster does not know to be running yet.
	retrySoon = 100 * time.Millisecond
	// maxArrivals limits a message, which must not delay heartbeats.
	maxArrivals = 2_000
	// maxArrivalBytes does the same for large values.
	maxArrivalBytes = maxArrivals * fsm.MaxArrivalValueAtLevel8
	// maxFinds leaves room for the other reports in the 16 that a message may have.
	maxFinds = 8
)

// knownBarrier is one barrier, as far as the incarnation knows it.
type knownBarrier struct {
	fsm.BarrierNotice

	superseded chan struct{} // closed when a later barrier is known
	ended      chan struct{} // closed when canceled is set
	canceled   bool

	// late has the only shards that are asked until widened is closed; see fsm/group_rounds.go. It does not change.
	late    []fsm.Pair
	widened chan struct{} // also closed when a later barrier is known

	// Guarded by the incarnation's lock.
	waiters    map[session.Pair]*waiter
	uncounted  int           // waiters whose arrival the leader has not confirmed
	reportAt   time.Duration // when the waiters are next reported
	permission uint64        // of the latest write order
	delayed    string        // a barrier in the stream, from which a shard has come to this one
	// written is the report of a successful action.
	written *fsm.BarrierReport
}

// waiter is a shard that has arrived.
type waiter struct {
	value      string
	serverRuns string
	counted    bool
	orders     chan *fsm.BarrierOrder // has a capacity of one
}

// search is a request to open a barrier that shards have found in their streams.
type search struct {
	finders map[session.Pair]bool
	// isUncommitted means that the store lacks the commit of the barrier's action.
	isUncommitted bool
	reportAt      time.Duration
	answered      chan struct{} // closed when it turns out that the barrier has ended, and answer is set
	answer        fsm.Reason
}

// sentReport remembers what the answers to one report are about.
type sentReport struct {
	knownBarrier *knownBarrier
	report       fsm.BarrierReport
}

// barriers is guarded by the incarnation's lock, except for newest.
type barriers struct {
	inc  *noderuntime.Incarnation
	node *noderuntime.Node

	newest   atomic.Pointer[knownBarrier]
	awaited  map[*knownBarrier]bool
	searches map[string]*search
	shards   map[session.Pair]*Shard
	// requested names the latest barriers that are neither checkpoints nor from a stream. A handler may arrive after one has ended.
	requested []string

	// One message is in flight at a time.
	seq      uint64
	inFlight []sentReport
	sentAt   time.Duration
}

func newBarriers(node *noderuntime.Node, inc *noderuntime.Incarnation) *barriers {
	b := &barriers{inc: inc, node: node, awaited: map[*knownBarrier]bool{}, searches: map[string]*search{}, shards: map[session.Pair]*Shard{}}
	none := newKnownBarrier(fsm.BarrierNotice{}, nil)
	close(none.ended)
	b.newest.Store(none)
	return b
}

func newKnownBarrier(n fsm.BarrierNotice, late []fsm.Pair) *knownBarrier {
	m := &knownBarrier{
		BarrierNotice: n, late: late, waiters: map[session.Pair]*waiter{},
		superseded: make(chan struct{}), ended: make(chan struct{}), widened: make(chan struct{}),
	}
	if len(late) == 0 {
		m.widen()
	}
	return m
}

// widen reports whether it has changed anything.
func (m *knownBarrier) widen() bool {
	wasNarrow := !isClosed(m.widened)
	if wasNarrow {
		close(m.widened)
	}
	return wasNarrow
}

// nextChange returns a channel that is closed when a shard that is not asked may be. Call it before asks.
func (m *knownBarrier) nextChange() <-chan struct{} {
	if isClosed(m.widened) {
		return m.superseded
	}
	return m.widened
}

func (m *knownBarrier) isOpen() bool { return !isClosed(m.ended) }

func (m *knownBarrier) hasNothingToReport() bool { return len(m.waiters) == 0 && m.written == nil }

// forgetWritten keeps the report of a later permission, which another shard of the worker may have got meanwhile.
func (m *knownBarrier) forgetWritten(permission uint64) {
	if m.written != nil && m.written.Permission == permission {
		m.written = nil
	}
}

// asks reports whether a shard should arrive at its next clean point.
func (m *knownBarrier) asks(shard fsm.DispatcherID) bool {
	isIncluded := isClosed(m.widened) || slices.Contains(m.late, fsm.Pair{Dispatcher: shard})
	return m.Action == fsm.ActionArrive && m.isOpen() && isIncluded
}

// learn returns the barrier that an order is about, or nil if a later one is known. Orders never go back, so that is only a precaution.
func (b *barriers) learn(n fsm.BarrierNotice, late []fsm.Pair) *knownBarrier {
	old := b.newest.Load()
	switch order := cmp.Or(cmp.Compare(n.Key.Changefeed, old.Key.Changefeed), n.Key.At.Compare(old.Key.At)); {
	case order == 0:
		if n.Action == fsm.ActionArrive && len(late) == 0 && old.widen() {
			b.offer(old)
		}
		return old
	case order < 0:
		return nil
	}
	m := newKnownBarrier(n, late)
	if n.Action == fsm.ActionArrive && !n.Checkpoint {
		b.requested = append(b.requested[max(len(b.requested)-fsm.KeptGroupBarriers, 0):], n.Name)
	}
	b.newest.Store(m)
	close(old.superseded)
	old.widen()
	old.reportAt = 0 // it has ended, and the response will say how
	b.offer(m)
	return m
}

func (b *barriers) offer(m *knownBarrier) {
	for _, s := range b.shards {
		s.offer(m)
	}
}

// wasRequested takes the incarnation's lock.
func (b *barriers) wasRequested(name string) bool {
	b.inc.Lock()
	defer b.inc.Unlock()
	return slices.Contains(b.requested, name)
}

// join is called for each new placement. It returns the barrier at which the shard must be held, if any.
func (b *barriers) join(s *Shard) *knownBarrier {
	b.shards[s.placement.Pair] = s
	notice := s.Work().Barrier
	if notice.Action == 0 {
		return nil
	}
	if m := b.learn(notice, nil); notice.Action == fsm.ActionHold {
		return m
	}
	return nil
}

func (b *barriers) obey(o *fsm.BarrierOrder) {
	var late []fsm.Pair
	if o.Action == fsm.ActionArrive {
		late = o.Pairs
	}
	m := b.learn(fsm.BarrierNotice{Key: o.Key, Name: o.Name, Action: o.Action, Checkpoint: o.Checkpoint}, late)
	switch {
	case m == nil:
	case o.Action == fsm.ActionPass || o.Action == fsm.ActionCancel:
		b.end(m, o.Action == fsm.ActionCancel)
	case o.Action == fsm.ActionWrite && o.Permission > m.permission && len(o.Pairs) == 1:
		if s := b.shards[o.Pairs[0]]; s != nil && o.Checkpoint {
			m.permission = o.Permission
			s.actBeside(m, o)
		} else if w := m.waiters[o.Pairs[0]]; w != nil && len(w.orders) == 0 {
			m.permission = o.Permission
			w.orders <- o
		}
	}
}

func (b *barriers) end(m *knownBarrier, canceled bool) {
	if !m.isOpen() {
		return
	}
	m.canceled = canceled
	close(m.ended)
	delete(b.awaited, m)
	for _, found := range b.searches { // this is their turn, before the interval's next checkpoint
		found.reportAt = 0
		b.inc.Wake()
	}
	if m == b.newest.Load() {
		b.offer(m)
	}
}

// noteDelayed asks for the next turn for a barrier in the stream. It takes the incarnation's lock.
func (b *barriers) noteDelayed(m *knownBarrier, name string) {
	b.inc.Lock()
	defer b.inc.Unlock()
	m.delayed = name
}

// addWaiter takes the incarnation's lock.
func (b *barriers) addWaiter(m *knownBarrier, s *Shard, value string) *waiter {
	w := &waiter{value: value, serverRuns: s.serverRuns.joined(), orders: make(chan *fsm.BarrierOrder, 1)}
	b.inc.Lock()
	defer b.inc.Unlock()
	if !m.isOpen() {
		return w
	}
	first := len(m.waiters) == 0
	if first {
		m.reportAt = b.node.Elapsed() + gatherFor
	}
	m.waiters[s.placement.Pair], b.awaited[m] = w, true
	m.uncounted++
	s.offer(b.newest.Load())
	if b.hurry(m) || first {
		b.inc.Wake()
	}
	return w
}

// hurry makes the report due if there is nothing to wait for.
func (b *barriers) hurry(m *knownBarrier) bool {
	complete := m.uncounted > 0 && len(m.waiters) >= len(b.shards)
	isLate := m.uncounted > 0 && !isClosed(m.widened)
	if complete || isLate || isClosed(m.superseded) {
		m.reportAt = 0
	}
	return m.reportAt == 0
}

// leave is called when a placement has ended.
func (b *barriers) leave(pair session.Pair) {
	delete(b.shards, pair)
	for m := range b.awaited {
		if w := m.waiters[pair]; w != nil && !w.counted {
			m.uncounted--
		}
		delete(m.waiters, pair)
		if m.hasNothingToReport() {
			delete(b.awaited, m)
		}
		b.hurry(m)
	}
}

// reportWritten takes the incarnation's lock.
func (b *barriers) reportWritten(m *knownBarrier, o *fsm.BarrierOrder, action *Action) {
	what := fsm.BarrierReportWritten
	switch hasNamesake := action.HasNamesake.Load(); {
	case action.StoreRestarted.Load():
		what = fsm.BarrierReportStoreRestarted
	case hasNamesake && o.Token == 0: // a cluster below feature level 9 knows only this encoding
		what = fsm.BarrierReportNotBegun
	case hasNamesake:
		what = fsm.BarrierReportAlreadyCommitted
	}
	b.inc.Lock()
	defer b.inc.Unlock()
	if o.Permission < m.permission { // the action of a checkpoint can outlast its shard
		return
	}
	m.written, m.reportAt = &fsm.BarrierReport{Key: m.Key, What: what, Pairs: o.Pairs, Permission: o.Permission}, 0
	if m.isOpen() { // no shard of this worker may have arrived at a checkpoint
		b.awaited[m] = true
	}
	b.inc.Wake()
}

// seek asks the leader to open a barrier until stop is called. Both take the incarnation's lock.
func (b *barriers) seek(name string, pair session.Pair, isUncommitted bool) (found *search, stop func()) {
	b.inc.Lock()
	defer b.inc.Unlock()
	found = b.searches[name]
	if found == nil {
		found = &search{finders: map[session.Pair]bool{}, isUncommitted: isUncommitted, answered: make(chan struct{})}
		b.searches[name] = found
		b.inc.Wake()
	}
	found.finders[pair] = true
	return found, func() {
		b.inc.Lock()
		defer b.inc.Unlock()
		delete(found.finders, pair)
		if len(found.finders) == 0 && b.searches[name] == found {
			delete(b.searches, name)
		}
	}
}

// resend is called when messages may have been lost.
func (b *barriers) resend() {
	b.inFlight = nil
	for m := range b.awaited {
		m.reportAt = 0
	}
	for _, found := range b.searches {
		found.reportAt = 0
	}
}

// due returns the next message, if any, and the time until it should be called again. It takes the incarnation's lock.
func (b *barriers) due(longest time.Duration) (message *session.BarrierReport, wait time.Duration) {
	b.inc.Lock()
	defer b.inc.Unlock()
	if len(b.awaited)+len(b.searches) == 0 {
		return nil, longest
	}
	// The runtime takes a wait of a whole heartbeat period to mean that nothing is pending.
	now, wait := b.node.Elapsed(), longest/2
	if b.inFlight != nil && now < b.sentAt+gatherFor {
		return nil, min(wait, b.sentAt+gatherFor-now)
	}
	b.inFlight = nil
	for m := range b.awaited {
		if m.reportAt <= now {
			b.inFlight, m.reportAt = append(b.inFlight, sentReport{m, m.report()}), now+gatherFor
		}
		wait = min(wait, m.reportAt-now)
	}
	for name, found := range b.searches {
		if found.reportAt <= now && len(b.inFlight) < maxFinds {
			b.inFlight, found.reportAt = append(b.inFlight, sentReport{report: found.report(name, b.newest.Load())}), now+gatherFor
		}
	}
	if b.inFlight == nil {
		return nil, wait
	}
	b.seq, b.sentAt = b.seq+1, now
	message = &session.BarrierReport{Seq: b.seq}
	for i := range b.inFlight {
		message.Reports = append(message.Reports, b.inFlight[i].report)
	}
	return message, wait
}

// report returns the outcome of the action, or else the new arrivals. If there are none, it repeats one, only to get a response.
func (m *knownBarrier) report() fsm.BarrierReport {
	if m.written != nil {
		return *m.written
	}
	r := fsm.BarrierReport{Key: m.Key, What: fsm.BarrierReportWaiting, Name: m.delayed}
	bytes := 0
	for pair, w := range m.waiters {
		if !w.counted || m.uncounted == 0 {
			r.Pairs, r.Values, r.ServerRuns = append(r.Pairs, pair), append(r.Values, w.value), append(r.ServerRuns, w.serverRuns)
			bytes += len(w.value) + len(w.serverRuns)
		}
		if len(r.Pairs) == min(max(m.uncounted, 1), maxArrivals) || bytes >= maxArrivalBytes {
			break
		}
	}
	return r
}

func (s *search) report(name string, newest *knownBarrier) fsm.BarrierReport {
	r := fsm.BarrierReport{What: fsm.BarrierReportFound, Name: name}
	if s.isUncommitted {
		r.Key = newest.Key
	}
	for pair := range s.finders {
		r.Pairs = []fsm.Pair{pair}
		break
	}
	return r
}

// isFull reports whether further arrivals may have been left for the next message.
func isFull(r *fsm.BarrierReport) bool {
	bytes := 0
	for i, value := range r.Values {
		bytes += len(value) + len(r.ServerRunsOf(i))
	}
	return len(r.Pairs) == maxArrivals || bytes >= maxArrivalBytes
}

// receive takes the incarnation's lock.
func (b *barriers) receive(a *session.BarrierAnswer) {
	b.inc.Lock()
	defer b.inc.Unlock()
	if a.Seq != b.seq {
		return
	}
	answers := a.Answers
	for i := range b.inFlight {
		sent := &b.inFlight[i]
		if len(answers) < len(sent.report.Pairs) {
			break
		}
		for j, pair := range sent.report.Pairs {
			b.handleAnswer(sent, pair, answers[j])
		}
		answers = answers[len(sent.report.Pairs):]
		if m := sent.knownBarrier; m != nil && isFull(&sent.report) {
			m.reportAt = 0
		}
	}
	b.inFlight = nil
	b.inc.Wake()
}

func (b *barriers) handleAnswer(sent *sentReport, pair session.Pair, answer fsm.Reason) {
	m, hasEnded := sent.knownBarrier, answer == fsm.BarrierPass || answer == fsm.BarrierCanceled
	switch {
	case m == nil:
		if found := b.searches[sent.report.Name]; found != nil && (hasEnded || answer == fsm.BarrierUnwritten) {
			found.answer = answer
			close(found.answered)
			delete(b.searches, sent.report.Name)
		}
	case hasEnded || answer == fsm.BarrierForget:
		b.end(m, answer != fsm.BarrierPass)
	case sent.report.What != fsm.BarrierReportWaiting:
		if answer != fsm.ReportCounted { // the placement has ended, and another runs the action
			m.forgetWritten(sent.report.Permission)
		}
		if m.hasNothingToReport() {
			delete(b.awaited, m)
		}
	case answer == fsm.BarrierRetry:
		m.reportAt = min(m.reportAt, b.node.Elapsed()+retrySoon)
	default: // a stale placement is stopped, and repeating its arrival would not help
		if w := m.waiters[pair]; w != nil && !w.counted {
			w.counted = true
			m.uncounted--
		}
	}
}
