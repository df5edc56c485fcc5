package scheduler

import "github.com/weir-project/weir/fsm"

// Shards fail on every worker now and then, so a failure alone says nothing about a worker. A worker is suspect only if several failures
// count against it, and they are far more than its best peer has in the same running time.

const (
	// A suspect has at least suspectFailures failures, and suspectFactor times as many as its best peer's rate would give it.
	suspectFailures = 3
	suspectFactor   = 3
	// startMS is added to the running time of each placement, so that workers on which every start fails have a finite rate.
	startMS = 100
	// peersCompared limits the peers with which one worker is compared.
	peersCompared = 32
)

// peerComparison holds a group's recent runs, by worker.
type peerComparison struct {
	view  *fsm.View
	group *fsm.Group
	nowMS uint64
	// live has the live workers by name, and own their runs. left has the runs of all other workers, by host.
	live []fsm.Node
	own  map[fsm.NodeName][]*run
	left map[string][]*run
}

func newPeerComparison(view *fsm.View, group *fsm.Group, runs []run) *peerComparison {
	c := &peerComparison{
		view: view, group: group, nowMS: view.Meta().TimeMS,
		own: make(map[fsm.NodeName][]*run), left: make(map[string][]*run),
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

func (c *peerComparison) findSuspects(h *past) {
	if len(c.live) < 2 {
		return
	}
	for i := range c.live {
		n := &c.live[i]
		key, runs := suspicion{n.Name, c.group.ID}, c.runsOf(n)
		failures := countedFailures(c.view, key, runs)
		if len(failures) < suspectFailures {
			continue
		}
		if c.exceedsAPeer(n, runs, len(failures), failures[0].EndedMS-failures[0].RanMS) {
			h.addSuspect(key, failures)
		}
	}
}

// runsOf returns a worker's runs, after those of its predecessors on the same host. A restart rarely repairs a configuration, and
// a worker's default name changes with each start.
func (c *peerComparison) runsOf(n *fsm.Node) (runs []*run) {
	for _, r := range c.left[hostOf(n)] {
		if r.EndedAt < n.RegisteredAt {
			runs = append(runs, r)
		}
	}
	return append(runs, c.own[n.Name]...)
}

// exceedsAPeer reports whether a worker's failures since a time are far more than another worker's rate would give it. The mean of
// all peers would hide a bad release that has reached most of them.
func (c *peerComparison) exceedsAPeer(n *fsm.Node, runs []*run, failures int, sinceMS uint64) bool {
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
func (c *peerComparison) exposure(n *fsm.Node, runs []*run, sinceMS uint64) (failures, ranMS uint64) {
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
