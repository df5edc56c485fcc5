package scheduler

import (
	"cmp"
	"errors"
	"fmt"

	"github.com/weir-project/weir/fsm"
)

// Limits bounds the work of one plan and enables policies. Except for Round, each limit applies to the changefeeds together, and
// to each group separately.
type Limits struct {
	// Round is the maximum number of commands per plan.
	Round int
	// Scan is the maximum number of dispatchers that each policy scans per plan.
	Scan int
	// Spread is the maximum number of dispatchers that a plan reads to count each table's spans per node. A table that does
	// not fit is placed by node load alone.
	Spread int
	// Operators is the maximum number of running operators that a plan scans. While more are running, nothing is moved,
	// split or merged, but the oldest are still repaired.
	Operators int
	// InFlight is the maximum number of pending starts per node.
	InFlight int
	// BackoffMS is the delay after a dispatcher's first failure, in state-machine time. It doubles with each failure, up to
	// MaxBackoffMS. Shards have shorter delays.
	BackoffMS, MaxBackoffMS uint64

	// CooldownMS is how long a placement must have been running before it is moved for balance, split or merged; JoinMS how
	// long a node must have been registered before balance gives it work, which is usually less for a worker. State-machine time.
	CooldownMS, JoinMS uint64
	// ColdStartMS is how long a node counts as new. If every node that is eligible for some work is new, both waits are waived for
	// work that was placed before its destination registered. A new worker waives the cooldown by itself.
	ColdStartMS uint64
	// RestartMS is how long a rolling restart is assumed to continue after a node has shut down gracefully. Meanwhile work
	// goes to nodes that have registered within this time, because the others are likely to restart next.
	RestartMS uint64
	// ProbeMS is how long a node on which a moved dispatcher has failed must wait for the next one. Zero disables probing, so
	// that a node is trusted with any number of moves.
	ProbeMS uint64
	// BalanceMoves is the number of running moves at which the balancing of changefeeds stops adding more. Zero disables all balancing.
	BalanceMoves int
	// MovesPerMinute limits the moves for balance and for gathering, apart from a new worker's share. Zero means no limit.
	MovesPerMinute int
	// IdleRate is the cost of a dispatcher that writes nothing, in rows per second; zero means 1. A node's load is the sum of
	// the rates and the idle costs of its dispatchers. A group that reports load may have a lower idle cost.
	IdleRate uint64
	// BalancePercent is how far a node's load may be above or below the mean of its pool.
	BalancePercent uint64
	// Two nodes are balanced regardless of percentages if they differ by at most BalanceSlack dispatchers and at most
	// LoadSlack rows per second. With a zero LoadSlack, rates are ignored and only counts are balanced.
	BalanceSlack, LoadSlack uint64
	// PackRate is the load, in rows per second, up to which a changefeed that Input.Packed selects stays together on a node of
	// the default weight. Zero disables packing.
	PackRate uint64

	// SplitRate is the rate, in rows per second, at which a dispatcher is split. Zero disables splitting. SplitAtOnce limits
	// concurrent splits.
	SplitRate   uint64
	SplitAtOnce int
	// MergeAtOnce limits concurrent merges. Zero disables merging. A merge joins up to MergeSources adjacent dispatchers
	// with a combined rate of at most MergeRate rows per second.
	MergeAtOnce, MergeSources int
	MergeRate                 uint64
}

// DefaultLimits returns the limits that servers use. Splitting and merging are left to fsm.SpanPolicy.
func DefaultLimits() Limits {
	return Limits{
		Round:          1_024,
		Scan:           8_192,
		Spread:         16_384,
		Operators:      16_384,
		InFlight:       manyStarts,
		BackoffMS:      500,
		MaxBackoffMS:   30_000,
		CooldownMS:     30_000,
		JoinMS:         10_000,
		ColdStartMS:    30_000,
		RestartMS:      120_000,
		ProbeMS:        30_000,
		BalanceMoves:   16,
		MovesPerMinute: 600,
		IdleRate:       10,
		BalancePercent: 10,
		BalanceSlack:   1,
		LoadSlack:      100,
		PackRate:       5_000,
		SplitAtOnce:    4,
		MergeSources:   8,
	}
}

// mergesAtOnce limits concurrent merges if the policy enables them and MergeAtOnce is zero.
const mergesAtOnce = 4

// withPolicy overrides the limits with the thresholds that the replicated policy sets.
func (l Limits) withPolicy(p fsm.Policy) Limits {
	l.SplitRate = cmp.Or(uint64(p.Spans.SplitRate), l.SplitRate)
	if p.Spans.MergeRate > 0 {
		l.MergeRate = uint64(p.Spans.MergeRate)
		l.MergeAtOnce = cmp.Or(l.MergeAtOnce, mergesAtOnce)
	}
	l.MovesPerMinute = cmp.Or(int(p.Scheduling.MovesPerMinute), l.MovesPerMinute)
	l.PackRate = cmp.Or(uint64(p.Scheduling.PackRate), l.PackRate)
	if p.Scheduling.SpreadChangefeeds {
		l.PackRate = 0
	}
	l.IdleRate = max(l.IdleRate, 1)
	return l
}

// Validate returns an error that lists every limit that would prevent placement or make policies oscillate.
func (l Limits) Validate() error {
	var errs []error
	for _, p := range []struct {
		name string
		n    int
	}{{"Round", l.Round}, {"Scan", l.Scan}, {"InFlight", l.InFlight}} {
		if p.n < 1 {
			errs = append(errs, fmt.Errorf("scheduler limit %s is %d; set it to 1 or more, or nothing is ever placed", p.name, p.n))
		}
	}
	if l.MaxBackoffMS < l.BackoffMS {
		errs = append(errs, fmt.Errorf("scheduler limit MaxBackoffMS is %d, below BackoffMS %d; set it to %d or more",
			l.MaxBackoffMS, l.BackoffMS, l.BackoffMS))
	}
	if l.BalanceMoves > 0 && l.BalanceSlack < 1 {
		errs = append(errs, errors.New("scheduler limit BalanceSlack is 0; set it to 1 or more, or balancing never converges"))
	}
	if l.MergeAtOnce > 0 && l.MergeSources < 2 {
		errs = append(errs, fmt.Errorf("scheduler limit MergeSources is %d; set it to 2 or more, or MergeAtOnce to 0", l.MergeSources))
	}
	if l.MergeAtOnce > 0 && l.SplitRate > 0 && l.SplitRate < fsm.SplitOverMerge*l.MergeRate {
		errs = append(errs, fmt.Errorf("scheduler limit SplitRate is %d, below %d times MergeRate %d: merged dispatchers would be "+
			"split again; set it to %d or more", l.SplitRate, fsm.SplitOverMerge, l.MergeRate, fsm.SplitOverMerge*l.MergeRate))
	}
	return errors.Join(errs...)
}

// backoff returns the delay after the given number of failures, in milliseconds.
func (l Limits) backoff(failures uint32) uint64 {
	if failures == 0 {
		return 0
	}
	wait := l.BackoffMS
	for range failures - 1 {
		if wait >= l.MaxBackoffMS {
			break
		}
		wait *= 2
	}
	return min(wait, l.MaxBackoffMS)
}
