package leader

import (
	"cmp"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/weir-project/weir/dispatcher/changefeed/health"
	"github.com/weir-project/weir/fence/clock"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/leader/scheduler"
)

// When a database goes down or comes back, the nodes' checks see that at different times. Comparing any failure with any pass
// would therefore blame a healthy node at both ends of an outage. A node is blamed only after this sequence: its check fails, a
// check that starts afterwards passes on another node, and a check that starts after that fails again.

const (
	// resultLife is how long a result is used. A pass that is still needed is renewed after passRefresh.
	resultLife  = 45 * time.Second
	passRefresh = 20 * time.Second
	// passTrusted is how long a pass allows moves to its node, which may have broken since.
	passTrusted = 5 * time.Second
	// A failed check is repeated after firstRetry, doubling up to maxRetry. While no node passes, the database is probably
	// down, and the checks are what ends the dispatchers' backoff. They are then repeated every outageRetry.
	outageRetry = 1500 * time.Millisecond
	firstRetry  = time.Second
	maxRetry    = 15 * time.Second
	// Whether a node has a sink's file is checked every fileRefresh, or every fileSearch while no node is known to have it.
	fileRefresh = time.Minute
	fileSearch  = 5 * time.Second
)

// checkResults holds the checks of one leader term. It is safe for concurrent use.
type checkResults struct {
	mu        sync.Mutex
	feeds     map[fsm.ChangefeedID]*feedChecks
	running   map[scheduler.Route]bool
	perNode   map[fsm.Incarnation]int // running checks
	requested []scheduler.Route       // by the latest plan
	suspects  map[fsm.ChangefeedID][]scheduler.Suspect
	started   uint64 // numbers the checks
	news      bool   // a result may have made another check due
}

// feedChecks holds the results for one source and sink.
type feedChecks struct {
	source, sink string
	access       map[fsm.Incarnation]*accessResult
	files        map[fsm.Incarnation]fileResult
	// Checks are numbered in the order in which they start. lastFailure is the highest number at the time when a node last
	// began to fail. A check up to that number may have run before the outage, so its pass does not show that the databases are
	// up. Likewise, firstFound is the highest number at the time when the sink's file was first seen, and a check up to it does
	// not show that a node lacks the file.
	lastFailure, firstFound uint64
	// isDown is set from a node's first failure until the next pass. recoveredMS is when that pass began, in the state machine's time.
	isDown      bool
	recoveredMS uint64
}

// accessResult is the result of a node's latest check. Its state is zero if that check ended without a result.
type accessResult struct {
	state   accessState
	node    fsm.NodeName
	at      clock.Reading // when it finished
	logMS   uint64        // when it started, in the state machine's time
	failure string
	sinceMS int64         // the wall clock at the first of the consecutive failures
	retry   time.Duration // after a failure
}

type accessState uint8

const (
	checkPassed accessState = iota + 1
	checkFailed
	checkFailedAlone // while another node's check passes
)

func (a *accessResult) failed() bool { return a.state == checkFailed || a.state == checkFailedAlone }

type fileResult struct {
	found bool
	at    clock.Reading
}

// runningCheck is a check that has been started.
type runningCheck struct {
	node     fsm.Node
	feed     fsm.Changefeed
	results  *feedChecks
	number   uint64
	logMS    uint64
	compared bool // another node's check had passed
}

func (c *runningCheck) route() scheduler.Route {
	return scheduler.Route{Incarnation: c.node.Incarnation, Changefeed: c.feed.ID}
}

func newCheckResults() *checkResults {
	return &checkResults{
		feeds: make(map[fsm.ChangefeedID]*feedChecks), running: make(map[scheduler.Route]bool), perNode: make(map[fsm.Incarnation]int),
	}
}

func (f *feedChecks) anyPassed() bool {
	for _, a := range f.access {
		if a.state == checkPassed {
			return true
		}
	}
	return false
}

func (f *feedChecks) anyFound() bool {
	for _, file := range f.files {
		if file.found {
			return true
		}
	}
	return false
}

func (f *feedChecks) describes(feed *fsm.Changefeed) bool {
	return f != nil && f.source == feed.Source && f.sink == feed.Sink
}

// due reports whether a node's result should be renewed.
func (f *feedChecks) due(inc fsm.Incarnation, now clock.Reading, maxAge time.Duration) bool {
	a := f.access[inc]
	switch {
	case a == nil, a.state == checkFailed && f.anyPassed():
		return true
	case a.state == checkPassed:
		return clock.MaxElapsed(a.at, now) >= maxAge
	default:
		return clock.MaxElapsed(a.at, now) >= a.retry
	}
}

func (s *checkResults) request(routes []scheduler.Route) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.requested = routes
}

