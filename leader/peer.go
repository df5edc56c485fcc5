package leader

import (
	"cmp"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/weir-project/weir/dispatcher/session"
	"github.com/weir-project/weir/fence"
	"github.com/weir-project/weir/fence/clock"
	"github.com/weir-project/weir/fsm"
)

func compare(a, b fsm.Incarnation) int { return cmp.Compare(a, b) }

// peer holds what the leader knows about one incarnation beyond the replicated state, mostly from its latest heartbeat. It
// outlives sessions and is discarded with the term.
type peer struct {
	inc          fsm.Incarnation
	schemes      atomic.Pointer[session.Schemes] // of the newest session
	leaving      atomic.Bool                     // the node has reported that it is shutting down
	firstChecked atomic.Bool                     // its first checks have been started
	isWorker     atomic.Bool                     // known from its first heartbeat on
	works        atomic.Bool                     // as in its latest heartbeat
	lease        atomic.Int64                    // a time.Duration, likewise
	handover     handover
	traffic      atomic.Pointer[session.Traffic]
	watchers     atomic.Pointer[session.Watchers]

	mu           sync.Mutex
	session      *nodeSession // nil while disconnected
	heard        bool
	heardAt      clock.Reading
	firstHeardAt clock.Reading
	acked        bool
	ackedAt      clock.Reading // when the latest acknowledged heartbeat was captured
	period       time.Duration // between heartbeats, as that ack has requested
	closedAt     clock.Reading // when the latest session ended
	openAt       clock.Reading // of the latest heartbeat with an open gate, or else of the first
	gateOpen     bool
	gateReason   string
	setEqual     bool
	mismatch     hashMismatch
	progress     map[fsm.DispatcherID]progressSample
	lostState    session.Progress              // see liveness.Contact
	stalled      map[fsm.DispatcherID]struct{} // see noteStall
	rates        rates
	runningSets  []session.RunningSet // sorted by changefeed
	dispatchers  uint32               // size of the running set
	empty        bool                 // draining, with no placements according to both the heartbeat and the state

	history *setHistory // has its own lock
}

// progressSample is a placement's latest progress and its arrival time.
type progressSample struct {
	session.Progress
	at clock.Reading
}

func newPeer(inc fsm.Incarnation) *peer {
	return &peer{
		inc: inc, progress: make(map[fsm.DispatcherID]progressSample), stalled: make(map[fsm.DispatcherID]struct{}),
		rates: newRates(), history: newSetHistory(),
	}
}

// hashMismatch records since when the node's set hash has differed from the state's.
type hashMismatch struct {
	active bool
	since  clock.Reading
}

// connect makes k the current session and returns the previous one, if any.
func (c *peer) connect(k *nodeSession) (old *nodeSession) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.schemes.Store(k.hello.Schemes)
	old, c.session = c.session, k
	c.mismatch = hashMismatch{}
	return old
}

func (c *peer) disconnect(k *nodeSession, now clock.Reading) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.session == k {
		c.session, c.closedAt = nil, now
	}
}

// sinceLastSeen returns the time since the session ended, or since the latest heartbeat if the session seems to be open.
func (c *peer) sinceLastSeen(now clock.Reading) (time.Duration, bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.session == nil {
		return clock.MinElapsed(c.closedAt, now), true
	}
	return clock.MinElapsed(c.heardAt, now), c.heard
}

// sinceOpen returns for how long the node has not reported a lease.
func (c *peer) sinceOpen(now clock.Reading) time.Duration {
	c.mu.Lock()
	defer c.mu.Unlock()
	return clock.MinElapsed(c.openAt, now)
}

func (c *peer) heartbeatPeriod() time.Duration {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.period
}

func (c *peer) connected() *nodeSession {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.session
}

// acknowledge queues an ack on the current session, even if the heartbeat arrived on an earlier one. It returns false if the
// node is disconnected.
func (c *peer) acknowledge(a fence.Ack, index uint64, captured clock.Reading, fleet fleetPace) bool {
	c.mu.Lock()
	pace := fleet.of(time.Duration(c.lease.Load()), clock.MinElapsed(c.heardAt, fleet.now))
	k := c.session
	c.acked, c.ackedAt, c.period = true, captured, pace.period
	c.mu.Unlock()
	if k == nil {
		return false
	}
	_, hopeful := c.handover.state()
	k.acknowledge(session.Ack{
		Seq: a.Seq, Term: a.Term, Index: index, ElapsedNS: uint64(a.Elapsed), HandingOver: hopeful,
		NextHeartbeatMS: uint32(pace.next.Milliseconds()),
	})
	return true
}

