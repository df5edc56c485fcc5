package leader

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/weir-project/weir/dispatcher/session"
	"github.com/weir-project/weir/fence/clock"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/leader/scheduler"
)

// A node can send heartbeats and yet be unable to work, for example because it has the wrong password. This file decides which
// nodes check their access to a changefeed's source and sink, and when. checkresults.go interprets the results.

// Checker has a node test its access to the source and the sink of a changefeed. It must be safe for concurrent use.
type Checker interface {
	// CanCheck reports whether the incarnation has shown that it performs checks.
	CanCheck(inc fsm.Incarnation) bool
	// Check returns an error if there is no result, for example because the node has ended. It returns promptly when ctx is done.
	Check(ctx context.Context, node fsm.Node, feed fsm.Changefeed) (CheckResult, error)
}

// CheckResult is what a node has found.
type CheckResult struct {
	// Failure is empty if the node can reach both the source and the sink.
	Failure string
	// HasSinkFile means that the sink is a file, and that the node has one at its path.
	HasSinkFile bool
}

const (
	// checksEvery is how often due checks are started, and troublesEvery how often the leader looks for nodes in trouble.
	checksEvery   = 100 * time.Millisecond
	troublesEvery = time.Second
	// troubleAfter is how long a placement must be starting or stalled before its node is checked. A check that has passed is
	// repeated after troubleRecheck while that lasts. troubleScanLimit limits the operators that are scanned for slow starts.
	troubleAfter     = 3 * time.Second
	troubleRecheck   = 5 * time.Second
	troubleScanLimit = 4_096
	// checkTimeout is longer than an agent's own limit, so that an unresponsive database yields a failure instead of no result.
	checkTimeout = 15 * time.Second
	// checksAtOnce limits the running checks, and checksPerNode keeps one node whose checks hang from using all of them.
	checksAtOnce  = 64
	checksPerNode = 4
	// While a node's check fails, another node is checked for comparison. Once maxCompared nodes fail, the database is probably
	// down, and only a node that runs the changefeed is chosen for that.
	maxCompared = 4
	// newcomersPerRound spreads the first checks of a large cluster over time.
	newcomersPerRound = 4
	// checkerPatience is how long a node gets to show that it performs checks, from its first heartbeat in this term.
	checkerPatience = 3 * time.Second
)

// checkRound starts the checks that are due in one view.
type checkRound struct {
	*leaderTerm
	view     *fsm.View
	now      clock.Reading
	eligible *eligibility
	start    func(*runningCheck)
	cancels  []fsm.Command // for the caller to propose
}

func (r *leaderTerm) checkLoop(ctx context.Context) error {
	var running sync.WaitGroup
	defer running.Wait()
	rounds := 0
	return r.every(ctx, checksEvery, func(context.Context) error {
		requested := r.checks.takeRequests()
		thorough := rounds%int(troublesEvery/checksEvery) == 0
		rounds++
		if !thorough && len(requested) == 0 && !r.checks.hasNews() {
			return nil
		}
		view := r.fresh()
		round := checkRound{leaderTerm: r, view: view, now: r.cfg.Clock.Now(), eligible: r.eligibility(view)}
		round.start = func(c *runningCheck) { running.Go(func() { r.runCheck(ctx, c) }) }
		round.run(requested, thorough)
		for batch := range slices.Chunk(round.cancels, perProposal) {
			if _, err := r.propose(ctx, scheduler.By, batch...); err != nil {
				r.log.Debug("hopeless starts not canceled; will retry", "error", err)
				break
			}
			r.kick()
		}
		return nil
	})
}

// run starts the checks that are due, the most urgent first, because only a limited number can run at once. A thorough round
// also searches the cluster for reasons to check.
func (c *checkRound) run(requested []scheduler.Route, thorough bool) {
	c.checks.sweep(c.view, c.now)
	if thorough {
		c.declarations.forgetRemoved(c.cfg.Viewer)
		c.checkTroubled()
		c.checkSuspects()
		c.checkOutages()
	}
	for _, route := range requested {
		c.check(route, passTrusted)
	}
	for id, failing := range c.checks.failing() {
		c.checkFailing(id, failing)
	}
	if thorough {
		c.checkSinkFiles()
		c.checkNewcomers()
	}
}

// check starts a check of a route, which is a node together with a changefeed. It does nothing if one is running, the last one
// has failed and is backing off, or the last one has passed within maxAge.
func (c *checkRound) check(route scheduler.Route, maxAge time.Duration) {
	node, _ := c.view.NodeOf(route.Incarnation)
	feed, exists := c.view.ChangefeedByID(route.Changefeed)
	if !exists || !c.checksNow(node) {
		return
	}
	if started := c.checks.begin(node, feed, c.now, maxAge); started != nil {
		started.logMS = c.view.Meta().TimeMS
		c.start(started)
	}
}

