package dev

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/cmd/weir/internal/show"
	"github.com/weir-project/weir/fence/clock"
	"github.com/weir-project/weir/fsm"
)

// faultLimit bounds the recovery from one fault.
const faultLimit = 60 * time.Second

// plan holds the fraction of the log at which each fault is injected, derived from the seed. Faults that target a barrier
// wait for it instead.
type plan struct {
	move, split, owner, leader, merge float64
	// leaderAtBarrier kills the leader while a barrier is open.
	leaderAtBarrier bool
	rng             *rand.Rand
}

func newPlan(seed int64) plan {
	rng := rand.New(rand.NewPCG(uint64(seed), 1))
	return plan{
		move: 0.08 + 0.06*rng.Float64(), split: 0.18 + 0.08*rng.Float64(), owner: 0.36 + 0.08*rng.Float64(),
		leader: 0.56 + 0.06*rng.Float64(), merge: 0.70 + 0.06*rng.Float64(), leaderAtBarrier: rng.IntN(2) == 0, rng: rng,
	}
}

// The schema changes of the log, by their order in it.
const (
	eventCreateOrders = iota
	eventCreateItems
	eventAddColumn
	eventTruncate
	eventRename
	eventDrop
	eventCount
)

// faultResults records the effects of the injected faults.
type faultResults struct {
	moved uint64
	// from and to are the epochs of the moved dispatcher before and after.
	from, to  uint64
	victims   []*weirv1.Dispatcher // dispatchers of lost nodes, as of the fault
	summaries []string             // one line for each fault
	seen      behaviours
	// delayed is the agent whose traffic is held back until endDelay is called.
	delayed  string
	endDelay func()
}

// summarize logs the effect of a fault, and keeps it for the summary.
func (d *demo) summarize(r *faultResults, format string, args ...any) {
	r.summaries = append(r.summaries, fmt.Sprintf(format, args...))
	d.logf(format, args...)
}

// step is one fault, injected at a fraction of the log or, if event is set, once that DDL event's barrier opens.
type step struct {
	fraction float64
	event    fsm.Position // zero: none
	name     string
	do       func(context.Context, *faultResults) error
	// prepare, if set, runs before the feed passes the fraction.
	prepare func(context.Context, *faultResults) error
}

// steps returns the faults in injection order.
func (d *demo) steps() []step {
	at := func(n int, what string, do func(context.Context, *faultResults) error) step {
		return step{fraction: d.feed.before(d.feed.events[n]), event: d.feed.position(n), name: what, do: do}
	}
	steps := []step{
		{fraction: d.plan.move, name: "race to move a dispatcher", do: d.move},
		{fraction: d.plan.split, name: "split a dispatcher", do: d.split},
		{fraction: d.plan.owner, name: "cut off the node with most work", do: d.cutOffOwner},
		at(eventAddColumn, "kill the node of the trigger while a column is added", d.killTrigger),
		{fraction: d.plan.leader, name: "kill the leader", do: d.killLeader},
		{fraction: d.plan.merge, name: "merge dispatchers", do: d.merge},
		at(eventRename, "move the trigger while a table is renamed", d.moveTrigger),
	}
	steps[len(steps)-1].prepare = d.delayRenamedTable
	if d.plan.leaderAtBarrier {
		steps[4] = at(eventTruncate, "kill the leader while a table is truncated", d.killLeader)
	}
	return steps
}

// faults executes the plan. The feed is held at each step until the cluster has recovered from the previous one, so that
// every fault hits active replication. An error names the step whose injection or recovery failed.
func (d *demo) faults(ctx context.Context) (faultResults, error) {
	var r faultResults
	defer d.feed.hold(1)
	if n := len(d.feed.events); n != eventCount {
		return r, fmt.Errorf("the demo's log has %d schema changes, want %d", n, eventCount)
	}
	steps := d.steps()
	for i, s := range steps {
		d.feed.hold(s.fraction)
		if err := until(ctx, d.cfg.Pace+faultLimit, func(context.Context) (bool, error) { return d.feed.due(s.fraction), nil }); err != nil {
			return r, fmt.Errorf("%s: wait for the feed: %w", s.name, err)
		}
		if s.prepare != nil {
			if err := s.prepare(ctx, &r); err != nil {
				return r, fmt.Errorf("%s: %w", s.name, err)
			}
		}
		next := lastFraction
		if i+1 < len(steps) {
			next = steps[i+1].fraction
		}
		d.feed.hold(next)
		if s.event != (fsm.Position{}) {
			b, err := d.awaitBarrier(ctx, s.event)
			switch {
			case errors.Is(err, errBarrierEnded):
				r.summaries = append(r.summaries, fmt.Sprintf("the barrier at %s ended before it was observed", s.event))
			case err != nil:
				return r, fmt.Errorf("%s: wait for the barrier at %s: %w", s.name, s.event, err)
			default:
				row := show.BarrierRow(b)
				r.summaries = append(r.summaries, fmt.Sprintf("the barrier at %s was %s when the next fault hit it", s.event, row.State()))
			}
		}
		if err := s.do(ctx, &r); err != nil {
			return r, fmt.Errorf("%s: %w", s.name, err)
		}
	}
	return r, nil
}

