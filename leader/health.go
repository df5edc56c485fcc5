package leader

import (
	"context"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/weir-project/weir/dispatcher/changefeed/health"
	"github.com/weir-project/weir/dispatcher/changefeed/inspection"
	"github.com/weir-project/weir/dispatcher/session"
	"github.com/weir-project/weir/fence/clock"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/base/concern"
)

const (
	// healthEvery is how often health is evaluated when no client asks for it.
	healthEvery = time.Second
	// A result is reused for healthCostPerDispatcher times the number of dispatchers that were read for it. This bounds
	// the share of a core that huge changefeeds take, and keeps small ones current.
	healthCostPerDispatcher = 10 * time.Microsecond
	// reconnectWithin is how long nodes get to find a new leader before they count as unreachable.
	reconnectWithin = time.Second
	// recallWithin is how long a new leader consults the lag that its predecessor recorded. Its own results then carry it on.
	recallWithin = 5 * time.Second
)

// healthResults holds the latest result for each changefeed.
type healthResults struct {
	troubles atomic.Uint64 // heartbeats that reported a problem, and inspections with a new finding
	// lowestThresholdMS is the lowest lag threshold of any changefeed.
	lowestThresholdMS atomic.Int64

	mu    sync.Mutex
	feeds map[fsm.ChangefeedID]healthResult
	// sources is nil until the first inspection.
	sources map[fsm.ChangefeedID]*health.Source
	// differences has the findings of reconciliations. It lacks the changefeeds without any.
	differences map[fsm.ChangefeedID][]concern.Concern
}

type healthResult struct {
	health.Health
	index, statusAt uint64 // of the view, and of the changefeed in it
	at              clock.Reading
	reuseFor        time.Duration
	steady          steadyState // before the evaluation
}

// steadyState saves the periodic evaluation from reading every dispatcher of a healthy changefeed. The state is steady while
// all dispatchers run on reachable nodes, with no operator and no barrier. Every event that could then affect health changes
// one of these fields, so a changefeed that was OK is still OK if they are equal. The zero value means that the state is not
// steady.
type steadyState struct {
	lastEpoch      fsm.Epoch // advances with every operator and placement
	troubles       uint64
	statusAt       uint64
	lagThresholdMS uint64
}

// steadyStateOf reads at most one dispatcher.
func (r *leaderTerm) steadyStateOf(view *fsm.View, feed fsm.Changefeed, now clock.Reading) steadyState {
	if view.OperatorCount() > 0 {
		return steadyState{}
	}
	for range view.AbsentDispatchers(feed.ID) {
		return steadyState{}
	}
	for range view.Barriers(feed.ID) {
		return steadyState{}
	}
	for inc := range view.RunningIncarnations(feed.ID) {
		n, _ := view.NodeOf(inc)
		if c := r.peer(inc); c == nil || !c.heardWithin(now, leaseOf(n)) {
			return steadyState{}
		}
	}
	return steadyState{
		lastEpoch: view.Meta().LastEpoch, troubles: r.health.troubles.Load(), statusAt: feed.StatusAt, lagThresholdMS: feed.LagThresholdMS,
	}
}

// staysOK reports whether the changefeed is known to be OK without reading its dispatchers.
func (r *leaderTerm) staysOK(view *fsm.View, feed fsm.Changefeed) bool {
	steady := r.steadyStateOf(view, feed, r.cfg.Clock.Now())
	r.health.mu.Lock()
	defer r.health.mu.Unlock()
	last := r.health.feeds[feed.ID]
	return last.State == health.OK && steady != steadyState{} && steady == last.steady
}

// countTroubles ends the steady state if a heartbeat reports a copy, a stall, a skipped span or high lag. It must be called after the
// reports are recorded. Otherwise an evaluation could see the new count without the reports, and its OK would be reused.
func (h *healthResults) countTroubles(reports []session.Progress) {
	for i := range reports {
		if p := &reports[i]; p.Copying || p.StallReason != "" || p.SkipReason != "" || p.LagMS > h.lowestThresholdMS.Load() {
			h.troubles.Add(1)
			return
		}
	}
}

// Health returns the health of a changefeed of the view; false if this server does not lead. Right after an election it
// waits up to a second for the nodes' first heartbeats.
func (l *Leader) Health(ctx context.Context, view *fsm.View, feed fsm.Changefeed) (health.Health, bool) {
	r := l.informedTerm(ctx, view)
	if r == nil {
		return health.Health{}, false
	}
	return r.healthOf(view, feed), true
}

