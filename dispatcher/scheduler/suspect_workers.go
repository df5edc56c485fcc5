package scheduler

import (
	"cmp"
	"slices"

	"github.com/weir-project/weir/fsm"
)

// Shards fail on every worker now and then, so a failure alone says nothing about a worker. This file compares the workers of a
// group. A worker is suspect if several of its failures count against it, and they are far more than its best peer has in the same
// running time. A failure does not count if one of these holds:
//
//   - The shard had run for a long time.
//   - The shard had failed as quickly on its previous worker, or had just failed on this one. The shard may then be broken.
//   - A placement that began on the worker afterwards has lasted clearly longer.

const (
	// longRunMS is the run after which a failure is taken to be a rare error.
	longRunMS = 30_000
	// A suspect has at least suspectFailures failures, and suspectFactor times as many as its best peer's rate would give it.
	suspectFailures = 3
	suspectFactor   = 3
	// clearlyLonger is the factor by which two runs must differ to count as different.
	clearlyLonger = 4
	// startMS is added to the running time of each placement, so that workers on which every start fails have a finite rate.
	startMS = 100
	// peersCompared limits the peers with which one worker is compared.
	peersCompared = 32
)

// shardRun is an ended placement of a shard.
type shardRun struct {
	fsm.PlacementRecord
	// attributed means that it failed, and that the shard's own history does not explain that.
	attributed bool
}

// readGroupPast reads the history of one group, from level 5 on.
func readGroupPast(view *fsm.View, group *fsm.Changefeed) *past {
	h := newPast()
	nowMS := view.Meta().TimeMS
	var runs []shardRun
	for r := range view.RecentPlacementsOf(group.ID) {
		if nowMS-r.EndedMS >= failureMemoryMS || len(runs) == recordsPerPlan {
			break
		}
		if r.Reason == fsm.EndedByGoodbye {
			h.shutdowns.record(r.Node, nowMS-r.EndedMS)
		}
		if r.FailedQuickly() {
			h.quickFailureMS = max(h.quickFailureMS, r.EndedMS)
		}
		runs = append(runs, shardRun{PlacementRecord: r})
	}
	if slices.ContainsFunc(runs, func(r shardRun) bool { return r.Failed() }) {
		slices.Reverse(runs)
		h.attribute(runs)
		newWorkerComparison(view, group, runs).findSuspects(h)
	}
	return h
}

// attribute marks the failures that their shard's previous run does not explain, and notes the moves that have ended in one. The runs
// are in the order of their ends.
func (h *past) attribute(runs []shardRun) {
	previous := make(map[fsm.DispatcherID]*shardRun)
	failedMoves, origins := make(map[fsm.DispatcherID]*shardRun), make(map[fsm.DispatcherID]fsm.NodeName)
	for i := range runs {
		r := &runs[i]
		before := cmp.Or(previous[r.Dispatcher], &shardRun{PlacementRecord: fsm.PlacementRecord{Reason: fsm.EndedByGoodbye}})
		previous[r.Dispatcher] = r
		if !r.Failed() || r.RanMS >= longRunMS {
			continue
		}
		r.attributed = !before.Failed() || before.RanMS > clearlyLonger*r.RanMS+fsm.QuickFailureMS
		if before.OperatorKind == fsm.OpMove {
			failedMoves[r.Dispatcher], origins[r.Dispatcher] = r, before.Node
		} else if origins[r.Dispatcher] == r.Node && !r.attributed {
			delete(failedMoves, r.Dispatcher) // it did no better after it had gone back
		}
	}
	for _, r := range failedMoves { // the maximum does not depend on the order
		h.interruptedMS[r.Node] = max(h.interruptedMS[r.Node], r.EndedMS)
	}
}

// workerComparison holds a group's recent runs, by worker.
type workerComparison struct {
	view  *fsm.View
	group *fsm.Changefeed
	nowMS uint64
	// live has the live workers by name, and own their runs. left has the runs of all other workers, by host.
	live []fsm.Node
	own  map[fsm.NodeName][]*shardRun
	left map[string][]*shardRun
}

func newWorkerComparison(view *fsm.View, group *fsm.Changefeed, runs []shardRun) *workerComparison {
	c := &workerComparison{
		view: view, group: group, nowMS: view.Meta().TimeMS,
		own: make(map[fsm.NodeName][]*shardRun), left: make(map[string][]*shardRun),
	}
	for n := range view.Workers(group.Name) {
		if n.Status == fsm.NodeStatusLive {
			c.live = append(c.live, n)
			c.own[n.Name] = nil
		}
	}
	for i := range runs {
		r := &runs[i]
		if _, lives := c.own[r.Node]; lives {
			c.own[r.Node] = append(c.own[r.Node], r)
		} else if n, known := view.Node(r.Node); known {
			c.left[hostOf(&n)] = append(c.left[hostOf(&n)], r)
		}
	}
	return c
}