// lastFraction is where the feed is held during the last fault.
const lastFraction = 0.95

// until polls cond until it holds or limit expires. Errors are expected during faults, so the last one is reported only on
// timeout.
func until(ctx context.Context, limit time.Duration, cond func(context.Context) (bool, error)) error {
	return untilEvery(ctx, 25*time.Millisecond, limit, cond)
}

func untilEvery(ctx context.Context, period, limit time.Duration, cond func(context.Context) (bool, error)) error {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	var last error
	for {
		ok, err := cond(ctx)
		if err == nil && ok {
			return nil
		}
		if err != nil {
			last = err
		}
		if err := clock.Sleep(ctx, clock.SystemTimers{}, period); err != nil {
			if errors.Is(err, context.DeadlineExceeded) {
				return fmt.Errorf("condition not met after %s: %w", limit, errors.Join(last, err))
			}
			return err
		}
	}
}

// move lets several moves race for a dispatcher of splitTable, waits for the winner, and then reports in the name of the former owner.
func (d *demo) move(ctx context.Context, r *faultResults) error {
	var chosen *weirv1.Dispatcher
	var winners []*weirv1.Admission
	began := time.Now()
	// All requests lose if the scheduler has just moved the dispatcher itself. The race is then repeated.
	err := until(ctx, faultLimit, func(ctx context.Context) (_ bool, err error) {
		var destinations []string
		chosen, destinations, err = d.choose(ctx)
		if chosen == nil {
			return false, err
		}
		d.logf("%d moves race for dispatcher %d, keys %s, on %s", racers, chosen.GetId(), show.Keys(chosen.GetSpan()), chosen.GetNode())
		winners, err = d.race(ctx, chosen, destinations)
		return len(winners) > 0, err
	})
	if err != nil {
		return err
	}
	if len(winners) > 1 {
		return fmt.Errorf("%d of the %d racing moves were admitted", len(winners), racers)
	}
	o, err := d.awaitDone(ctx, winners[0])
	if err != nil {
		return err
	}
	r.moved = chosen.GetId()
	r.from = chosen.GetEpoch()
	r.to = o.GetEpoch()
	r.seen.admission = fmt.Sprintf("of %d simultaneous moves of dispatcher %d, one was admitted and %d were rejected.", racers, r.moved, racers-1)
	text := fmt.Sprintf("dispatcher %d was moved from %s to %s in %s", chosen.GetId(), chosen.GetNode(), o.GetTo(), since(began))
	r.summaries = append(r.summaries, text)
	d.logf("%s, epoch %s -> %s", text, show.Token(r.from), show.Token(r.to))
	return d.checkOwnerCheck(ctx, r, chosen, o.GetTo())
}

// awaitDone waits for an operator to succeed.
func (d *demo) awaitDone(ctx context.Context, admitted *weirv1.Admission) (*weirv1.Operator, error) {
	ctx, cancel := context.WithTimeout(ctx, faultLimit)
	defer cancel()
	o, err := d.api.WaitOperator(ctx, admitted.GetOpId())
	if err == nil && o.GetResult() != weirv1.OperatorResult_OPERATOR_RESULT_DONE {
		return nil, fmt.Errorf("operator %s ended %s: %s %s", show.Token(o.GetId()), show.OperatorRow(o).Result, o.GetReason(), o.GetDetail())
	}
	return o, err
}

// choose picks a running dispatcher of the split table, and its possible destinations.
func (d *demo) choose(ctx context.Context) (*weirv1.Dispatcher, []string, error) {
	return d.chooseFrom(ctx, func(one *weirv1.Dispatcher) bool { return one.GetTable() == splitTable })
}

