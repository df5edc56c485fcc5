package fence

import (
	"time"

	"github.com/weir-project/weir/fence/clock"
)

// This file keeps the names that earlier releases exported and that Weir no longer uses.

// HeardResult is the effect of a heartbeat.
//
// Deprecated: Use [HeartbeatResult].
type HeardResult = HeartbeatResult

// The effects of a heartbeat.
//
// Deprecated: Use [HeartbeatCounted] and the other constants of [HeartbeatResult].
const (
	HeardCounted  = HeartbeatCounted
	HeardOld      = HeartbeatOld
	HeardSilenced = HeartbeatSilenced
	HeardRefused  = HeartbeatRejected
)

// Heard records a heartbeat and its arrival time.
//
// Deprecated: Use [Tracker.RecordHeartbeat].
func (t *Tracker) Heard(hb Heartbeat, at clock.Reading) HeartbeatResult {
	return t.RecordHeartbeat(hb, at)
}

// LeaderGivesUpAfter returns how long a tick may stay uncommitted before the leader steps down.
//
// Deprecated: Use [Timing.StepDownAfter].
func (t Timing) LeaderGivesUpAfter() time.Duration { return t.StepDownAfter() }

// StandstillAfter returns how long a process may be unresponsive before its supervisor kills it.
//
// Deprecated: Use [Timing.UnresponsiveAfter].
func (t Timing) StandstillAfter() time.Duration { return t.UnresponsiveAfter() }

// SignOfLife returns how often a supervised process tells its supervisor that it is responsive.
//
// Deprecated: Use [Timing.KeepalivePeriod].
func (t Timing) SignOfLife() time.Duration { return t.KeepalivePeriod() }

// GuardInterval is the time between expiries once the burst is used up.
//
// Deprecated: See [Guard].
const GuardInterval = 2 * time.Second

// GuardConfig configures the guard.
//
// Deprecated: See [Guard].
type GuardConfig struct {
	// SharePercent is the percentage of live nodes that may expire at once, from 0 to 100. At least one node always may.
	SharePercent int
}

// Guard rate-limits expiry with a token bucket. It admits a burst of SharePercent of the nodes, then one per GuardInterval, longest
// silent first. Fenced nodes are exempt. It reads no clock and is not safe for concurrent use.
//
// Deprecated: Expire everything that [Tracker.Due] returns, as Weir's leader does. A node whose lease has ended does no work, so
// delaying its expiry only prolongs the outage.
type Guard struct {
	share     int
	admitted  map[uint64]uint64 // for each admitted incarnation that is still due, its ExpectTick
	refilling bool              // the bucket is not full
	tokens    int               // one is added every GuardInterval
	since     clock.Reading     // start of the current refill interval
}

// NewGuard returns a guard with a full bucket. The error is a *SettingError.
//
// Deprecated: See [Guard].
func NewGuard(cfg GuardConfig) (*Guard, error) {
	if cfg.SharePercent < 0 || cfg.SharePercent > 100 {
		return nil, &SettingError{
			CodeShareOutOfRange, "SharePercent", "the share of nodes that may expire together is a percentage",
			"set it from 0 to 100",
		}
	}
	return &Guard{share: cfg.SharePercent, admitted: make(map[uint64]uint64)}, nil
}

// Admit returns, in order, the elements of due whose expiry may be proposed now; live is the number of live nodes. An
// admitted incarnation stays admitted, without using another token, while it is due for the same tick.
func (g *Guard) Admit(now clock.Reading, due []Expirable, live int) []Expirable {
	g.refill(now, max(1, live*g.share/100))
	still := make(map[uint64]uint64, len(due))
	var out []Expirable
	for _, e := range due {
		tick, before := g.admitted[e.Incarnation]
		before = before && tick == e.ExpectTick
		switch {
		case e.Fenced:
			out = append(out, e)
			continue
		case !before && g.tokens == 0:
			continue
		case !before:
			g.takeToken(now)
		}
		still[e.Incarnation] = e.ExpectTick
		out = append(out, e)
	}
	g.admitted = still
	return out
}

func (g *Guard) takeToken(now clock.Reading) {
	if !g.refilling {
		g.refilling, g.since = true, now
	}
	g.tokens--
}

// refill adds one token per elapsed interval, up to burst, which varies with the number of live nodes.
func (g *Guard) refill(now clock.Reading, burst int) {
	if g.refilling {
		n := int(clock.MinElapsed(g.since, now) / GuardInterval)
		g.tokens += n
		g.since = g.since.Add(time.Duration(n) * GuardInterval)
	}
	if !g.refilling || g.tokens >= burst {
		g.refilling, g.tokens = false, burst
	}
}

// Held returns the number of due expiries that the guard is delaying, for status output.
func (g *Guard) Held(due []Expirable) int {
	held := 0
	for _, e := range due {
		if tick, ok := g.admitted[e.Incarnation]; !e.Fenced && (!ok || tick != e.ExpectTick) {
			held++
		}
	}
	return held
}