// agents omits the workers of groups, which perform no checks, and of which there can be thousands.
func (c *checkRound) agents() (agents []*peer) {
	for _, p := range c.sortedPeers() {
		if !p.isWorker.Load() {
			agents = append(agents, p)
		}
	}
	return agents
}

func (c *checkRound) checksNow(n fsm.Node) bool {
	if n.Status != fsm.NodeStatusLive || n.Group != "" {
		return false
	}
	p := c.peer(n.Incarnation)
	return c.cfg.Checker.CanCheck(n.Incarnation) && p != nil && p.alive(c.now, leaseOf(n))
}

// checkTroubled checks the nodes on which placements are stalled or slow to start. If such a node fails its check while another
// node passes, it also cancels the starts that the scheduler has ordered there. A connection that hangs would otherwise hold
// them until the node's start timeout.
func (c *checkRound) checkTroubled() {
	troubled := make(map[scheduler.Route]bool)
	add := func(row fsm.Dispatcher) scheduler.Route {
		table, _ := c.view.Table(row.Table)
		route := scheduler.Route{Incarnation: row.Incarnation, Changefeed: table.Changefeed}
		troubled[route] = true
		return route
	}
	for _, p := range c.agents() {
		for _, row := range p.stalledFor(c.view, c.now, troubleAfter) {
			add(row)
		}
	}
	budget := troubleScanLimit
	for op := range c.view.Operators() {
		if budget == 0 {
			break
		}
		budget--
		row, waits := c.view.WaitsFor(op)
		if !waits || row.Phase != fsm.Starting || c.view.Meta().TimeMS-row.PhaseMS < uint64(troubleAfter.Milliseconds()) {
			continue
		}
		route := add(row)
		if _, pinned := c.view.Pin(row.ID); !pinned && op.By == scheduler.By && c.checks.failsAlone(route) {
			c.cancels = append(c.cancels, &fsm.CancelOperator{Op: op.ID})
		}
	}
	for route := range troubled {
		c.check(route, troubleRecheck)
	}
}

// checkSuspects checks the nodes on which placements have failed. A node that performs no checks is recorded as a suspect
// instead, so that the changefeed's health can name it.
func (c *checkRound) checkSuspects() {
	unchecked := make(map[fsm.ChangefeedID][]scheduler.Suspect)
	for _, s := range scheduler.SuspectsOf(c.view, 0) {
		node, _ := c.view.Node(s.Node)
		route := scheduler.Route{Incarnation: node.Incarnation, Changefeed: s.Changefeed}
		switch p := c.peer(node.Incarnation); {
		case node.Status != fsm.NodeStatusLive, p == nil: // whether a node performs checks is unknown until it connects
		case !c.canCheck(node.Incarnation):
			unchecked[s.Changefeed] = append(unchecked[s.Changefeed], s)
		case !c.checks.checkedSince(route, s.LastMS):
			c.check(route, firstRetry)
		}
	}
	c.checks.setSuspects(unchecked)
}

// checkOutages checks one node for each changefeed whose trigger is backing off. If a database is down, every node fails and none
// becomes a suspect, but only a check that has failed can notice when the database is back.
func (c *checkRound) checkOutages() {
	for feed := range c.view.Changefeeds() {
		trigger, _ := c.view.Dispatcher(feed.Trigger)
		if feed.Status != fsm.ChangefeedRunning || trigger.Phase != fsm.Absent || trigger.Failures < 2 {
			continue
		}
		for n := range c.view.Nodes() {
			if c.checksNow(n) && c.eligible.couldRun(n.Incarnation, feed) {
				c.check(scheduler.Route{Incarnation: n.Incarnation, Changefeed: feed.ID}, troubleRecheck)
				break
			}
		}
	}
}

// checkFailing repeats the failed checks of a changefeed, and keeps one other node's check current for comparison. A node that
// runs the changefeed is the most likely to pass.
func (c *checkRound) checkFailing(id fsm.ChangefeedID, failing map[fsm.Incarnation]bool) {
	feed, _ := c.view.ChangefeedByID(id)
	relevant := false
	for inc := range failing {
		if feed.Status == fsm.ChangefeedRunning && c.eligible.couldRun(inc, feed) {
			relevant = true
			c.check(scheduler.Route{Incarnation: inc, Changefeed: id}, passRefresh)
		}
	}
	if !relevant {
		return
	}
	var other fsm.Incarnation
	for n := range c.view.Nodes() {
		if failing[n.Incarnation] || !c.checksNow(n) || !c.eligible.couldRun(n.Incarnation, feed) {
			continue
		}
		if running, _ := c.view.RunningSet(id, n.Incarnation); running > 0 {
			other = n.Incarnation
			break
		}
		if other == 0 && len(failing) < maxCompared {
			other = n.Incarnation
		}
	}
	c.check(scheduler.Route{Incarnation: other, Changefeed: id}, passRefresh)
}

