package scheduler

import (
	"maps"
	"slices"

	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/crashpolicy"
)

// Package crashpolicy decides which shards and workers may be causing crashes. This file and isolate.go act on that.

func (p *planner) crashesOf(row fsm.Dispatcher) crashpolicy.Shard {
	return p.crashes.Of(row, p.nodeOf[row.Incarnation] != nil)
}

// probationMS returns the age below which a worker is on probation.
func (p *planner) probationMS() uint64 {
	if !p.shardPolicies {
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

// isHeldBack reports whether an absent shard waits to show whether the only worker that is left for it also crashes without it.
func (p *planner) isHeldBack(row fsm.Dispatcher) bool {
	c := p.crashesOf(row)
	if c.Strikes == 0 {
		return false
	}
	var only *node
	for _, m := range p.pool(p.feedOf(row)).members {
		if m.trust == reserved {
			continue
		}
		if only != nil {
			return false
		}
		only = m.node
	}
	return only != nil && p.crashes.HoldsBack(c, only.ageMS) && p.wasLost(row)
}

// breakTies spreads shards that keep crashing together. With few workers, they all restart on the survivor, because the crashed worker
// is not back yet or is on probation.
func (p *planner) breakTies() {
	if !p.crashes.MayBeTied {
		return
	}
	for _, from := range p.nodes {
		if counts := p.strikeCounts(from); len(counts) > 0 && p.ops.movesFrom[from.name] == 0 {
			p.spreadTied(from, slices.Max(slices.Collect(maps.Keys(counts))))
		}
	}
}

// spreadTied moves a worker's tied shards that have the given strikes to workers with fewer such shards.
func (p *planner) spreadTied(from *node, strikes int) {
	workers := p.pool(p.feedByID(p.group.ID))
	source := workers.member(from)
	if source == nil {
		return // it is no longer eligible, so all its shards leave anyway
	}
	for row := range p.in.View.DispatchersOn(from.incarnation) {
		if c := p.crashesOf(row); !c.Tied() || c.Strikes != strikes || !p.movable(row) || p.pinned(row) {
			continue
		}
		to := slices.IndexFunc(workers.members, func(m member) bool {
			return m.free() && m.trust <= onProbation && workers.keepsSpread(source, &m, 1) &&
				p.rivalsOn(m.node, strikes)+1 < p.rivalsOn(from, strikes)
		})
		if to < 0 || p.room() == 0 {
			return
		}
		p.move(row, from, &workers.members[to], "it keeps crashing together with other shards, and one of them may be the cause")
		from.strikeCounts[strikes]--
	}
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
