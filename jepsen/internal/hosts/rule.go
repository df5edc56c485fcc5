package hosts

import (
	"slices"
	"sync/atomic"
	"time"
)

// Rule says what happens to packets from some hosts to others. Zero fields do nothing.
type Rule struct {
	// From and To are names of hosts. An empty list matches any host.
	From, To []string
	// Source, if set, is the IP address that the packet comes from.
	Source string
	// Port, if set, must be the packet's source or destination port.
	Port uint16
	// Cut drops all packets.
	Cut bool
	// Hold queues packets until the rule is lifted, then delivers them in order.
	Hold bool
	// Flap alternates between dropping and delivering at this interval.
	Flap time.Duration
	// Delay is fixed latency. Jitter is the maximum random extra latency, which can reorder packets.
	Delay, Jitter time.Duration
	// Loss, Double and Reorder are the probabilities of dropping, duplicating and reordering a packet.
	Loss, Double, Reorder float64
	// Rate limits bytes per second. Packets that would queue for over 250 ms are dropped.
	Rate int
}

// rule is an installed Rule.
type rule struct {
	Rule
	since time.Time
	hits  atomic.Int64
	busy  map[direction]time.Time // when the rate-limited link becomes idle
}

type direction struct{ from, to string }

func (r *rule) covers(d direction, p *packet) bool {
	if d.from == Control || d.to == Control || r.Source != "" && r.Source != p.from.String() {
		return false
	}
	return (len(r.From) == 0 || slices.Contains(r.From, d.from)) && (len(r.To) == 0 || slices.Contains(r.To, d.to)) &&
		(r.Port == 0 || r.Port == p.source || r.Port == p.target)
}

// effect is the combined effect of the rules on a packet.
type effect struct {
	lost   bool
	double bool
	after  time.Duration
	held   *rule // the rule that holds the packet until it is lifted, if any
}

// ReorderDelay is the extra delay of a reordered packet.
const ReorderDelay = 5 * time.Millisecond

// apply adds the rule's effect to f. random returns numbers in [0, 1).
func (r *rule) apply(f *effect, d direction, size int, now time.Time, random func() float64) {
	r.hits.Add(1)
	flapped := r.Flap > 0 && now.Sub(r.since)/r.Flap%2 == 0
	if r.Cut || flapped || (r.Loss > 0 && random() < r.Loss) {
		f.lost = true
		return
	}
	if r.Hold {
		f.held = r
	}
	f.after += r.Delay
	if r.Jitter > 0 {
		f.after += time.Duration(random() * float64(r.Jitter))
	}
	if r.Reorder > 0 && random() < r.Reorder {
		f.after += ReorderDelay
	}
	f.double = f.double || (r.Double > 0 && random() < r.Double)
	if r.Rate > 0 {
		r.queue(f, d, size, now)
	}
}

// queue applies the rate limit.
func (r *rule) queue(f *effect, d direction, size int, now time.Time) {
	const longest = 250 * time.Millisecond
	free := r.busy[d]
	if free.Before(now) {
		free = now
	}
	if free.Sub(now) > longest {
		f.lost = true
		return
	}
	free = free.Add(time.Duration(size) * time.Second / time.Duration(r.Rate))
	r.busy[d] = free
	f.after += free.Sub(now)
}
