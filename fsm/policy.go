package fsm

import (
	"fmt"
	"maps"
	"math"
)

// Policy holds the cluster's limits. They are replicated so that verdicts do not depend on a server's local configuration.
type Policy struct {
	MaxDispatchers       uint64
	MaxPlacementsPerNode uint32
	MaxOperators         uint32 // running at once
	MaxNodes             uint32 // node names, including ended nodes
	KeepRequests         uint32 // verdicts retained for deduplication
	KeepRequestsMS       uint64
	KeepOperators        uint32 // finished operators
	KeepHistory          uint32 // ended placements in total
	KeepHistoryEach      uint32 // ended placements of one dispatcher
	HealthyMS            uint64 // running this long resets a dispatcher's failure count
	KeepBarriers         uint32 // ended barriers
	// OperatorDeadlineMS and BarrierDeadlineMS are how long an operator or barrier may take before it counts as stuck.
	OperatorDeadlineMS, BarrierDeadlineMS uint64
	// CancelStuck cancels stuck operators. FenceStuck fences the node being waited for after a further FenceStuckMS, so that
	// its work can be reassigned.
	CancelStuck, FenceStuck bool
	FenceStuckMS            uint64
	// FailAfter is the number of consecutive failures of one dispatcher that fail its changefeed; zero means never.
	FailAfter uint32
	// DrainAtOnce bounds the concurrent moves of one drain.
	DrainAtOnce uint32
	Spans       SpanPolicy
	Scheduling  SchedulingPolicy
}

// SchedulingPolicy configures how the scheduler balances work. The zero value selects the defaults.
type SchedulingPolicy struct {
	// BalanceOff stops the moves that only improve the balance.
	BalanceOff bool
	// SpreadChangefeeds spreads every changefeed over all nodes, whatever that costs its source.
	SpreadChangefeeds bool
	// MovesPerMinute bounds the balancing moves; zero means DefaultMovesPerMinute.
	MovesPerMinute uint32
	// PackRate is the load, in rows per second, up to which a changefeed stays on one node; zero means DefaultPackRate.
	PackRate uint32
}

// The defaults of a SchedulingPolicy.
const (
	DefaultMovesPerMinute = 600
	DefaultPackRate       = 5000
)

// SpanPolicy configures the scheduler's automatic splits and merges. The zero value disables both.
type SpanPolicy struct {
	// SplitRate is the rate, in rows per second, at which a span is split; zero means never.
	SplitRate uint32
	// MergeRate is the combined rate up to which adjacent spans are merged; zero means never.
	MergeRate uint32
	// WindowMS is the period over which rates are averaged; zero means DefaultLoadWindowMS.
	WindowMS uint32
}

const (
	// SplitOverMerge is the minimum ratio of SplitRate to MergeRate. This hysteresis keeps a merged span from being split
	// again.
	SplitOverMerge = 4
	// DefaultLoadWindowMS is the default of SpanPolicy.WindowMS.
	DefaultLoadWindowMS = 60_000
	minLoadWindowMS     = 10_000
)

func (d *data) checkSpanPolicy(p SpanPolicy) Verdict {
	switch level := d.RequireLevel(Level3); {
	case p != SpanPolicy{} && !level.OK():
		return level
	case p.SplitRate > 0 && p.SplitRate/SplitOverMerge < p.MergeRate:
		return malformed("split_rows_per_second must be at least 4 times merge_rows_per_second, or merged spans would be split again")
	case p.WindowMS > 0 && p.WindowMS < minLoadWindowMS:
		return malformed("load_window_ms must be at least 10000, or 0 for the default")
	default:
		return accepted(Facts{})
	}
}

// DefaultPolicy returns the policy of a new cluster.
func DefaultPolicy() Policy {
	return Policy{
		MaxDispatchers:       2_000_000,
		MaxPlacementsPerNode: 200_000,
		MaxOperators:         200_000,
		MaxNodes:             10_000,
		KeepRequests:         50_000,
		KeepRequestsMS:       3_600_000,
		KeepOperators:        20_000,
		KeepHistory:          200_000,
		KeepHistoryEach:      16,
		HealthyMS:            60_000,
		KeepBarriers:         1_000,
		OperatorDeadlineMS:   60_000,
		BarrierDeadlineMS:    300_000,
		FenceStuckMS:         60_000,
		FailAfter:            100,
		DrainAtOnce:          64,
	}
}

func (m *SetPolicy) apply(s *State, _ entryContext) Verdict {
	p := m.Policy
	if p.Scheduling == (SchedulingPolicy{}) {
		p.Scheduling = s.meta.Policy.Scheduling
	}
	return s.setPolicy(p)
}

