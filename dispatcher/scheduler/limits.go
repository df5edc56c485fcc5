package scheduler

import (
	"cmp"
	"errors"
	"fmt"

	"github.com/weir-project/weir/fsm"
)

// Limits bounds the work of one plan and enables policies.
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
	// MaxBackoffMS.
	BackoffMS, MaxBackoffMS uint64

	// CooldownMS is how long a placement must have been running before it is moved for balance, split or merged; JoinMS how
	// long a node must have been registered before balance gives it work. State-machine time.
	CooldownMS, JoinMS uint64
	// BalanceMoves is the number of running moves at which balancing stops adding more. Zero disables balancing.
	BalanceMoves int
	// Counts are balanced when the gap between the fullest and the emptiest node is at most BalanceSlack dispatchers, or at
	// most BalancePercent of the mean.
	BalanceSlack, BalancePercent uint64
	// Rates are balanced when the gap between the busiest and the idlest node is at most LoadSlack rows per second, or at
	// most LoadPercent of the mean. A zero LoadSlack disables load balancing, which also pauses for LoadSettleMS after a
	// move.
	LoadSlack, LoadPercent, LoadSettleMS uint64

	// SplitRate is the rate, in rows per second, at which a dispatcher is split. Zero disables splitting. SplitAtOnce limits
	// concurrent splits.
	SplitRate   uint64
	SplitAtOnce int
	// MergeAtOnce limits concurrent merges. Zero disables merging. A merge joins up to MergeSources adjacent dispatchers
	// with a combined rate of at most MergeRate rows per second.
	MergeAtOnce, MergeSources int
	MergeRate                 uint64
}

// DefaultLimits returns limits that place about 5,000 dispatchers per second at five plans per second. Splitting and merging
// are left to fsm.SpanPolicy.
func DefaultLimits() Limits {
	return Limits{
		Round:          1_024,
		Scan:           8_192,
		Spread:         16_384,
		Operators:      16_384,
		InFlight:       256,
		BackoffMS:      500,
		MaxBackoffMS:   30_000,
		CooldownMS:     30_000,
		JoinMS:         10_000,
		BalanceMoves:   16,
		BalanceSlack:   2,
		BalancePercent: 10,
		LoadSlack:      5_000,
		LoadPercent:    25,
		LoadSettleMS:   15_000,
		SplitAtOnce:    4,
		MergeSources:   8,
	}
}

// mergesAtOnce limits concurrent merges if the policy enables them and MergeAtOnce is zero.
const mergesAtOnce = 4

// withPolicy overrides the limits with the thresholds that the replicated policy sets.
func (l Limits) withPolicy(p fsm.SpanPolicy) Limits {
	if p.SplitRate > 0 {
		l.SplitRate = uint64(p.SplitRate)
	}
	if p.MergeRate > 0 {
		l.MergeRate, l.MergeAtOnce = uint64(p.MergeRate), cmp.Or(l.MergeAtOnce, mergesAtOnce)
	}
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
