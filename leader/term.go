package leader

import (
	"context"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/weir-project/weir/dispatcher/session"
	"github.com/weir-project/weir/fence"
	"github.com/weir-project/weir/fence/clock"
	"github.com/weir-project/weir/fsm"
)

// leaderTerm holds the leader's in-memory state. It is discarded when leadership is lost.
type leaderTerm struct {
	cfg           *Config
	counters      *counters
	term          uint64
	log           hclog.Logger
	tracker       *fence.Tracker
	planning      planning       // owned by scheduleLoop
	earlyPlans    earlyPlans     // owned by reconcileLoop
	kicked        chan struct{}  // wakes reconcileLoop
	planDue       chan struct{}  // wakes scheduleLoop before its period has passed
	drainDue      chan struct{}  // likewise for drainLoop
	served        sync.WaitGroup // sessions
	view          atomic.Pointer[fsm.View]
	began         clock.Reading
	health        healthResults
	demands       demands
	outliers      outliers
	cursors       reportedCursors
	watchdog      watchdog
	checks        *checkResults
	logTime       logTime
	listening     listening
	arrivals      *arrivals
	shortestLease atomic.Int64 // a time.Duration; see commitTimeout
	expiryScans   scanLimiter  // owned by expiryLoop
	leasesLast    leaseHorizon // owned by expiryLoop
	// See requestPlan and followPlan.
	planRequested, followsPlan atomic.Bool
	// quorumInDoubt is set when a tick or a quorum check has failed. It calls for a tick, which either commits or makes the leader
	// step down.
	quorumInDoubt atomic.Bool
	// declarations belongs to the Leader, and outlives the term.
	declarations *declarations
	// previousBegin is the log index at which this process began its previous term, or zero.
	previousBegin uint64

	mu        sync.Mutex
	closed    bool
	peers     map[fsm.Incarnation]*peer
	sorted    []*peer                           // caches sortedPeers; nil after a change
	holders   map[fsm.ChangefeedID]holderRecord // what holds back each watermark
	exits     map[fsm.Incarnation]clock.Reading // when each process exit became known
	committed clock.Reading                     // the latest time up to which every tick that was due has been applied
}

func newLeaderTerm(cfg *Config, n *counters, declared *declarations, term uint64) (*leaderTerm, error) {
	tracker, err := fence.NewTracker(fence.TrackerConfig{Term: term, Class: clock.ClassOf(cfg.Clock), Appends: cfg.Appends})
	if err != nil {
		return nil, err
	}
	now := cfg.Clock.Now()
	return &leaderTerm{
		cfg: cfg, counters: n, term: term, log: cfg.Logger.With("term", term), tracker: tracker,
		planning: planning{rejected: make(map[subject]rejection)}, kicked: make(chan struct{}, 1), planDue: make(chan struct{}, 1),
		peers: make(map[fsm.Incarnation]*peer), holders: make(map[fsm.ChangefeedID]holderRecord),
		exits: make(map[fsm.Incarnation]clock.Reading), committed: now, began: now,
		health: healthResults{feeds: make(map[fsm.ChangefeedID]healthResult)}, watchdog: watchdog{cfg: cfg},
		checks: newCheckResults(), declarations: declared, logTime: logTime{began: now},
		listening:     listening{timing: cfg.Timing, observed: now, resumed: now},
		arrivals:      newArrivals(),
		drainDue:      make(chan struct{}, 1),
		cursors:       reportedCursors{pending: make(map[fsm.DispatcherID]fsm.ShardCursors)},
		previousBegin: n.lastBegin.Swap(cfg.Viewer.View().Meta().BeganAt),
	}, nil
}

// run runs the background loops until ctx is done or one of them fails or is stuck.
func (r *leaderTerm) run(ctx context.Context) error {
	ctx, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	defer context.AfterFunc(ctx, r.close)()
	r.fresh()
	var loops sync.WaitGroup
	for _, loop := range r.loops() {
		loops.Go(func() {
			if err := loop(ctx); err != nil {
				stop(err)
			}
		})
	}
	if err := r.watchdog.await(loops.Wait); err != nil {
		stop(err) // closes the term in another goroutine, because the stuck loop may hold r.mu
		return err
	}
	return context.Cause(ctx)
}

func (r *leaderTerm) loops() []func(context.Context) error {
	loops := []func(context.Context) error{
		r.watchdog.watch("tick", r.tickLoop),
		r.watchdog.watch("step-down", r.stepDownLoop),
		r.watchdog.watch("reconcile", r.reconcileLoop),
		r.watchdog.watch("listening", r.listeningLoop),
		r.watchdog.watch("expiry", r.expiryLoop),
		r.watchdog.watch("scheduling", r.scheduleLoop),
		r.watchdog.watch("watermark", r.watermarkLoop),
		r.watchdog.watch("barrier poll", r.barrierPollLoop),
		r.watchdog.watch("sync point", r.syncPointLoop),
		r.watchdog.watch("checkpoint", r.checkpointLoop),
		r.watchdog.watch("drain", r.drainLoop),
		r.watchdog.watch("worker removal", r.workerRemovalLoop),
		r.watchdog.watch("straggler", r.stragglerLoop),
		r.watchdog.watch("cursor", r.cursorLoop),
		r.watchdog.watch("health", r.monitorHealth),
		r.watchdog.watch("renewal", r.renewalLoop),
	}
	if r.cfg.Checker != nil {
		loops = append(loops, r.watchdog.watch("check", r.checkLoop))
	}
	return loops
}

