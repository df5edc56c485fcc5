package leader

import (
	"maps"
	"sync"

	"github.com/weir-project/weir/fence/clock"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/leader/scheduler"
)

// demands remembers the demand of each busy dispatcher beyond the end of its placement. The scheduler needs it to choose the
// next node after a failover. It also stands in for a new placement's demand until that has been measured, so that the
// destination of a move does not look idle.
type demands struct {
	mu      sync.Mutex
	latest  map[fsm.DispatcherID]demandSample
	sweptAt clock.Reading
}

type demandSample struct {
	rate uint64
	at   clock.Reading
}

func (d *demands) remember(busy []scheduler.Busy, now clock.Reading) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.latest == nil {
		d.latest = make(map[fsm.DispatcherID]demandSample)
		d.sweptAt = now
	}
	for _, b := range busy {
		d.latest[b.Dispatcher] = demandSample{b.Rate, now}
	}
	if clock.MinElapsed(d.sweptAt, now) > demandStale {
		maps.DeleteFunc(d.latest, func(_ fsm.DispatcherID, s demandSample) bool { return clock.MinElapsed(s.at, now) > demandStale })
		d.sweptAt = now
	}
}

func (d *demands) of(id fsm.DispatcherID, now clock.Reading) uint64 {
	d.mu.Lock()
	defer d.mu.Unlock()
	s, known := d.latest[id]
	if !known || clock.MinElapsed(s.at, now) > demandStale {
		return 0
	}
	return s.rate
}

func (d *demands) empty() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return len(d.latest) == 0
}

// loads implements scheduler.Loads for one plan.
type loads struct {
	r     *leaderTerm
	view  *fsm.View
	now   clock.Reading
	nodes map[fsm.Incarnation]nodeLoad
}

type nodeLoad struct {
	loadSummary
	peer  *peer // nil if the node has not connected in this term
	known bool
}

func (r *leaderTerm) loads(view *fsm.View, now clock.Reading) *loads {
	return &loads{r: r, view: view, now: now, nodes: make(map[fsm.Incarnation]nodeLoad)}
}

func (l *loads) of(inc fsm.Incarnation) nodeLoad {
	if n, cached := l.nodes[inc]; cached {
		return n
	}
	c := l.r.peer(inc)
	if c == nil {
		return nodeLoad{speed: 1}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	l.nodes[inc] = nodeLoad{
		loadSummary: c.rates.summary(l.view, inc, &l.r.demands, l.now), peer: c,
		known: c.heard && clock.MinElapsed(c.rates.since, l.now) >= rateKnown,
	}
	return l.nodes[inc]
}

// Node implements scheduler.Loads.
func (l *loads) Node(inc fsm.Incarnation) (uint64, bool) {
	n := l.of(inc)
	return n.total, n.known
}

// Busiest implements scheduler.Loads.
func (l *loads) Busiest(inc fsm.Incarnation) []scheduler.Busy { return l.of(inc).busiest }

func (l *loads) speed(inc fsm.Incarnation) float64 { return l.of(inc).speed }

// meter returns the meter of a dispatcher's current placement, if it has reported progress.
func (l *loads) meter(row fsm.Dispatcher) (meter, bool) {
	c := l.of(row.Incarnation).peer
	if c == nil {
		return meter{}, false
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	m, ok := c.rates.meters[row.ID]
	return m, ok && m.epoch == row.Epoch
}

// Rate implements scheduler.Loads. Nodes report only changes, so a running dispatcher without recent progress is idle.
func (l *loads) Rate(row fsm.Dispatcher) (uint64, bool) {
	if row.Phase == fsm.Absent {
		return l.r.demands.of(row.ID, l.now), false
	}
	known := l.of(row.Incarnation).known && row.Phase == fsm.Running
	m, reported := l.meter(row)
	if !reported {
		return 0, known
	}
	return m.summarized, known && m.observed > 0
}

// inLongWrite reports whether a move would discard the work of a long transaction. A shard has no position from which to infer that,
// so its worker reports it.
func (l *loads) inLongWrite(row fsm.Dispatcher) bool {
	c := l.of(row.Incarnation).peer
	if c != nil && c.isWorker.Load() {
		p, _ := c.progressOf(row, l.now)
		return p.LongWrite
	}
	m, reported := l.meter(row)
	return reported && m.inLongWrite()
}