// TableHealth returns a function that gives the status of each table of a changefeed; nil if this server does not lead. It waits
// as [Leader.Health] does. The function is not safe for concurrent use.
func (l *Leader) TableHealth(ctx context.Context, view *fsm.View, feed fsm.Changefeed) func(fsm.Table) health.TableStatus {
	r := l.informedTerm(ctx, view)
	if r == nil {
		return nil
	}
	var rate uint64
	now := r.cfg.Clock.Now()
	r.health.mu.Lock()
	in := r.healthInput(view, feed, now, func(rowsPerSecond uint64) { rate += rowsPerSecond })
	r.health.mu.Unlock()
	evaluate := health.TableEvaluator(in, feed)
	return func(table fsm.Table) health.TableStatus {
		rate = 0
		status := evaluate(table)
		status.RowsPerSecond, status.Measured = rate, r.hasMeasuredRates(now)
		return status
	}
}

// informedTerm returns the current term once the nodes have had time to report in it; nil if this server does not lead.
func (l *Leader) informedTerm(ctx context.Context, view *fsm.View) *leaderTerm {
	r := l.current()
	for r != nil && r.awaitsNodes(view) {
		if clock.Sleep(ctx, r.cfg.Timers, reconcileEvery) != nil {
			return nil
		}
	}
	return r
}

// AllHealth returns the health of every changefeed by name. It is nil if this server does not lead, or still waits for
// the nodes' first heartbeats.
func (l *Leader) AllHealth() map[string]health.Health {
	if r := l.current(); r != nil {
		return r.allHealth(false)
	}
	return nil
}

// ObserveSource records an attempt to inspect a changefeed's source, which produced a report or else a failure. It does
// nothing if this server does not lead.
func (l *Leader) ObserveSource(feed fsm.Changefeed, report *inspection.Report, failure string) {
	r := l.current()
	if r == nil {
		return
	}
	r.health.mu.Lock()
	defer r.health.mu.Unlock()
	if r.health.sources == nil {
		r.health.sources = make(map[fsm.ChangefeedID]*health.Source)
	}
	now := r.cfg.WallMS()
	source := r.health.sources[feed.ID].Record(feed, now, report, failure)
	r.health.sources[feed.ID] = source
	for _, f := range source.Findings {
		if f.SinceMS == now { // the finding is new
			r.health.troubles.Add(1)
			r.log.Warn("found a problem at a changefeed's source", "changefeed", hclog.Quote(feed.Name), "reason", hclog.Quote(f.Reason),
				"detail", hclog.Quote(f.Detail))
		}
	}
}

// ObserveTables replaces the findings of a changefeed's reconciliations. It does nothing if this server does not lead.
func (l *Leader) ObserveTables(feed fsm.Changefeed, findings []concern.Concern) {
	r := l.current()
	if r == nil {
		return
	}
	r.health.mu.Lock()
	defer r.health.mu.Unlock()
	known := r.health.differences[feed.ID]
	if slices.Equal(known, findings) {
		return
	}
	if r.health.differences == nil {
		r.health.differences = make(map[fsm.ChangefeedID][]concern.Concern)
	}
	r.health.differences[feed.ID] = findings
	r.health.troubles.Add(1)
	for _, f := range findings {
		if !slices.Contains(known, f) {
			r.log.Warn("a changefeed's tables do not agree with the catalogs", "changefeed", hclog.Quote(feed.Name),
				"table", hclog.Quote(f.Table.String()), "reason", hclog.Quote(f.Reason), "detail", hclog.Quote(f.Detail))
		}
	}
}

// monitorHealth evaluates health periodically, so that changes are logged and dated even if no client asks.
func (r *leaderTerm) monitorHealth(ctx context.Context) error {
	return r.every(ctx, healthEvery, func(context.Context) error {
		r.allHealth(true)
		return nil
	})
}