func (s *checkResults) takeRequests() []scheduler.Route {
	s.mu.Lock()
	defer s.mu.Unlock()
	routes := s.requested
	s.requested = nil
	return routes
}

func (s *checkResults) hasNews() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.news
}

func (s *checkResults) setSuspects(suspects map[fsm.ChangefeedID][]scheduler.Suspect) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.suspects = suspects
}

// sweep evicts the results that are old, or whose node, changefeed, source or sink is gone.
func (s *checkResults) sweep(view *fsm.View, now clock.Reading) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.news = false
	gone := func(inc fsm.Incarnation) bool {
		n, _ := view.NodeOf(inc)
		return n.Status != fsm.NodeStatusLive
	}
	for id, f := range s.feeds {
		if feed, _ := view.ChangefeedByID(id); !f.describes(&feed) {
			delete(s.feeds, id)
			continue
		}
		maps.DeleteFunc(f.files, func(inc fsm.Incarnation, _ fileResult) bool { return gone(inc) })
		maps.DeleteFunc(f.access, func(inc fsm.Incarnation, a *accessResult) bool {
			return gone(inc) || clock.MaxElapsed(a.at, now) >= resultLife
		})
	}
}

// begin returns nil unless the check is due and within the limits.
func (s *checkResults) begin(node fsm.Node, feed fsm.Changefeed, now clock.Reading, maxAge time.Duration) *runningCheck {
	s.mu.Lock()
	defer s.mu.Unlock()
	f := s.feeds[feed.ID]
	if !f.describes(&feed) {
		f = &feedChecks{
			source: feed.Source, sink: feed.Sink,
			access: make(map[fsm.Incarnation]*accessResult), files: make(map[fsm.Incarnation]fileResult),
		}
		s.feeds[feed.ID] = f
	}
	c := &runningCheck{node: node, feed: feed, results: f, number: s.started + 1, compared: f.anyPassed()}
	if s.running[c.route()] || len(s.running) >= checksAtOnce || s.perNode[node.Incarnation] >= checksPerNode ||
		!f.due(node.Incarnation, now, maxAge) {
		return nil
	}
	s.started++
	s.running[c.route()] = true
	s.perNode[node.Incarnation]++
	return c
}

// release requires s.mu.
func (s *checkResults) release(c *runningCheck) {
	delete(s.running, c.route())
	s.perNode[c.node.Incarnation]--
	if s.perNode[c.node.Incarnation] == 0 {
		delete(s.perNode, c.node.Incarnation)
	}
}

// abandon ends a check that had no result, and delays the next one.
func (s *checkResults) abandon(c *runningCheck, now clock.Reading) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.release(c)
	c.results.access[c.node.Incarnation] = &accessResult{at: now, retry: firstRetry}
}

// finish records a result, and reports whether the node has just been found to fail alone.
func (s *checkResults) finish(c *runningCheck, result CheckResult, now clock.Reading, wallMS int64) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.release(c)
	s.news = true
	f, inc := c.results, c.node.Incarnation
	if writesFile(c.feed) {
		f.recordFile(c, fileResult{found: result.HasSinkFile, at: now}, s.started)
	}
	previous := cmp.Or(f.access[inc], &accessResult{})
	next := &accessResult{state: checkFailed, node: c.node.Name, at: now, logMS: c.logMS, failure: result.Failure}
	switch {
	case result.Failure == "" && c.number <= f.lastFailure:
		delete(f.access, inc)
		return false
	case result.Failure == "":
		next.state = checkPassed
		if f.isDown {
			f.isDown, f.recoveredMS = false, c.logMS
		}
	case previous.failed():
		next.sinceMS, next.retry = previous.sinceMS, min(2*previous.retry, maxRetry)
		if !f.anyPassed() {
			next.retry = outageRetry
		}
		if c.compared && f.anyPassed() {
			next.state = checkFailedAlone
		}
	default:
		next.sinceMS, next.retry = wallMS, firstRetry
		f.lastFailure, f.isDown = s.started, true
		maps.DeleteFunc(f.access, func(_ fsm.Incarnation, a *accessResult) bool { return a.state == checkPassed })
	}
	f.access[inc] = next
	return next.state == checkFailedAlone && previous.state != checkFailedAlone
}

// recordFile records whether a node has the sink's file. The first dispatcher creates that file, so a node that lacked it
// earlier may have it now. When the file is first found, the earlier results are discarded, and so are the negative results of
// checks that were already running.
func (f *feedChecks) recordFile(c *runningCheck, file fileResult, newest uint64) {
	if file.found && !f.anyFound() {
		f.firstFound = newest
		clear(f.files)
	}
	if file.found || c.number > f.firstFound {
		f.files[c.node.Incarnation] = file
	}
}

