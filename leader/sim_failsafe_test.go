package leader

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/fence/clock"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/node/failsafe"
	"github.com/weir-project/weir/internal/testing/testflag"
)

// The schedules from this seed on run a group in failsafe mode, with the real permit. Its store is slow, loses requests, and loses claims.
const (
	simFailsafeSeeds = 1 << 32
	simFailsafeLimit = 2 * time.Second
)

type simStore struct {
	claims map[string][]simClaim // by shard; the last one counts
	// lost is set once a claim has been lost. The cluster cannot know that.
	lost bool
	// The remaining fields count what the schedule has covered.
	withoutLease, afterExpiry, noticedLosses int
}

type simClaim struct {
	token fsm.Epoch
	at    time.Duration
}

func (w *simWorld) hasFailsafe() bool { return w.seed >= simFailsafeSeeds }

func (w *simWorld) failsafeMS() uint32 {
	if w.hasFailsafe() {
		return uint32(simFailsafeLimit.Milliseconds())
	}
	return 0
}

func (s *simStore) newest(x *simWorker) simClaim {
	if claims := s.claims[x.work.Shard]; len(claims) > 0 {
		return claims[len(claims)-1]
	}
	return simClaim{}
}

func (x *simWorker) permitted() bool {
	now := x.node.clock.Now()
	return x.open && x.permit != nil && x.permit.Left(now, x.gate.Left(now)) > 0
}

func (x *simWorker) mayCommit() bool {
	return x.permitted() && x.node.w.store.newest(x).token == x.pair.Epoch
}

// claim returns false if the handler must not start.
func (n *simNode) claim(x *simWorker) bool {
	w, shard := n.w, x.work.Shard
	if !w.hasFailsafe() {
		return true
	}
	if x.gate.Allow(0) != nil || w.store.newest(x).token > x.pair.Epoch {
		return false
	}
	w.store.claims[shard] = append(w.store.claims[shard], simClaim{x.pair.Epoch, w.now})
	x.permit = &failsafe.Permit{Lease: n.lease, Limit: simFailsafeLimit}
	x.permit.Claimed(n.clock.Now(), n.clock.Now())
	n.on(x.permit.Period(), func() { n.confirm(x) })
	if count := len(w.store.claims[shard]); w.seed%2 == 0 && w.oneIn(3) {
		w.after(w.upTo(2*w.timing.Lease), func() {
			if !w.faults.over && w.store.newest(x).token == x.pair.Epoch {
				w.tracef("the store loses the claim of %v", x.pair)
				w.store.claims[shard], w.store.lost = w.store.claims[shard][:count-1], true
			}
		})
	}
	return true
}

func (n *simNode) confirm(x *simWorker) {
	w, askedAt := n.w, n.clock.Now()
	if !x.open {
		return
	}
	again := func() { n.on(x.permit.Period(), func() { n.confirm(x) }) }
	if x.permit.Due(x.gate.Left(askedAt)) > 0 {
		again()
		return
	}
	found, delay := w.store.newest(x).token, w.upTo(5*time.Millisecond)
	if !w.faults.over && w.oneIn(4) {
		delay = w.upTo(n.lease * 3 / 2)
	}
	n.on(delay, func() {
		switch now := n.clock.Now(); {
		case !x.open:
		case found == x.pair.Epoch:
			x.permit.Confirmed(askedAt, now, x.gate.Left(now))
			again()
		default:
			if found < x.pair.Epoch {
				w.store.noticedLosses++
			}
			n.giveUp(x)
		}
	})
}

// outages cuts nodes off from the servers for long enough to be replaced, and to reach their limit.
func (w *simWorld) outages() {
	cut := w.nodes[:1+w.rand.IntN(simNodes)]
	for at := w.between(time.Second, 2*time.Second); at < simFaultPhase; at += 20 * time.Millisecond {
		w.after(at, func() {
			for _, n := range cut {
				w.partition(n.host, true, true, func(o int) bool { return o < simServers })
			}
		})
	}
}

// permits checks, in real time, how long handlers continue.
func (sc *simChecker) permits() {
	w := sc.w
	w.after(10*time.Millisecond, sc.permits)
	for _, n := range w.nodes {
		longest := func(d time.Duration) time.Duration {
			return clock.ScaleUp(d, clock.Million, clock.Million-n.clock.class.Drift())
		}
		for _, x := range n.workers {
			if n.holder.unsound || !x.permitted() || x.mayWrite() {
				continue
			}
			w.store.withoutLease++
			if sc.gone[x.inc] {
				w.store.afterExpiry++
			}
			if over := w.now - sc.closing(x.gate); over > longest(simFailsafeLimit) {
				sc.violation("failsafe mode ends at its limit: %s runs %v %v after its lease", n, x.pair, over)
			}
			if newest := w.store.newest(x); newest.token > x.pair.Epoch && w.now-newest.at > longest(n.lease) {
				sc.violation("a handler stops within a lease of its successor's claim: %s runs %v after %v", n, x.pair, w.now-newest.at)
			}
		}
	}
}

// forgotten checks the leader's goodbye for a straggler.
func (sc *simChecker) forgotten(c *fsm.Goodbye) {
	h := sc.holders[c.Incarnation]
	if h != nil && !h.unsound && !sc.w.store.lost && h.node.inc == c.Incarnation && slices.ContainsFunc(h.node.workers, (*simWorker).mayCommit) {
		sc.violation("a worker that may still commit is reported: %s is forgotten", h.node)
	}
}

func TestSimulationOfFailsafe(t *testing.T) {
	var total simStore
	for i := range uint64(testflag.Runs(60)) {
		seed := simFailsafeSeeds + testflag.Seed() + i
		w := newSimWorld(seed, false)
		w.run()
		require.Empty(t, w.checker.firstViolation, "again: go test ./leader -run '^TestSimulation$' -seed %d -runs 1", seed)
		total.withoutLease += w.store.withoutLease
		total.afterExpiry += w.store.afterExpiry
		total.noticedLosses += w.store.noticedLosses
	}
	t.Logf("%d samples of work without a lease, %d after an expiry, %d lost claims noticed", total.withoutLease, total.afterExpiry, total.noticedLosses)
	require.NotZero(t, min(total.withoutLease, total.afterExpiry, total.noticedLosses))
}