// recordHeartbeat reports whether the scheduler may now give the node more work.
func (c *peer) recordHeartbeat(hb *session.Heartbeat, at clock.Reading, setEqual, empty bool) (isMoreTrusted bool) {
	sets := hb.Crews
	if !slices.IsSortedFunc(sets, compareRunningSets) {
		sets = slices.SortedFunc(slices.Values(sets), compareRunningSets)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	worked := c.works.Swap(hb.Works)
	isMoreTrusted = !c.heard || (hb.Works && !worked)
	if !c.heard {
		c.firstHeardAt = at
		c.rates.since = at
	}
	if hb.GateOpen || !c.heard {
		c.openAt = at
	}
	c.heard, c.heardAt = true, at
	c.gateOpen, c.gateReason, c.setEqual = hb.GateOpen, hb.GateReason, setEqual
	c.runningSets, c.dispatchers, c.empty = sets, hb.Dispatchers, empty
	return isMoreTrusted
}

func compareRunningSets(a, b session.RunningSet) int { return cmp.Compare(a.Changefeed, b.Changefeed) }

// runningSet returns a changefeed's running set as of the latest heartbeat.
func (c *peer) runningSet(feed fsm.ChangefeedID) (session.RunningSet, bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	i, ok := slices.BinarySearchFunc(c.runningSets, feed, func(w session.RunningSet, id fsm.ChangefeedID) int {
		return cmp.Compare(w.Changefeed, id)
	})
	if !ok {
		return session.RunningSet{}, false
	}
	return c.runningSets[i], true
}

// drainState returns whether the latest heartbeat showed a completed drain, and its dispatcher count.
func (c *peer) drainState() (empty bool, dispatchers uint32) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.empty, c.dispatchers
}

// trackMismatch records whether the set hashes differ, and returns how long they have differed.
func (c *peer) trackMismatch(differs bool, at clock.Reading) time.Duration {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !differs {
		c.mismatch = hashMismatch{}
		return 0
	}
	if !c.mismatch.active {
		c.mismatch = hashMismatch{active: true, since: at}
	}
	return clock.MinElapsed(c.mismatch.since, at)
}

// alive reports whether the node is connected, has sent a heartbeat within its lease, and is not shutting down.
func (c *peer) alive(now clock.Reading, lease time.Duration) bool {
	return c.connected() != nil && c.heardWithin(now, lease) && !c.leaving.Load()
}

func (c *peer) heardWithin(now clock.Reading, lease time.Duration) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.heard && clock.MaxElapsed(c.heardAt, now) < lease
}

// recordProgress stores the progress of the incarnation's current placements. Stale entries are evicted once they outnumber
// the current ones.
func (c *peer) recordProgress(view *fsm.View, updates []session.Progress, at clock.Reading) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.lostState = session.Progress{}
	for i := range updates {
		p := &updates[i]
		if p.Dispatcher == 0 {
			c.lostState = *p
		}
		if view.IsCurrent(c.inc, session.Pair{Dispatcher: p.Dispatcher, Epoch: p.Epoch}) {
			if !c.reportsOnlyLag(p) {
				c.rates.record(p, at)
			}
			c.progress[p.Dispatcher] = progressSample{*p, at}
			c.noteStall(p)
		}
	}
	const slack = 256
	if len(c.progress) <= 2*int(view.Load(c.inc).Placements)+slack {
		return
	}
	for id, p := range c.progress {
		if !view.IsCurrent(c.inc, session.Pair{Dispatcher: id, Epoch: p.Epoch}) {
			delete(c.progress, id)
		}
	}
}

// reportsOnlyLag reports whether a shard's entry has a lag, but no news of its load or of being blocked. As a sample of the load, such
// an entry would keep a meter alive for each idle shard, and the scheduler reads all meters in every rateWindow. c.mu must be held.
func (c *peer) reportsOnlyLag(p *session.Progress) bool {
	if !p.HasShardLag || p.Blocked() {
		return false
	}
	last := c.progress[p.Dispatcher]
	if last.Epoch != p.Epoch {
		return p.Rows == 0 && !p.Idle
	}
	return p.Rows == last.Rows && p.Idle == last.Idle && !last.Blocked()
}

func (c *peer) progressOf(row fsm.Dispatcher, now clock.Reading) (session.Progress, bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	p, ok := c.progress[row.ID]
	if !ok || p.Epoch != row.Epoch {
		return session.Progress{}, false
	}
	p.SplitKey = "" // row data, which status readers must not see
	return p.asOf(now), true
}

// allProgress returns the latest progress of the incarnation's current placements.
func (c *peer) allProgress(view *fsm.View, now clock.Reading) (all []session.Progress) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for id, p := range c.progress {
		if view.IsCurrent(c.inc, session.Pair{Dispatcher: id, Epoch: p.Epoch}) {
			all = append(all, p.asOf(now))
		}
	}
	return all
}

// asOf returns the progress with its age brought up to date. A node does not send an entry again just because its state has
// grown older.
func (p progressSample) asOf(now clock.Reading) session.Progress {
	if p.StateAgeMS > 0 || p.StallReason != "" { // zero means "not reported", but a stall is at least as old as its report
		p.StateAgeMS += clock.MinElapsed(p.at, now).Milliseconds()
	}
	return p.Progress
}