func (s *State) setPolicy(p Policy) Verdict {
	if p.MaxDispatchers == 0 || p.MaxPlacementsPerNode == 0 || p.MaxOperators == 0 || p.MaxNodes == 0 ||
		p.KeepRequests == 0 || p.KeepRequestsMS == 0 || p.KeepOperators == 0 || p.KeepHistory == 0 || p.KeepHistoryEach == 0 ||
		p.KeepBarriers == 0 || p.OperatorDeadlineMS == 0 || p.BarrierDeadlineMS == 0 || p.FenceStuckMS == 0 || p.DrainAtOnce == 0 {
		return malformed("a limit of the policy is zero")
	}
	if v := s.checkSpanPolicy(p.Spans); !v.OK() {
		return v
	}
	if v := s.RequireLevel(Level4); !v.OK() && p.Scheduling != (SchedulingPolicy{}) {
		return v
	}
	s.meta.Policy = p
	return accepted(Facts{})
}

func (m *UpdatePolicy) apply(s *State, _ entryContext) Verdict {
	merged, err := m.merge(s.meta.Policy, s.hasSchedulingPolicy())
	if err != nil {
		return malformed(err.Error())
	}
	return s.setPolicy(merged.Policy)
}

// Merge returns the SetPolicy that has the same effect as the update while the policy is p. The exception is an update
// that resets all of p.Scheduling, which no SetPolicy can do.
func (m *UpdatePolicy) Merge(p Policy) (*SetPolicy, error) { return m.merge(p, true) }

// merge applies the update to p. It accepts the names of the scheduling settings only if scheduling is set.
func (m *UpdatePolicy) merge(p Policy, scheduling bool) (*SetPolicy, error) {
	fields := p.fields()
	if scheduling {
		maps.Copy(fields, p.Scheduling.fields())
	}
	for _, s := range m.Settings {
		fits := true
		switch field := fields[s.Name].(type) {
		case *uint64:
			*field = s.Value
		case *uint32:
			*field, fits = uint32(s.Value), s.Value <= math.MaxUint32
		case *bool:
			*field, fits = s.Value == 1, s.Value <= 1
		default:
			return nil, fmt.Errorf("the policy has no limit %s", quote(truncate(s.Name)))
		}
		if !fits {
			return nil, fmt.Errorf("%d is out of range for %s", s.Value, s.Name)
		}
	}
	return &SetPolicy{Policy: p}, nil
}

// fields maps each limit's name to its field. The names are part of the log format.
func (p *Policy) fields() map[string]any {
	return map[string]any{
		"max_dispatchers":         &p.MaxDispatchers,
		"max_placements_per_node": &p.MaxPlacementsPerNode,
		"max_operators":           &p.MaxOperators,
		"max_nodes":               &p.MaxNodes,
		"keep_requests":           &p.KeepRequests,
		"keep_requests_ms":        &p.KeepRequestsMS,
		"keep_operators":          &p.KeepOperators,
		"keep_history":            &p.KeepHistory,
		"keep_history_each":       &p.KeepHistoryEach,
		"healthy_ms":              &p.HealthyMS,
		"keep_barriers":           &p.KeepBarriers,
		"operator_deadline_ms":    &p.OperatorDeadlineMS,
		"barrier_deadline_ms":     &p.BarrierDeadlineMS,
		"cancel_stuck":            &p.CancelStuck,
		"fence_stuck":             &p.FenceStuck,
		"fence_stuck_ms":          &p.FenceStuckMS,
		"fail_after":              &p.FailAfter,
		"drain_at_once":           &p.DrainAtOnce,
		"split_rows_per_second":   &p.Spans.SplitRate,
		"merge_rows_per_second":   &p.Spans.MergeRate,
		"load_window_ms":          &p.Spans.WindowMS,
	}
}

func (p *SchedulingPolicy) fields() map[string]any {
	return map[string]any{
		"balance_off":          &p.BalanceOff,
		"spread_changefeeds":   &p.SpreadChangefeeds,
		"moves_per_minute":     &p.MovesPerMinute,
		"pack_rows_per_second": &p.PackRate,
	}
}

// DispatchersReserved returns the number that MaxDispatchers limits: all dispatchers, including triggers, and those
// that running splits will add.
func (d *data) DispatchersReserved() int {
	if !d.limitsAllDispatchers() {
		return d.DispatcherCount()
	}
	return d.DispatcherCount() + d.reserved
}

// roomForDispatchers checks that more dispatchers fit into MaxDispatchers. A command that adds none passes even if
// the limit is already exceeded, so that a merge can reduce the number.
func (d *data) roomForDispatchers(more int) Verdict {
	need, limit := uint64(d.DispatchersReserved()+more), d.meta.Policy.MaxDispatchers
	exempt := more <= 0 && d.limitsAllDispatchers()
	if need > limit && !exempt {
		return rejected(LimitReached, limitFacts("dispatchers", need, limit))
	}
	return accepted(Facts{})
}
