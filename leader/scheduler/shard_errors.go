package scheduler

import (
	"math/bits"

	"github.com/weir-project/weir/fsm"
)

// A handler returns every error that it meets, so most failures of a shard mean little: a deadlock, a timeout, a database that is
// restarting. Starting a shard costs only a few log entries. A shard therefore restarts at once, and waits only if it keeps failing
// right after its start. Even that wait is short, because nothing else tells the scheduler that an outage has ended.

const (
	// shardBackoffMS is the delay after the second quick failure in a row. It doubles up to maxShardBackoffMS.
	shardBackoffMS    = 200
	maxShardBackoffMS = 2_000
	// When thousands of shards fail, their retries would fill the log. Those that have failed stormFailures times then wait
	// longer, so that the group retries about one every stormGapMS. That ends once no retry has failed for stormQuietMS.
	stormFailures = 4
	stormGapMS    = 3
	stormQuietMS  = 1_000
	// elsewhereEvery is how often a shard that keeps failing tries the worker on which it has not failed for the longest time. The
	// other retries go by load, which keeps the group balanced during an outage.
	elsewhereEvery = 4
)

// retryDueMS returns when an absent dispatcher may start again after its failures.
func (p *planner) retryDueMS(row fsm.Dispatcher) uint64 {
	if !p.isGroup() || row.Failures == 0 {
		return row.FailedMS + p.in.Limits.backoff(p.failuresThatCount(row))
	}
	if dueMS := row.FailedMS + p.stormDelayMS(row); p.nowMS < dueMS || p.nowMS-row.FailedMS >= maxShardBackoffMS {
		return dueMS // the history need not be read
	}
	quick := p.in.View.QuickFailures(row)
	limits := Limits{BackoffMS: min(shardBackoffMS, p.in.Limits.BackoffMS), MaxBackoffMS: min(maxShardBackoffMS, p.in.Limits.MaxBackoffMS)}
	return row.FailedMS + limits.backoff(max(quick, 1)-1)
}

// stormDelayMS spreads the retries of many failing shards evenly over a period that grows with their number.
func (p *planner) stormDelayMS(row fsm.Dispatcher) uint64 {
	if row.Failures < stormFailures || p.nowMS-p.past.quickFailureMS >= stormQuietMS {
		return 0
	}
	if p.absent == 0 {
		for range p.in.View.AbsentDispatchers(p.group.ID) {
			p.absent++
		}
	}
	delayMS, _ := bits.Mul64((uint64(row.ID)+uint64(row.Failures))*scramble, 2*stormGapMS*p.absent)
	return delayMS
}

// triesElsewhere reports whether it is a failing shard's turn to avoid the workers on which it has failed. The turns of different
// shards are staggered.
func triesElsewhere(row fsm.Dispatcher) bool {
	return row.Failures > 1 && (uint64(row.Failures)+uint64(row.ID))%elsewhereEvery == 0
}
