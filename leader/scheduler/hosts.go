package scheduler

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/weir-project/weir/fsm"
)

// Balancing compares the workers of one group, so it has nothing to say about a group with fewer shards than workers. Many such
// groups could all end up on one host. This file spreads them by the number of workers on each host that have work. Loads are not
// compared, because each group counts its load in its own unit.

// hostLabel is the label by which workers of different groups, or with changing names, are recognized as running in one place.
const hostLabel = "host"

// hostOf returns a worker's label hostLabel, or else its name within its group.
func hostOf(n *fsm.Node) string {
	if host, set := n.Labels.Get(hostLabel); set {
		return host
	}
	return strings.TrimPrefix(string(n.Name), string(fsm.WorkerName(n.Group, "")))
}

// countHost records that a node has gained or lost dispatchers, of which it had the given number.
func (r *round) countHost(n *node, had int) {
	if n.host != "" {
		r.busyWorkers[n.host] += min(n.dispatchers, 1) - min(had, 1)
	}
}

// winsTie reports whether a worker is a better destination for a shard than another of equal rank and pressure. A worker that has
// just joined may be crash-looping. The hash keeps groups that are placed at the same moment from choosing alike.
func (p *planner) winsTie(c *choice, m, other *member) bool {
	return p.isGroup() && cmp.Or(
		cmp.Compare(c.retried[m.name], c.retried[other.name]),
		cmp.Compare(p.maturity(other.node), p.maturity(m.node)),
		cmp.Compare(p.busyWorkers[m.host], p.busyWorkers[other.host]),
		cmp.Compare(nameHash(m.name), nameHash(other.name)),
	) < 0
}

// maturity ranks a worker that has just joined below the others.
func (p *planner) maturity(n *node) uint64 {
	if p.joined(n) {
		return 1
	}
	return 0
}

func nameHash(name fsm.NodeName) (hash uint64) {
	for i := range len(name) {
		hash = (hash>>32 ^ hash ^ uint64(name[i])) * scramble
	}
	return hash
}

// spreadHosts moves a worker's only shard to an idle worker whose host has at least two busy workers fewer. Such a move leaves the
// group as balanced as it was, and brings the hosts closer, so the moves end.
func (p *planner) spreadHosts() {
	if !p.optimizing() || p.paused || p.group.Status != fsm.ChangefeedRunning {
		return
	}
	if !slices.ContainsFunc(p.nodes, func(n *node) bool { return n.placements == 0 }) {
		return // the usual case, which does not need the pool
	}
	f := p.feedByID(p.group.ID)
	pool := p.pool(f)
	cold := p.coldStart(pool)
	to := p.idlestHost(pool, cold)
	for i := range pool.members {
		from := &pool.members[i]
		if to == nil || p.moveRoom(to.node) == 0 {
			return
		}
		if from.placements != 1 || from.weight > to.weight || p.busyWorkers[from.host] < p.busyWorkers[to.host]+2 || !pool.keepsSpread(from, to, 1) {
			continue
		}
		for row := range p.in.View.DispatchersOn(from.incarnation) {
			rested := p.cooledDown(row) || (cold && p.undisturbed(row))
			if p.movable(row) && rested && !p.pinned(row) && !p.movedByUser(row) && p.accepts(f, to) {
				p.move(row, from.node, to, fmt.Sprintf("host %s has %d busy workers, and host %s has %d",
					from.host, p.busyWorkers[from.host], to.host, p.busyWorkers[to.host]))
				to = p.idlestHost(pool, cold)
			}
		}
	}
}

// idlestHost returns the idle worker on the host with the fewest busy ones, or nil if none may get a shard.
func (p *planner) idlestHost(o *pool, cold bool) (best *member) {
	for i := range o.members {
		m := &o.members[i]
		if m.placements > 0 || m.trust != trusted || (!cold && !p.joined(m.node)) || p.restartsNext(m.node) {
			continue
		}
		if best == nil || p.busyWorkers[m.host] < p.busyWorkers[best.host] {
			best = m
		}
	}
	return best
}