// close closes every session. The term sends and proposes nothing afterwards.
func (r *leaderTerm) close() {
	c := notLeader(r.cfg.LeaderAddress())
	r.mu.Lock()
	r.closed = true
	r.mu.Unlock()
	r.closeSessions(c)
}

func (r *leaderTerm) closeSessions(c session.Close) {
	r.mu.Lock()
	sessions := r.sessionsLocked()
	r.mu.Unlock()
	for _, k := range sessions {
		k.close(c)
	}
}

// end closes the term and waits for its sessions to finish.
func (r *leaderTerm) end() {
	r.close()
	r.served.Wait()
}

func (r *leaderTerm) isClosed() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.closed
}

// addSession registers a session, replacing any older one of the same incarnation. It returns false if the term is closed.
func (r *leaderTerm) addSession(k *nodeSession) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.closed {
		return false
	}
	c := r.peers[k.inc]
	if c == nil {
		c = newPeer(k.inc)
		r.peers[k.inc], r.sorted = c, nil
	}
	k.peer = c
	r.declarations.record(&k.hello)
	if old := c.connect(k); old != nil {
		old.close(replaced())
	}
	r.served.Add(1)
	r.counters.sessions.Add(1)
	r.kick()
	return true
}

func (r *leaderTerm) removeSession(k *nodeSession) {
	k.peer.disconnect(k, r.cfg.Clock.Now())
	r.served.Done()
}

// peer returns the soft state of an incarnation, or nil.
func (r *leaderTerm) peer(inc fsm.Incarnation) *peer {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.peers[inc]
}

// schemes returns the URI schemes that an incarnation advertised in this term, or nil.
func (r *leaderTerm) schemes(inc fsm.Incarnation) *session.Schemes {
	if c := r.peer(inc); c != nil {
		return c.schemes.Load()
	}
	return nil
}

// sortedPeers returns all peers in incarnation order. The caller must not change the slice.
func (r *leaderTerm) sortedPeers() []*peer {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.sorted == nil {
		r.sorted = slices.SortedFunc(maps.Values(r.peers), func(a, b *peer) int { return compare(a.inc, b.inc) })
	}
	return r.sorted
}

func (r *leaderTerm) sessionsLocked() []*nodeSession {
	var out []*nodeSession
	for _, c := range r.peers {
		if k := c.connected(); k != nil {
			out = append(out, k)
		}
	}
	return out
}

func (r *leaderTerm) removePeer(inc fsm.Incarnation) {
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.peers, inc)
	r.sorted = nil
}

// fresh returns the latest applied state and caches it for recent.
func (r *leaderTerm) fresh() *fsm.View {
	v := r.cfg.Viewer.View()
	for {
		old := r.view.Load()
		if old != nil && old.Meta().Index >= v.Meta().Index {
			return v
		}
		if r.view.CompareAndSwap(old, v) {
			return v
		}
	}
}

// recent returns the view that fresh has last returned, for paths such as heartbeats that can tolerate an older one. The
// reconcile loop calls fresh whenever the state changes, so the view is at most one round old, and no older than any order
// sent.
func (r *leaderTerm) recent() *fsm.View { return r.view.Load() }

// owns reports whether the view belongs to this term. A loop that gets a later view must not act on it, because this server has
// been deposed.
func (r *leaderTerm) owns(v *fsm.View) bool { return v.Meta().Term == r.term }

// propose proposes commands under this term. It returns ErrTermOver if the term is closed.
func (r *leaderTerm) propose(ctx context.Context, by string, commands ...fsm.Command) ([]fsm.Verdict, error) {
	ctx, cancel := context.WithTimeout(ctx, r.commitTimeout())
	defer cancel()
	defer loopOf(ctx).progress() // a round may make many proposals, each of which may time out
	if r.isClosed() {
		return nil, ErrTermOver
	}
	return r.cfg.Proposer.Propose(ctx, r.proposals(by, commands)...)
}

func (r *leaderTerm) proposals(by string, commands []fsm.Command) []fsm.Proposal {
	wall := r.cfg.WallMS()
	out := make([]fsm.Proposal, len(commands))
	for i, c := range commands {
		out[i] = fsm.Proposal{Term: r.term, WallMS: wall, By: by, Command: c}
	}
	return out
}

// kick wakes the reconcile loop, so that it sends the orders that follow from a proposal without delay.
func (r *leaderTerm) kick() {
	select {
	case r.kicked <- struct{}{}:
	default:
	}
}

// every calls f immediately and then once per period, until ctx is done or f fails.
func (r *leaderTerm) every(ctx context.Context, period time.Duration, f func(context.Context) error) error {
	return r.everyOrWhen(ctx, period, nil, f)
}

// everyOrWhen is every, but also calls f when woken.
func (r *leaderTerm) everyOrWhen(ctx context.Context, period time.Duration, woken <-chan struct{}, f func(context.Context) error) error {
	t := r.cfg.Timers.NewTicker(period)
	defer t.Stop()
	loop := loopOf(ctx)
	for {
		loop.progress()
		if err := f(ctx); err != nil {
			return err
		}
		loop.idle()
		select {
		case <-t.C():
		case <-woken:
		case <-ctx.Done():
			return nil
		}
	}
}
