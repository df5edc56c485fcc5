package leader

import (
	"context"
	"errors"
	"fmt"
	"sync"

	"github.com/weir-project/weir/dispatcher/session"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/base/advice"
	"github.com/weir-project/weir/leader/scheduler"
)

// Leader serves node sessions while its server is the Raft leader. All methods are safe for concurrent use.
type Leader struct {
	cfg          Config
	counters     counters
	declarations *declarations

	mu     sync.Mutex
	active *leaderTerm // nil between terms
}

// New returns a Leader that is inactive until Run. An error lists every missing or invalid setting.
func New(cfg Config) (*Leader, error) {
	if cfg.Limits == (scheduler.Limits{}) {
		cfg.Limits = scheduler.DefaultLimits()
	}
	if err := cfg.Validate(); err != nil {
		return nil, fmt.Errorf("control: %w", err)
	}
	if cfg.LeaderAddress == nil {
		cfg.LeaderAddress = func() string { return "" }
	}
	return &Leader{cfg: cfg, declarations: newDeclarations()}, nil
}

// ErrTermOver reports that the leader term has ended.
var ErrTermOver = errors.New("the applied state has a newer term")

// Run serves one leader term. It returns the context's cause when ctx is done, or ErrTermOver when the applied state has a
// newer term. Call it after the term's first entry is applied, for one term at a time. On return all of the term's
// goroutines have exited, except those blocked on a session's stream, which have no further effect.
//
// If a loop is stuck, Run ends the term and returns a [*StuckError] without waiting for that loop.
func (l *Leader) Run(ctx context.Context, term uint64) error {
	r, err := newLeaderTerm(&l.cfg, &l.counters, l.declarations, term)
	if err != nil {
		return fmt.Errorf("lead in term %d: %w", term, err)
	}
	if err := l.begin(r); err != nil {
		return err
	}
	err = r.run(ctx)
	l.mu.Lock()
	l.active = nil
	l.mu.Unlock()
	if _, stuck := errors.AsType[*StuckError](err); stuck {
		// run is closing the term. Do not wait for its sessions, which may be blocked on the same lock as the stuck loop.
		return err
	}
	if stuck := r.watchdog.await(r.end); stuck != nil {
		return stuck
	}
	return err
}

func (l *Leader) begin(r *leaderTerm) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.active != nil {
		return advice.Errorf("lead in term %d", r.term).
			Because("term %d has not ended", l.active.term).
			Next("wait for its Run to return")
	}
	l.active = r
	l.counters.terms.Add(1)
	return nil
}

func (l *Leader) current() *leaderTerm {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.active
}

// Serve handles one session whose Hello has already been received. It returns nil after sending a Close, and otherwise the
// stream's error. The caller must then abort the stream, to unblock a pending Recv or Send.
//
// Cancelling ctx closes the session with SERVER_STOPPING, or with NOT_LEADER if the cause is [session.ErrTermEnded].
func (l *Leader) Serve(ctx context.Context, stream session.LeaderStream, hello session.Hello) error {
	r := l.current()
	if r == nil {
		return l.reject(stream, l.notLeader())
	}
	if c := r.admit(hello); c != nil {
		return l.reject(stream, *c)
	}
	k := newNodeSession(stream, hello)
	if !r.addSession(k) {
		return l.reject(stream, l.notLeader())
	}
	defer r.removeSession(k)
	return r.serve(ctx, k)
}

// AcceptsSessions reports whether a leading server should accept a session now. The Leader takes false to mean that a node was
// turned away, and lets the nodes reconnect before it expires any.
func (l *Leader) AcceptsSessions() bool {
	r := l.current()
	return r != nil && r.listen(l.cfg.Clock.Now())
}

func (l *Leader) reject(stream session.LeaderStream, c session.Close) error {
	l.counters.refusedSessions.Add(1)
	if err := stream.Send(session.FromLeader{Close: &c}); err != nil {
		return fmt.Errorf("reject session with %s: %w", c.Reason, err)
	}
	return nil
}

func (l *Leader) notLeader() session.Close { return notLeader(l.cfg.LeaderAddress()) }

// Progress returns the latest progress reported in this term for a dispatcher's current epoch. It returns false if there is
// none or this server is not the leader.
func (l *Leader) Progress(id fsm.DispatcherID) (session.Progress, bool) {
	r := l.current()
	if r == nil {
		return session.Progress{}, false
	}
	return r.progressOf(id)
}

// LastProgress returns the last report of a placement that has ended, for as long as this leader remembers it.
func (l *Leader) LastProgress(ended *fsm.PlacementRecord) (session.Progress, bool) {
	r := l.current()
	if r == nil {
		return session.Progress{}, false
	}
	return r.progressAt(fsm.Dispatcher{ID: ended.Dispatcher, Epoch: ended.Epoch, Incarnation: ended.Incarnation}, r.cfg.Clock.Now())
}

// HearsNumbers reports whether a group's shards report numbers, although its watermark may not have risen yet.
func (l *Leader) HearsNumbers(view *fsm.View, group fsm.ChangefeedID) bool {
	r := l.current()
	return r != nil && r.hearsNumbers(view, group)
}

// Schemes returns the URI schemes that an incarnation advertised; nil if it advertised none, or this server does not lead.
func (l *Leader) Schemes(inc fsm.Incarnation) *session.Schemes {
	if r := l.current(); r != nil {
		return r.schemes(inc)
	}
	return nil
}

// Leases describes every live or fenced node, sorted by name. It returns nil if this server is not the leader.
func (l *Leader) Leases() []LeaseInfo {
	r := l.current()
	if r == nil {
		return nil
	}
	return r.leases()
}

// Lease is one element of [Leader.Leases]. It returns false if the incarnation has ended, or this server is not the leader.
func (l *Leader) Lease(inc fsm.Incarnation) (LeaseInfo, bool) {
	r := l.current()
	if r == nil {
		return LeaseInfo{}, false
	}
	return r.lease(inc)
}

// Counters returns the totals across all terms of this Leader.
func (l *Leader) Counters() Counters { return l.counters.read() }
