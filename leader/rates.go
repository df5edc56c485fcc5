package leader

import (
	"cmp"
	"slices"
	"time"

	"github.com/weir-project/weir/dispatcher/session"
	"github.com/weir-project/weir/fence/clock"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/leader/scheduler"
)

// rates estimates the load of one node's placements, for the scheduler.
//
// The rows per second that a placement writes are a poor measure of its load. An overloaded node writes few rows and would look
// idle, and a placement that is catching up would look busier than it will be. The scheduler needs the demand: the rows per
// second that the source produces.
//
// The change in lag gives the difference. If the lag grows by half a second per second, the written rows cover only half of the
// source's time, so the demand is twice the written rate. A meter averages both the written rate and this coverage, and divides
// one by the other.
//
// A node that stays well below its demand is slow, and the scheduler then treats it as having a lower weight.
type rates struct {
	since  clock.Reading // first heartbeat of the term
	meters map[fsm.DispatcherID]meter
	cached loadSummary
	// slowness is the fraction of its weight that the node has shown it cannot carry.
	slowness float64
	// behind is how long the node has been falling behind without a break.
	behind time.Duration
}

// meter measures one placement.
type meter struct {
	epoch fsm.Epoch
	rows  uint64        // at the start of the window
	lagMS int64         // likewise
	began clock.Reading // start of the window
	at    clock.Reading // time of the latest sample
	// rate is the recent throughput, for display.
	rate uint64
	// written is the long-term throughput, and coverage the seconds of the source's changes that were written per second. Both
	// are averages over the duration observed, which grows up to demandHorizon.
	written, coverage float64
	observed          time.Duration
	// position is the latest one reported. advanced is when the position last changed, or the placement was last copying or had
	// no significant lag.
	position fsm.Position
	advanced clock.Reading
	// started is false until the placement's first sample.
	started bool

	// summarized is the demand that the node's latest summary includes. The scheduler subtracts it from the node's total. With a
	// newer value it would find load left over, so that moving all of a node's work to an idle node would look like a gain.
	summarized uint64
}

// loadSummary is a node's load as the scheduler sees it.
type loadSummary struct {
	valid   bool
	at      clock.Reading
	of      fsm.Load // the node's placements at that time
	total   uint64
	busiest []scheduler.Busy
	speed   float64
}

const (
	// demandHorizon is the time constant of the demand's average. It is long, so that a burst does not cause a move.
	demandHorizon = 20 * time.Second
	// demandStale is how long a demand is remembered without a sample.
	demandStale = 2 * demandHorizon
	// A change of the lag is ignored as jitter while the lag is below significantLagMS. maxCorrection limits the factor by
	// which the demand may differ from the written rate.
	significantLagMS = 2_000
	maxCorrection    = 8
	// A node that writes less than keepingUp of its demand for slowAfter is slow. Its weight falls by at most maxSlowness, and
	// recovers within slownessMemory. Without that memory the node would get its work back as soon as it had caught up.
	slowAfter      = time.Minute
	keepingUp      = 0.8
	maxSlowness    = 0.75
	slownessMemory = 15 * time.Minute
	// eagerPlacements is the number of placements up to which a node's summary is recomputed whenever they change.
	eagerPlacements = 4_096
)

func newRates() rates { return rates{meters: make(map[fsm.DispatcherID]meter)} }

// record adds a sample.
func (r *rates) record(p *session.Progress, at clock.Reading) {
	m := r.meters[p.Dispatcher]
	if m.epoch != p.Epoch {
		m = meter{epoch: p.Epoch}
	}
	m.at = at
	if !m.started || p.Position != m.position || p.Copying || p.LagMS < significantLagMS {
		m.position = p.Position
		m.advanced = at
	}
	span := clock.MinElapsed(m.began, at)
	switch {
	case !m.started || p.Rows < m.rows:
		m.started = true
		m.beginWindow(p)
	case span >= rateWindow:
		m.endWindow(p, span)
		m.beginWindow(p)
	}
	r.meters[p.Dispatcher] = m
}

func (m *meter) beginWindow(p *session.Progress) {
	m.rows = p.Rows
	m.lagMS = p.LagMS
	m.began = m.at
}

func (m *meter) endWindow(p *session.Progress, span time.Duration) {
	written := float64(p.Rows-m.rows) / span.Seconds()
	if m.observed > 0 && span < 2*rateWindow { // idle placements report rarely, and must not keep an old rate
		m.rate = (m.rate + uint64(written)) / 2
	} else {
		m.rate = uint64(written)
	}
	if written > 0 { // a rate of 0 would look like a stall
		m.rate = max(m.rate, 1)
	}
	if p.Blocked() {
		return // a placement that waits for a lock or for its sink says nothing about its demand or its node
	}
	m.observed = min(m.observed+span, demandHorizon)
	weight := min(1, span.Seconds()/m.observed.Seconds())
	m.written += weight * (written - m.written)
	m.coverage += weight * (m.covered(p, span) - m.coverage)
}

