package scheduler

import (
	"slices"

	"github.com/weir-project/weir/fsm"
)

// After a handover, a service loads the shard's keys again, and their streams reconnect. If that happened to most shards at once, every
// request would queue behind it. A plan therefore stops once it has reached interruptedPerPlan of the keys, so a whole group takes
// about 3 s. Named shards have no known share, and are not paced.
const (
	interruptedPerPlan = 1.0 / 16
	// interruptEveryMS is the scheduler's period. It holds back the plans that events cause in between. Log time advances in ticks, so a
	// periodic plan may seem to be early by up to tickSlackMS.
	interruptEveryMS, tickSlackMS = 200, 100
)

func (p *planner) mayInterrupt() bool {
	return p.nowMS+tickSlackMS >= p.from.InterruptAtMS && p.interrupted < interruptedPerPlan
}

func (p *planner) noteInterruption(shards ...fsm.DispatcherID) {
	for _, id := range shards {
		row, _ := p.in.View.Dispatcher(id)
		owner, _ := p.in.View.NodeOf(row.Incarnation)
		if shard, _ := p.in.View.Table(row.Table); owner.Receipts && p.group.ShardCount() > 0 { // only services give receipts
			p.interrupted += 1 / float64(p.group.KeysOf(&shard).Count)
			p.next.InterruptAtMS = max(p.nowMS, p.from.InterruptAtMS) + interruptEveryMS
		}
	}
}

// A service's shard may save its state when it stops, and has one stop grace for that. The shards of a worker share its connections, so
// they would run out of time if they all stopped together. A worker therefore hands over its shards in about stopRounds parts, each when
// earlier ones have stopped. One that is shutting down stops the rest by itself when its time is up.
const stopRounds = 8

func (p *planner) mayStopAnother(from fsm.Incarnation) bool {
	if owner, _ := p.in.View.NodeOf(from); !owner.Receipts || p.ops.stopping[from] == 0 {
		return true
	}
	// The worker's own count would shrink with each part, and so make the parts ever smaller.
	workers, shards := slices.Concat(p.nodes, p.draining), 0
	for _, n := range workers {
		shards += n.dispatchers
	}
	return p.ops.stopping[from]*stopRounds*len(workers) < shards
}
