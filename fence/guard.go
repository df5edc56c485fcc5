package fence

import (
	"time"

	"github.com/weir-project/weir/fence/clock"
)

// GuardInterval is the time between expiries once the burst is used up.
const GuardInterval = 2 * time.Second

// GuardConfig configures the mass-expiry guard.
type GuardConfig struct {
	// SharePercent is the percentage of live nodes that may expire at once, from 0 to 100. At least one node always may.
	SharePercent int
}

// Guard rate-limits expiry with a token bucket. When many nodes go silent together, a network partition is more likely than the
// failure of all of them, and expiring them all would move their work onto the few that remain. The guard admits a burst of
// SharePercent of the nodes, then one per GuardInterval, longest silent first. Fenced nodes are exempt. Delaying an expiry is
// always safe.
//
// A Guard lasts for one leader term and is not replicated. It reads no clock and is not safe for concurrent use.
type Guard struct {
	share     int
	admitted  map[uint64]uint64 // for each admitted incarnation that is still due, its ExpectTick
	refilling bool              // the bucket is not full
	tokens    int               // one is added every GuardInterval
	since     clock.Reading     // start of the current refill interval
}

// NewGuard returns a guard with a full bucket. The error is a *SettingError.
func NewGuard(cfg GuardConfig) (*Guard, error) {
	if cfg.SharePercent < 0 || cfg.SharePercent > 100 {
		return nil, &SettingError{CodeShareOutOfRange, "SharePercent", "the share of nodes that may expire together is a " +
			"percentage; set it from 0 to 100"}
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