// checkNewcomers checks a few changefeeds on each node that has joined. The scheduler may have no work for the node until another
// one fails, which is the worst time to find out that it has the wrong password.
func (c *checkRound) checkNewcomers() {
	budget := newcomersPerRound
	for _, p := range c.agents() {
		n, _ := c.view.NodeOf(p.inc)
		if budget == 0 || p.heardFor(c.now) < troubleAfter || !c.checksNow(n) || p.firstChecked.Swap(true) {
			continue
		}
		budget--
		checked := 0
		for feed := range c.view.Changefeeds() {
			running, _ := c.view.RunningSet(feed.ID, p.inc)
			if checked < checksPerNode && running == 0 && feed.Status == fsm.ChangefeedRunning && c.eligible.couldRun(p.inc, feed) {
				checked++
				c.check(scheduler.Route{Incarnation: p.inc, Changefeed: feed.ID}, passRefresh)
			}
		}
	}
}

// checkSinkFiles finds out which nodes have the file of each SQLite sink, before a failover depends on it.
func (c *checkRound) checkSinkFiles() {
	for feed := range c.view.Changefeeds() {
		if !writesFile(feed) || feed.Status == fsm.ChangefeedIsRemoving {
			continue
		}
		nodes := c.eligible.candidates(feed)
		if len(nodes) == 1 && c.eligible.supports(nodes[0].Incarnation, feed) {
			continue // no result would change where it runs
		}
		for _, n := range nodes {
			route := scheduler.Route{Incarnation: n.Incarnation, Changefeed: feed.ID}
			if c.checks.fileCheckDue(route, c.now) {
				c.check(route, firstRetry)
			}
		}
	}
}

func (r *leaderTerm) runCheck(ctx context.Context, c *runningCheck) {
	ctx, cancel := context.WithTimeout(ctx, checkTimeout)
	defer cancel()
	result, err := r.cfg.Checker.Check(ctx, c.node, c.feed)
	if err != nil {
		r.log.Debug("a check had no result", "node", c.node.Name, "changefeed", hclog.Quote(c.feed.Name), "error", err)
		r.checks.abandon(c, r.cfg.Clock.Now())
		return
	}
	if r.checks.finish(c, result, r.cfg.Clock.Now(), r.cfg.WallMS()) {
		r.log.Warn("a node cannot reach a source or sink that another node can reach", "node", c.node.Name,
			"changefeed", hclog.Quote(c.feed.Name), "error", hclog.Quote(result.Failure))
	}
}

// canCheck reports whether moves to an incarnation must wait for a check.
//
// An agent shows that it performs checks only shortly after its first heartbeat, and must not get work unchecked in between. A
// node that supports PostgreSQL sources is therefore taken for an agent during checkerPatience. Any other node is a custom
// worker, and need not wait.
func (r *leaderTerm) canCheck(inc fsm.Incarnation) bool {
	p := r.peer(inc)
	if r.cfg.Checker == nil || p == nil {
		return false
	}
	if r.cfg.Checker.CanCheck(inc) {
		return true
	}
	schemes := p.schemes.Load()
	return schemes != nil && len(schemes.Sources) > 0 && schemes.SupportsSource(postgresScheme) &&
		p.heardFor(r.cfg.Clock.Now()) < checkerPatience
}

// heardFor returns the time since the node's first heartbeat in this term.
func (c *peer) heardFor(now clock.Reading) time.Duration {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.heard {
		return 0
	}
	return clock.MinElapsed(c.firstHeardAt, now)
}

// noteStall keeps the index of stalled placements, so that finding them does not read every placement. c.mu must be held.
func (c *peer) noteStall(p *session.Progress) {
	if p.StallReason == "" || p.StallReason == fsm.UnknownTable.String() {
		delete(c.stalled, p.Dispatcher)
		return
	}
	c.stalled[p.Dispatcher] = struct{}{}
}

// stalledFor returns the node's placements that have been stalled or retrying for at least the given time.
func (c *peer) stalledFor(view *fsm.View, now clock.Reading, least time.Duration) (rows []fsm.Dispatcher) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for id := range c.stalled {
		p := c.progress[id]
		row, _ := view.Dispatcher(id)
		if row.Incarnation != c.inc || row.Epoch != p.Epoch {
			delete(c.stalled, id)
		} else if p.asOf(now).StateAgeMS >= least.Milliseconds() {
			rows = append(rows, row)
		}
	}
	return rows
}