// allHealth returns the health of the changefeeds by name, and evicts the results of removed ones. If onlyChanges is set, it
// omits the changefeeds that are known to be still OK.
func (r *leaderTerm) allHealth(onlyChanges bool) map[string]health.Health {
	view := r.fresh()
	if r.awaitsNodes(view) {
		return nil
	}
	lowest := uint64(fsm.MaxLagThresholdMS)
	for feed := range view.Changefeeds() {
		lowest = min(lowest, feed.EffectiveLagThresholdMS())
	}
	r.health.lowestThresholdMS.Store(int64(lowest))
	all := make(map[string]health.Health)
	for feed := range view.Changefeeds() {
		if !onlyChanges || !r.staysOK(view, feed) {
			all[feed.Name] = r.healthOf(view, feed)
		}
	}
	r.health.mu.Lock()
	defer r.health.mu.Unlock()
	maps.DeleteFunc(r.health.feeds, func(id fsm.ChangefeedID, _ healthResult) bool {
		_, exists := view.ChangefeedByID(id)
		return !exists
	})
	maps.DeleteFunc(r.health.sources, func(id fsm.ChangefeedID, _ *health.Source) bool {
		_, exists := view.ChangefeedByID(id)
		return !exists && id <= view.Meta().LastChangefeed
	})
	maps.DeleteFunc(r.health.differences, func(id fsm.ChangefeedID, findings []concern.Concern) bool {
		_, exists := view.ChangefeedByID(id)
		return len(findings) == 0 || (!exists && id <= view.Meta().LastChangefeed)
	})
	return all
}

// awaitsNodes reports whether the term is so young that a live node may not have found this leader yet.
func (r *leaderTerm) awaitsNodes(view *fsm.View) bool {
	now := r.cfg.Clock.Now()
	if clock.MaxElapsed(r.began, now) >= reconnectWithin {
		return false
	}
	nodes := r.nodeStates(view, now)
	for n := range view.Nodes() {
		if n.Status == fsm.NodeStatusLive && n.Group == "" && !nodes[n.Incarnation].Reachable {
			return true
		}
	}
	return false
}

func (r *leaderTerm) nodeStates(view *fsm.View, now clock.Reading) map[fsm.Incarnation]health.Node {
	nodes := make(map[fsm.Incarnation]health.Node)
	for _, c := range r.sortedPeers() {
		n, _ := view.NodeOf(c.inc)
		nodes[c.inc] = health.Node{Schemes: c.schemes.Load(), Reachable: c.heardWithin(now, leaseOf(n))}
	}
	return nodes
}

func (r *leaderTerm) healthOf(view *fsm.View, feed fsm.Changefeed) health.Health {
	next := healthResult{index: view.Meta().Index, statusAt: feed.StatusAt, at: r.cfg.Clock.Now()}
	r.health.mu.Lock()
	defer r.health.mu.Unlock()
	last := r.health.feeds[feed.ID]
	if last.statusAt == next.statusAt && (next.index < last.index || clock.MaxElapsed(last.at, next.at) < last.reuseFor) {
		return last.Health
	}
	var rate uint64
	next.steady = r.steadyStateOf(view, feed, next.at)
	in := r.healthInput(view, feed, next.at, func(rowsPerSecond uint64) {
		next.reuseFor += healthCostPerDispatcher
		rate += rowsPerSecond
	})
	in.Previous = last.Health
	if r.cfg.LastLag != nil && clock.MinElapsed(r.began, next.at) < recallWithin {
		in.Recalled.LagMS, in.Recalled.AtMS, _ = r.cfg.LastLag(feed.Name)
	}
	next.Health = health.Evaluate(in, feed)
	next.RowsPerSecond, next.Measured = rate, r.hasMeasuredRates(next.at)
	if next.index < last.index { // a slow reader must not replace a newer result
		return next.Health
	}
	r.health.feeds[feed.ID] = next
	if next.State != last.State {
		r.log.Info("changefeed health changed", "changefeed", hclog.Quote(feed.Name), "health", next.State.String(),
			"reason", hclog.Quote(next.Reason), "detail", hclog.Quote(next.Detail))
	}
	return next.Health
}

// healthInput collects what the leader knows about a changefeed. The evaluation calls read with the rate of each dispatcher that
// it reads. r.health.mu must be held.
func (r *leaderTerm) healthInput(view *fsm.View, feed fsm.Changefeed, now clock.Reading, read func(rowsPerSecond uint64)) health.Input {
	eligible := r.eligibility(view)
	return health.Input{
		View: view, NowMS: r.cfg.WallMS(), Nodes: r.nodeStates(view, now), Source: r.health.sources[feed.ID],
		Differences: r.health.differences[feed.ID], Suspects: r.suspectNodes(eligible, feed), Ineligible: eligible.whyNot,
		Progress: func(row fsm.Dispatcher) (session.Progress, bool) {
			read(r.rateOf(row, now))
			return r.progressAt(row, now)
		},
	}
}

func (r *leaderTerm) hasMeasuredRates(now clock.Reading) bool {
	return clock.MinElapsed(r.began, now) >= 2*rateWindow
}
