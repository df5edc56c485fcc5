package scheduler

import (
	"cmp"
	"slices"

	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/leader/policy/crashpolicy"
)

// A shard that kills its process takes the worker's other shards with it, for a lease each time. Once it is isolated, it is therefore
// retried on a worker that is kept free for it.

// isolation is the state of planner.isolate.
type isolation struct {
	*planner
	workers *pool
	hosted  map[*node]int // isolated shards
	absent  []fsm.Dispatcher
}

// isolate retries the group's isolated shards, and keeps the other shards away from them. It must run before those are placed.
func (p *planner) isolate() {
	i := p.reserveWorkers()
	if i == nil {
		return
	}
	for _, row := range i.absent {
		if p.room() > 0 && p.placeable(row) {
			i.retry(row)
		}
		p.taken[row.ID] = true
	}
	for j := range i.workers.members {
		if m := &i.workers.members[j]; m.trust == reserved && i.others(m) > 0 {
			p.vacate(m.node, "its worker is needed for a shard that kills its workers", func(*feed) bool { return true })
		}
	}
}

// reserveWorkers reserves the workers that run isolated shards, or else an empty one. It returns nil if no shard is isolated. A pin
// overrides the isolation.
func (p *planner) reserveWorkers() *isolation {
	var i *isolation
	for _, id := range p.crashes.MayBeIsolated() {
		row, _ := p.in.View.Dispatcher(id)
		if p.group.Status != fsm.ChangefeedRunning || !p.crashesOf(row).Isolated() || p.pinned(row) || p.parked(row) {
			continue
		}
		if i == nil {
			i = &isolation{planner: p, workers: p.pool(p.feedByID(p.group.ID)), hosted: make(map[*node]int)}
		}
		if m := i.workers.member(p.nodeOf[row.Incarnation]); m != nil {
			i.hosted[m.node]++
			i.reserve(m)
		} else if row.Phase == fsm.Absent {
			i.absent = append(i.absent, row)
		}
	}
	if i == nil {
		return nil
	}
	if m := i.emptiest(nil); m != nil && len(i.hosted) == 0 && i.others(m) == 0 {
		i.reserve(m)
	}
	slices.SortStableFunc(i.absent, func(a, b fsm.Dispatcher) int {
		return cmp.Or(cmp.Compare(a.PhaseMS, b.PhaseMS), cmp.Compare(p.crashesOf(a).Strikes, p.crashesOf(b).Strikes))
	})
	return i
}

// spare reports whether the healthy shards can do without a worker.
func (i *isolation) spare(m *member) bool {
	return slices.ContainsFunc(i.workers.members, func(other member) bool { return other.node != m.node && other.trust < reserved })
}

func (i *isolation) reserve(m *member) {
	if i.spare(m) {
		m.distrust(reserved)
	}
}

// hasHealthyShards reports whether the group has a shard that is not isolated.
func (i *isolation) hasHealthyShards() bool {
	for _, row := range i.in.View.Shards(i.group.ID) {
		if !i.crashesOf(row).Isolated() {
			return true
		}
	}
	return false
}

// others returns the number of shards on a worker that are not isolated, including those that are still stopping.
func (i *isolation) others(m *member) int { return int(m.placements) - i.hosted[m.node] }

// emptiest returns the worker on which a crash would do the least harm. Those that fail their shards come last, because the shard could not
// clear itself there. failedOn is streak.failedOn, if the shard's own errors outweigh all that.
func (i *isolation) emptiest(failedOn map[fsm.NodeName]int) (best *member) {
	for j := range i.workers.members {
		m := &i.workers.members[j]
		if best == nil || cmp.Or(
			cmp.Compare(failedOn[m.name], failedOn[best.name]),
			cmp.Compare(max(m.trust, reserved), max(best.trust, reserved)),
			cmp.Compare(m.dispatchers-i.hosted[m.node], best.dispatchers-i.hosted[best.node]),
			cmp.Compare(i.hosted[m.node], i.hosted[best.node]),
			cmp.Compare(best.ageMS, m.ageMS),
		) < 0 {
			best = m
		}
	}
	return best
}

// nextRetry returns where and when an isolated shard would be retried, or nil if no worker is eligible.
func (i *isolation) nextRetry(row fsm.Dispatcher) (to *member, dueMS uint64) {
	var failedOn map[fsm.NodeName]int
	if triesElsewhere(row) { // a worker that fails every shard is soon the emptiest
		failedOn = i.streakOf(row).failedOn
	}
	to = i.emptiest(failedOn)
	if to == nil || !i.wasLost(row) {
		return to, row.PhaseMS
	}
	return to, row.PhaseMS + i.crashesOf(row).BackoffMS(i.kindOf(to))
}

// retry starts an isolated shard if its time has come. It first reserves the worker, which makes the other shards leave.
func (i *isolation) retry(row fsm.Dispatcher) {
	to, dueMS := i.nextRetry(row)
	if to == nil || i.nowMS < dueMS {
		return
	}
	c, kind := i.crashesOf(row), i.kindOf(to)
	i.reserve(to)
	if to.free() && (to.placements == 0 || kind == crashpolicy.OnlyWorker || i.nowMS >= dueMS+c.PatienceMS(kind)) {
		i.start(row, to, "it has killed workers, and is retried apart from the other shards")
		i.hosted[to.node]++
	}
}

func (i *isolation) kindOf(m *member) crashpolicy.Destination {
	switch {
	case !i.spare(m) && i.hasHealthyShards():
		return crashpolicy.OnlyWorker
	case i.others(m) > 0:
		return crashpolicy.BusyWorker
	case m.placements == 0 && len(i.absent) > 1:
		return crashpolicy.WantedWorker
	default:
		return crashpolicy.EmptyWorker
	}
}