// chooseFrom picks a running dispatcher among the wanted ones, and returns the live nodes that do not have it, in random order.
func (d *demo) chooseFrom(ctx context.Context, wanted func(*weirv1.Dispatcher) bool) (*weirv1.Dispatcher, []string, error) {
	all, err := d.dispatchers(ctx)
	if err != nil {
		return nil, nil, err
	}
	all = slices.DeleteFunc(all, func(one *weirv1.Dispatcher) bool {
		return !wanted(one) || one.GetPhase() != weirv1.Phase_PHASE_RUNNING || one.GetOperator() != 0
	})
	nodes, err := d.api.Nodes(ctx, nil)
	if err != nil || len(all) == 0 {
		return nil, nil, err
	}
	chosen := all[d.plan.rng.IntN(len(all))]
	var others []string
	for _, n := range nodes {
		if n.GetStatus() == weirv1.NodeStatus_NODE_STATUS_LIVE && n.GetName() != chosen.GetNode() {
			others = append(others, n.GetName())
		}
	}
	if len(others) == 0 {
		return nil, nil, nil
	}
	d.plan.rng.Shuffle(len(others), func(i, j int) { others[i], others[j] = others[j], others[i] })
	return chosen, others, nil
}

// split splits a dispatcher of splitTable in two.
func (d *demo) split(ctx context.Context, r *faultResults) error {
	return d.admit(ctx, r, "split", func(ctx context.Context) (*weirv1.OperatorSpec, error) {
		chosen, destinations, err := d.choose(ctx)
		if err != nil || chosen == nil {
			return nil, err
		}
		key, ok := d.middle(chosen.GetSpan())
		if !ok {
			return nil, fmt.Errorf("dispatcher %d has no key to be split at", chosen.GetId())
		}
		return &weirv1.OperatorSpec{
			Kind: weirv1.OperatorKind_OPERATOR_KIND_SPLIT, Dispatcher: chosen.GetId(), SplitKeys: [][]byte{[]byte(key)},
			Targets: []string{"", destinations[0]}, ExpectEpoch: chosen.GetEpoch(),
		}, nil
	})
}

// middle returns the first candidate split key strictly inside the span.
func (d *demo) middle(span *weirv1.Span) (string, bool) {
	for _, key := range d.splitKeys {
		if string(span.GetStart()) < key && (len(span.GetEnd()) == 0 || key < string(span.GetEnd())) {
			return key, true
		}
	}
	return "", false
}

// merge merges two adjacent dispatchers of splitTable.
func (d *demo) merge(ctx context.Context, r *faultResults) error {
	return d.admit(ctx, r, "merge", func(ctx context.Context) (*weirv1.OperatorSpec, error) {
		all, err := d.dispatchers(ctx)
		if err != nil {
			return nil, err
		}
		all = slices.DeleteFunc(all, func(one *weirv1.Dispatcher) bool { return one.GetTable() != splitTable })
		slices.SortFunc(all, func(a, b *weirv1.Dispatcher) int {
			return bytes.Compare(a.GetSpan().GetStart(), b.GetSpan().GetStart())
		})
		if len(all) < 2 || !running(all) {
			return nil, nil
		}
		n := d.plan.rng.IntN(len(all) - 1)
		return &weirv1.OperatorSpec{
			Kind: weirv1.OperatorKind_OPERATOR_KIND_MERGE, Sources: []uint64{all[n].GetId(), all[n+1].GetId()},
		}, nil
	})
}

// admit requests an operator until one is admitted, and waits for it to succeed. buildSpec is called for each attempt, and
// returns nil if no suitable dispatcher is running yet.
func (d *demo) admit(
	ctx context.Context, r *faultResults, what string, buildSpec func(context.Context) (*weirv1.OperatorSpec, error),
) error {
	began := time.Now()
	var admitted *weirv1.Admission
	err := until(ctx, faultLimit, func(ctx context.Context) (bool, error) {
		spec, err := buildSpec(ctx)
		if err != nil || spec == nil {
			return false, err
		}
		admitted, err = d.api.AdmitOperator(ctx, spec)
		return err == nil, err
	})
	if err != nil {
		return err
	}
	d.logf("%s: operator %s is admitted", what, show.Token(admitted.GetOpId()))
	o, err := d.awaitDone(ctx, admitted)
	if err != nil {
		return err
	}
	d.summarize(r, "%s of dispatcher %d was done in %s", what, o.GetDispatcher(), since(began))
	return nil
}

func since(t time.Time) time.Duration { return time.Since(t).Round(time.Millisecond) }