func (c *workerComparison) findSuspects(h *past) {
	if len(c.live) < 2 {
		return
	}
	for i := range c.live {
		n := &c.live[i]
		runs := c.runsOf(n)
		failures := c.attributedTo(n, runs)
		if len(failures) < suspectFailures {
			continue
		}
		first, last := failures[0], failures[len(failures)-1]
		if c.exceedsAPeer(n, runs, len(failures), first.EndedMS-first.RanMS) {
			// A timeout takes equally long each time. Runs of different lengths have worked until an error, and were not in vain.
			shortest := slices.MinFunc(failures, func(a, b *shardRun) int { return cmp.Compare(a.RanMS, b.RanMS) })
			h.suspects[suspicion{n.Name, c.group.ID}] = Suspect{
				Node: n.Name, Changefeed: c.group.ID, Failures: len(failures), LastMS: last.EndedMS, Reason: last.Reason, Detail: last.Detail,
				lastAt: last.EndedAt, ranMS: shortest.RanMS,
			}
		}
	}
}

// runsOf returns a worker's runs, after those of its predecessors on the same host. A restart rarely repairs a configuration, and
// a worker's default name changes with each start.
func (c *workerComparison) runsOf(n *fsm.Node) (runs []*shardRun) {
	for _, r := range c.left[hostOf(n)] {
		if r.EndedAt < n.RegisteredAt {
			runs = append(runs, r)
		}
	}
	return append(runs, c.own[n.Name]...)
}

// attributedTo returns the failures that count against a worker, oldest first. Work from before a failure does not discount it,
// because open connections outlive a changed password or firewall rule.
func (c *workerComparison) attributedTo(n *fsm.Node, runs []*shardRun) (failures []*shardRun) {
	for _, r := range runs {
		if r.attributed {
			failures = append(failures, r)
		}
	}
	if len(failures) < suspectFailures {
		return nil
	}
	discount := func(placedAt, ranMS uint64) {
		if ranMS >= provingMS {
			failures = slices.DeleteFunc(failures, func(f *shardRun) bool {
				return f.EndedAt < placedAt && ranMS >= min(clearlyLonger*f.RanMS, longRunMS)
			})
		}
	}
	budget := proofsPerNode
	for row := range c.view.DispatchersOn(n.Incarnation) {
		if budget == 0 {
			return nil // it runs too much to be broken
		}
		budget--
		if row.Phase == fsm.Running {
			discount(row.PlacedAt, c.nowMS-row.PhaseMS)
		}
	}
	for _, r := range slices.Backward(runs) {
		if r.HasRun && r.Operator != 0 { // an ordered stop does not record the length of the run
			discount(r.PlacedAt, longRunMS)
		}
		discount(r.PlacedAt, r.RanMS)
	}
	return failures
}

// exceedsAPeer reports whether a worker's failures since a time are far more than another worker's rate would give it. The mean of
// all peers would hide a bad release that has reached most of them.
func (c *workerComparison) exceedsAPeer(n *fsm.Node, runs []*shardRun, failures int, sinceMS uint64) bool {
	_, ownMS := c.exposure(n, runs, sinceMS)
	for i := range c.live[:min(len(c.live), peersCompared)] {
		peer := &c.live[i]
		peerFailures, peerMS := c.exposure(peer, c.own[peer.Name], sinceMS)
		// Small counts are mostly chance, so both rates err in the worker's favor. Its first two failures are discounted, and the peer is
		// charged one more, so that it proves nothing by having had little work. A peer without any work has an infinite rate.
		ownRate := float64(failures-suspectFailures+1) / float64(ownMS)
		peerRate := float64(peerFailures+1) / float64(peerMS)
		if peer != n && ownRate > suspectFactor*peerRate {
			return true
		}
	}
	return false
}

// exposure returns a worker's failures since a time, and how long its shards have run since then.
func (c *workerComparison) exposure(n *fsm.Node, runs []*shardRun, sinceMS uint64) (failures, ranMS uint64) {
	for _, r := range runs {
		if r.EndedMS < sinceMS {
			continue
		}
		ranMS += min(r.RanMS, r.EndedMS-sinceMS) + startMS
		if r.Failed() {
			failures++
		}
	}
	budget := proofsPerNode
	for row := range c.view.DispatchersOn(n.Incarnation) {
		if row.Phase == fsm.Running {
			ranMS += c.nowMS - max(sinceMS, row.PhaseMS)
		}
		budget--
		if budget == 0 {
			break
		}
	}
	return failures, ranMS
}
