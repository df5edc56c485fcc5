package scheduler

import (
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/leader/policy/crashpolicy"
)

// Package crashpolicy decides which shards and workers may be causing crashes. This file and isolate.go act on that.

func (p *planner) crashesOf(row fsm.Dispatcher) crashpolicy.Shard {
	return p.crashes.Of(row, p.nodeOf[row.Incarnation] != nil)
}

// probationMS returns the age below which a worker is on probation.
func (p *planner) probationMS() uint64 {
	if !p.isGroup() {
		return 0
	}
	var oldestMS uint64
	for _, n := range p.nodes {
		oldestMS = max(oldestMS, n.ageMS)
	}
	return p.crashes.ProbationMS(oldestMS)
}

// rivalsOn returns how many shards on a worker have at least the given number of strikes.
func (p *planner) rivalsOn(n *node, strikes int) (rivals int) {
	for count, shards := range p.strikeCounts(n) { // the sum does not depend on the order
		if count >= strikes {
			rivals += shards
		}
	}
	return rivals
}

// strikeCounts returns the number of a worker's shards by their number of strikes.
func (p *planner) strikeCounts(n *node) map[int]int {
	if n.strikeCounts == nil {
		n.strikeCounts = make(map[int]int)
		for row := range p.in.View.DispatchersOn(n.incarnation) {
			n.strikeCounts[p.crashesOf(row).Strikes]++
		}
	}
	return n.strikeCounts
}

// awaitsWave reports whether an absent shard must let the suspects on its destination run first.
func (p *planner) awaitsWave(row fsm.Dispatcher, to *member) bool {
	c := p.crashesOf(row)
	return c.Suspect && p.nowMS-row.PhaseMS < crashpolicy.HoldMS && p.wasLost(row) && p.rivalsOn(to.node, c.Strikes) >= c.Wave(len(p.nodes))
}

// wasLost reports whether an absent shard's last placement ended with its worker. After any other end, it has no reason to wait. The
// errors of a large group can push the record out of the history during a long wait.
func (p *planner) wasLost(row fsm.Dispatcher) bool {
	lost := true
	for r := range p.in.View.History(row.ID) {
		lost = r.Lost()
	}
	return lost
}