func (s *checkResults) fileCheckDue(route scheduler.Route, now clock.Reading) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	f := s.feeds[route.Changefeed]
	if f == nil {
		return true
	}
	file, known := f.files[route.Incarnation]
	age := clock.MaxElapsed(file.at, now)
	return !known || age >= fileRefresh || (age >= fileSearch && !f.anyFound())
}

// sinkFiles returns whether each node that has been checked has the sink's file, and the nodes whose checks fail.
func (s *checkResults) sinkFiles(feed *fsm.Changefeed) (found, failing map[fsm.Incarnation]bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	f := s.feeds[feed.ID]
	if !f.describes(feed) {
		return nil, nil
	}
	found = make(map[fsm.Incarnation]bool, len(f.files))
	for inc, file := range f.files {
		found[inc] = file.found
	}
	return found, f.failing()
}

// checkedSince reports whether a check that began after the log time has a result.
func (s *checkResults) checkedSince(route scheduler.Route, logMS uint64) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	f := s.feeds[route.Changefeed]
	return f != nil && f.access[route.Incarnation] != nil && f.access[route.Incarnation].logMS > logMS
}

func (s *checkResults) failsAlone(route scheduler.Route) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	f := s.feeds[route.Changefeed]
	return f != nil && f.access[route.Incarnation] != nil && f.access[route.Incarnation].state == checkFailedAlone && f.anyPassed()
}

func (f *feedChecks) failing() map[fsm.Incarnation]bool {
	nodes := make(map[fsm.Incarnation]bool)
	for inc, a := range f.access {
		if a.failed() {
			nodes[inc] = true
		}
	}
	return nodes
}

// failing returns the nodes whose latest check has failed, by changefeed.
func (s *checkResults) failing() map[fsm.ChangefeedID]map[fsm.Incarnation]bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	all := make(map[fsm.ChangefeedID]map[fsm.Incarnation]bool)
	for id, f := range s.feeds {
		if nodes := f.failing(); len(nodes) > 0 {
			all[id] = nodes
		}
	}
	return all
}

// forScheduler returns the results in a fixed order. If one node has failed and another has passed since, the outage may simply
// have ended. The failure is then left out until a repeated check has confirmed it, so that the end of an outage moves no work.
func (s *checkResults) forScheduler(view *fsm.View, now clock.Reading) (checks []scheduler.Check) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for id, f := range s.feeds {
		if len(f.access) == 0 {
			continue
		}
		if feed, _ := view.ChangefeedByID(id); !f.describes(&feed) {
			continue
		}
		passed := f.anyPassed()
		for inc, a := range f.access {
			trusted := a.state == checkPassed && clock.MaxElapsed(a.at, now) < passTrusted
			if trusted || a.state == checkFailedAlone || (a.state == checkFailed && !passed) {
				route := scheduler.Route{Incarnation: inc, Changefeed: id}
				checks = append(checks, scheduler.Check{Route: route, OK: trusted, Detail: a.failure, RecoveredMS: f.recoveredMS})
			}
		}
	}
	slices.SortFunc(checks, func(a, b scheduler.Check) int {
		return cmp.Or(cmp.Compare(a.Incarnation, b.Incarnation), cmp.Compare(a.Changefeed, b.Changefeed))
	})
	return checks
}

// suspectNodes returns the eligible nodes that fail their check alone, and those that perform no checks and on which the changefeed
// has failed.
func (r *leaderTerm) suspectNodes(e *eligibility, feed fsm.Changefeed) (nodes []health.SuspectNode) {
	failing, suspects := r.checks.blamed(&feed)
	for inc, a := range failing {
		if e.couldRun(inc, feed) {
			nodes = append(nodes, health.CannotConnect(a.node, a.failure, a.sinceMS))
		}
	}
	for _, s := range suspects {
		sinceMS := e.view.WallMS(s.LastMS, r.cfg.WallMS())
		nodes = append(nodes, health.FailsPlacements(s.Node, s.Reason, s.Detail, sinceMS))
	}
	slices.SortFunc(nodes, func(a, b health.SuspectNode) int { return cmp.Compare(a.Node, b.Node) })
	return nodes
}

func (s *checkResults) blamed(feed *fsm.Changefeed) (map[fsm.Incarnation]accessResult, []scheduler.Suspect) {
	s.mu.Lock()
	defer s.mu.Unlock()
	f := s.feeds[feed.ID]
	if !f.describes(feed) || !f.anyPassed() {
		return nil, s.suspects[feed.ID]
	}
	failing := make(map[fsm.Incarnation]accessResult)
	for inc, a := range f.access {
		if a.state == checkFailedAlone {
			failing[inc] = *a
		}
	}
	return failing, s.suspects[feed.ID]
}
