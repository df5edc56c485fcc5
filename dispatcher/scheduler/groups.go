package scheduler

import "github.com/weir-project/weir/fsm"

// The policies treat a shard group like a changefeed whose pool consists of the group's workers. This file has the differences.

// fleet is the workers of one group, or all nodes that run changefeeds. Work never moves between fleets.
type fleet struct {
	group string // empty for the nodes that run changefeeds
	// established means that a usable node registered at least Limits.ColdStartMS ago.
	established bool
	// restarting means that a rolling restart may be under way, and paused that optimizations must wait for it; see restart.go.
	restarting, paused bool
}

func (p *planner) fleetOf(group string) *fleet {
	f := p.fleets[group]
	if f == nil {
		f = &fleet{group: group}
		p.fleets[group] = f
	}
	return f
}

// startingGroup reports whether the fleet is a group whose workers have all just started. The first of them has usually created
// the group and received every shard, and handing most of those on within the budget of moves could take minutes.
func (f *fleet) startingGroup() bool { return f.group != "" && !f.established }

func (p *planner) parked(row fsm.Dispatcher) bool {
	if !p.feedOf(row).IsGroup() {
		return false
	}
	shard, _ := p.in.View.Table(row.Table)
	return shard.IsParked()
}

// shardProbeMS is how long a shard must run before its worker is trusted with more. An agent reports a dispatcher as running
// once it has reached the source and the sink, but a worker reports a shard as soon as it has called the handler.
const shardProbeMS = 2_000

// hasLastingWork reports whether a node that runs something has thereby shown that it works.
func (p *planner) hasLastingWork(n *node) bool {
	if n.fleet.group == "" || p.in.View.Load(n.incarnation).Set > proofsPerNode {
		return true
	}
	return p.runsShard(n, func(ageMS uint64) bool { return ageMS >= shardProbeMS })
}

// hasYoungShard reports whether the worker runs a shard that is too young to prove anything, or to clear a suspicion.
func (p *planner) hasYoungShard(n *node) bool {
	return p.runsShard(n, func(ageMS uint64) bool { return ageMS < provingMS })
}

// runsShard reports whether one of the worker's first proofsPerNode shards is running, and has done so for a wanted time.
func (p *planner) runsShard(n *node, wanted func(ageMS uint64) bool) bool {
	budget := proofsPerNode
	for row := range p.in.View.DispatchersOn(n.incarnation) {
		if row.Phase == fsm.Running && wanted(p.nowMS-row.PhaseMS) {
			return true
		}
		budget--
		if budget == 0 {
			break
		}
	}
	return false
}
