package leader

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/weir-project/weir/fence"
	"github.com/weir-project/weir/fence/clock"
)

// Silence shows that a node is lost only if the leader was listening. It was not before its term began, while it refused sessions
// for lack of a quorum, and while its process was paused or starved. After each such interruption the leader therefore lets
// the nodes reconnect before it expires any. None of this is needed for safety, because it only makes expiries later.
//
// Interruptions may never stop, and a dead node must expire nevertheless. The grace is therefore bounded twice: across terms in
// graceLeft, and within a term by maxGraces.

// maxGraces limits for how many graces' worth of listening, in total, interruptions can postpone an expiry that is due.
const maxGraces = 2

// listening records when the leader could hear nodes during its term.
type listening struct {
	timing fence.Timing

	mu       sync.Mutex
	observed clock.Reading // the latest observation
	resumed  clock.Reading // the end of the latest interruption
	total    time.Duration // for how long the leader has listened
	// dueAt holds, for each incarnation whose lease has ended, the total at which it was first found due.
	dueAt map[uint64]time.Duration
	// dropped lists, in ascending order, the incarnations whose heartbeats were lost with the latest tick.
	dropped []uint64
}

// observe records that the leader runs, and whether it serves sessions. It is called at least once per tick period, so a longer
// gap is a pause. It returns how much of the time since the previous observation was an interruption.
func (l *listening) observe(now clock.Reading, serving bool) (interrupted time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	now = clock.Later(now, l.observed) // concurrent callers read the clock before they get the lock
	gap := clock.MaxElapsed(l.observed, now)
	l.observed = now
	switch {
	case !serving:
		l.resumed = now
		return gap
	case gap > l.timing.Tick+l.timing.Pause:
		l.resumed = now
		l.total += l.timing.Tick // so that the total grows even if the process is starved for good
		return gap - l.timing.Tick
	}
	l.total += gap
	return 0
}

// noteDue records the incarnations whose lease has ended, and forgets those that were renewed or expired.
func (l *listening) noteDue(due []fence.Expirable) {
	l.mu.Lock()
	defer l.mu.Unlock()
	dueAt := make(map[uint64]time.Duration, len(due))
	for _, e := range due {
		at, known := l.dueAt[e.Incarnation]
		if !known {
			at = l.total
		}
		dueAt[e.Incarnation] = at
	}
	l.dueAt = dueAt
}

// noteDropped replaces the incarnations whose heartbeats arrived, but were lost with a tick. A node that has died is missing from
// the next tick, so this does not protect it for long.
func (l *listening) noteDropped(incarnations []uint64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.dropped = incarnations
}

// graceLeft returns how much longer the leader must listen before it may expire an incarnation.
func (l *listening) graceLeft(now clock.Reading, incarnation uint64) time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	if _, dropped := slices.BinarySearch(l.dropped, incarnation); dropped {
		return l.timing.Tick
	}
	grace := l.timing.ReconnectGrace()
	left := grace - max(0, clock.MinElapsed(l.resumed, now))
	if at, due := l.dueAt[incarnation]; due {
		left = min(left, maxGraces*grace-(l.total-at))
	}
	return max(0, left)
}

// listeningLoop has no other work, because a loop that waits for a proposal would take a slow disk for a pause.
func (r *leaderTerm) listeningLoop(ctx context.Context) error {
	return r.every(ctx, r.cfg.Timing.Tick, func(context.Context) error {
		r.listen(r.cfg.Clock.Now())
		return nil
	})
}

// listen reports whether the leader can serve sessions. Without a quorum it can renew no lease, so it closes its sessions, and
// the nodes look for a successor while their leases last.
func (r *leaderTerm) listen(now clock.Reading) (serving bool) {
	serving = r.cfg.HasQuorum == nil || r.cfg.HasQuorum()
	if interrupted := r.listening.observe(now, serving); interrupted > 0 {
		r.tracker.Excuse(interrupted, now)
	}
	if !serving {
		r.closeSessions(quorumLost())
		r.arrivals.note(r.arrivals.returned, everyGroup, now)
	}
	return serving
}

// graceLeft returns how much longer this leader waits for a node to reconnect, whatever the state of its lease.
//
// A server does not grant it term after term: a node whose last tick precedes this server's previous term gets none.
// Otherwise a dead node would never be expired while every term is shorter than the grace. A fenced node gets none either,
// because its lease cannot be renewed.
func (r *leaderTerm) graceLeft(now clock.Reading, incarnation, lastTick uint64, fenced bool) time.Duration {
	if fenced || lastTick < r.previousBegin {
		return 0
	}
	return r.listening.graceLeft(now, incarnation)
}
