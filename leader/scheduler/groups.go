package scheduler

import (
	"slices"

	"github.com/weir-project/weir/fsm"
)

// The policies treat a shard group like a changefeed whose pool consists of the group's workers. This file has the small
// differences; shard_errors.go, peer_comparison.go, crashes.go, isolate.go and hosts.go have the policies that only groups have.

// The idle costs of a group's shards add up to idleShare of its load, and at least to idleSlackShare of Limits.LoadSlack for each worker.
const (
	idleShare      = 0.1
	idleSlackShare = 0.5
)

// weighIdleShards lowers the idle cost of a group that reports load. Each group has its own unit of load, so at a fixed cost many idle
// shards can outweigh the busy ones. The lower bound keeps a trickle of work from outweighing all idle shards in turn.
func (r *round) weighIdleShards(f *fleet) {
	workers := slices.Concat(f.nodes, f.draining)
	rate, shards := 0.0, 0
	for _, n := range workers {
		rate += n.rate
		shards += n.dispatchers
	}
	if rate == 0 || shards == 0 {
		return
	}
	total := max(idleShare*rate, idleSlackShare*float64(r.in.Limits.LoadSlack)*float64(len(workers)))
	f.idle = min(f.idle, total/float64(shards))
	for _, n := range workers {
		r.adjust(n, 0, 0)
	}
}

func (p *planner) parked(row fsm.Dispatcher) bool {
	if !p.feedOf(row).IsGroup() {
		return false
	}
	shard, _ := p.in.View.Table(row.Table)
	return shard.IsParked()
}

func (p *planner) parkedOnRequest(row fsm.Dispatcher) bool {
	shard, _ := p.in.View.Table(row.Table)
	return shard.IsParkedOnRequest()
}

// shardProbeMS is how long a shard whose handler reports nothing must run before its worker is trusted with more. An agent reports a
// dispatcher as running once it has reached the source and the sink, but a worker reports a shard as soon as it has called the handler.
const shardProbeMS = 2_000

// hasLastingWork reports whether a node that runs something has thereby shown that it works.
func (p *planner) hasLastingWork(n *node) bool {
	if !p.isGroup() || p.in.View.Load(n.incarnation).Set > proofsPerNode {
		return true
	}
	// After a failure, the worker's report may still be about the handler that has failed. Workers that then crashed have reported too.
	isCredible := p.past.failedAt[n.name] < n.registeredAt && p.crashes.Workers.Count == 0
	if isCredible && p.in.Works != nil && p.in.Works(n.incarnation) {
		return true
	}
	return p.runsShard(n, func(row *fsm.Dispatcher) bool { return p.nowMS-row.PhaseMS >= shardProbeMS })
}

// isOnTrial reports whether the worker runs a shard that has yet to prove it, or to clear its suspicion.
func (p *planner) isOnTrial(n *node) bool {
	s, suspected := p.past.suspects[suspicion{n.name, p.group.ID}]
	return p.runsShard(n, func(row *fsm.Dispatcher) bool {
		return p.nowMS-row.PhaseMS < provingMS || (suspected && row.PlacedAt > s.lastAt)
	})
}

// runsShard reports whether one of the worker's first proofsPerNode shards is running and wanted.
func (p *planner) runsShard(n *node, wanted func(*fsm.Dispatcher) bool) bool {
	budget := proofsPerNode
	for row := range p.in.View.DispatchersOn(n.incarnation) {
		if row.Phase == fsm.Running && wanted(&row) {
			return true
		}
		budget--
		if budget == 0 {
			break
		}
	}
	return false
}