// covered returns the seconds of the source's changes that were written per second in the window that ends with p.
func (m *meter) covered(p *session.Progress, span time.Duration) float64 {
	if p.Copying || min(m.lagMS, p.LagMS) < 0 || max(m.lagMS, p.LagMS) < significantLagMS {
		return 1
	}
	return min(max(1-float64(p.LagMS-m.lagMS)/float64(span.Milliseconds()), 0), maxCorrection)
}

// demand returns the rows per second that the source produces for the placement.
func (m *meter) demand(now clock.Reading) uint64 {
	return uint64(m.written / max(m.coverage, 1.0/maxCorrection) * m.fading(now))
}

// inLongWrite reports whether the position has stood still for a while despite a lag, which means that one transaction takes that long.
func (m *meter) inLongWrite() bool {
	return m.started && clock.MinElapsed(m.advanced, m.at) > session.LongWriteAfter
}

// fading returns a factor from 1 to 0 by which to scale the averages. Nodes report only changes, so a placement without recent
// samples is idle, and its averages must decay although no sample updates them.
func (m *meter) fading(now clock.Reading) float64 {
	silence := clock.MinElapsed(m.at, now) - 2*rateWindow
	if silence <= 0 {
		return 1
	}
	return max(0, 1-silence.Seconds()/max(m.observed, rateWindow).Seconds())
}

// summary returns the node's load. It is recomputed once per rateWindow, and when the node's placements change, so that a plan
// sees the effect of the previous one.
func (r *rates) summary(view *fsm.View, inc fsm.Incarnation, known *demands, now clock.Reading) loadSummary {
	placements := view.Load(inc)
	changed := placements != r.cached.of && placements.Placements <= eagerPlacements
	if r.cached.valid && !changed && clock.MinElapsed(r.cached.at, now) < rateWindow {
		return r.cached
	}
	if changed {
		r.inherit(view, inc, known, now)
	}
	s := loadSummary{valid: true, at: now, of: placements}
	written := 0.0
	for id, m := range r.meters {
		p := session.Pair{Dispatcher: id, Epoch: m.epoch}
		if clock.MinElapsed(m.at, now) > demandStale || !view.IsCurrent(inc, p) {
			delete(r.meters, id)
			continue
		}
		demand := m.demand(now)
		if m.summarized != demand {
			m.summarized = demand
			r.meters[id] = m
		}
		if demand > 0 {
			s.total += demand
			s.busiest = append(s.busiest, scheduler.Busy{Pair: p, Rate: demand})
			written += m.written * m.fading(now)
		}
	}
	known.remember(s.busiest, now)
	s.busiest = topBusiest(s.busiest)
	r.updateSlowness(written, float64(s.total), now)
	s.speed = 1 - r.slowness
	r.cached = s
	return s
}

// inherit gives the node's new placements the demand that their dispatchers had elsewhere.
func (r *rates) inherit(view *fsm.View, inc fsm.Incarnation, known *demands, now clock.Reading) {
	if known.empty() {
		return
	}
	for row := range view.DispatchersOn(inc) {
		m := r.meters[row.ID]
		if m.epoch != row.Epoch {
			m = meter{epoch: row.Epoch, at: now}
		}
		if m.observed > 0 {
			continue
		}
		if demand := float64(known.of(row.ID, now)); demand > 0 {
			m.written = demand
			m.coverage = 1
			m.observed = demandHorizon
			r.meters[row.ID] = m
		}
	}
}

func (r *rates) updateSlowness(written, demand float64, now clock.Reading) {
	var elapsed time.Duration
	if r.cached.valid {
		elapsed = clock.MinElapsed(r.cached.at, now)
	}
	r.slowness = max(0, r.slowness-elapsed.Seconds()/slownessMemory.Seconds()*maxSlowness)
	if written >= keepingUp*demand {
		r.behind = 0
		return
	}
	r.behind += elapsed
	if r.behind >= slowAfter {
		r.slowness = max(r.slowness, min(1-written/demand, maxSlowness))
	}
}

// topBusiest sorts the placements by descending rate and returns the first maxBusiest.
func topBusiest(all []scheduler.Busy) []scheduler.Busy {
	slices.SortFunc(all, func(a, b scheduler.Busy) int {
		return cmp.Or(cmp.Compare(b.Rate, a.Rate), cmp.Compare(a.Dispatcher, b.Dispatcher))
	})
	return slices.Clone(all[:min(len(all), maxBusiest)])
}
