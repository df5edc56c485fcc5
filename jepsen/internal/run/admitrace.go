package run

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/jepsen/history"
	"github.com/weir-project/weir/jepsen/internal/caller"
	"github.com/weir-project/weir/jepsen/internal/changelog"
	"github.com/weir-project/weir/jepsen/internal/checker"
	"github.com/weir-project/weir/jepsen/internal/evidence"
	"github.com/weir-project/weir/jepsen/internal/fault"
	"github.com/weir-project/weir/jepsen/internal/sleep"
)

// AdmitRace races an Add against a Move for an absent dispatcher through two servers, and kills the leader during a third of the
// races.
func AdmitRace(ctx context.Context, o *Options) error { return compose(ctx, o, admitRaceWorkload()) }

func admitRaceWorkload() *Workload {
	return &Workload{
		Name: "admit-race", Does: "an Add and a Move race for a new dispatcher through two servers while the leader is killed",
		New: func(env *Environment) Execution {
			return &admitRace{Environment: env, rand: rand.New(rand.NewPCG(env.Seed, 0xace)), epochs: map[uint64]map[evidence.Epoch]string{}}
		},
		Checks: []Check{checkHistory, checkHashes, checkAvailability}, scripted: true,
	}
}

const raceFeed = "races"

type admitRace struct {
	*Environment
	rand   *rand.Rand
	pinned [2][]*caller.Caller // by contender, then by server
	races  []checker.Race
	// epochs maps each dispatcher's epochs to their nodes.
	epochs map[uint64]map[evidence.Epoch]string
}

// Prepare creates the contenders and the changefeed.
func (r *admitRace) Prepare(ctx context.Context) error {
	for contender := range r.pinned {
		for i, s := range r.servers {
			c, _, err := r.pair(fmt.Sprintf("contender%d-%s", contender+1, s.ID), i, r.rand)
			if err != nil {
				return err
			}
			r.pinned[contender] = append(r.pinned[contender], c)
		}
	}
	return r.create(ctx, &feed{name: raceFeed, tables: changelog.SmallTables("race", 1)})
}

// Load does nothing: inject sends the requests, to time them with the kills.
func (r *admitRace) Load(context.Context) error { return nil }

func (r *admitRace) inject(ctx context.Context, faults *fault.Scheduler) error {
	races := sized(r.options, 50, 10)
	// A race that the scheduler wins is checked but not counted. If too few kills interrupt a request, extra races follow,
	// each with a kill.
	fair, lost := 0, 0
	for n := 1; (fair < races || lost < races/4) && n <= 3*races; n++ {
		race, err := r.race(ctx, faults, n, fair%3 == 2 || fair >= races)
		if err != nil {
			return fmt.Errorf("race %d: %w", n, err)
		}
		r.races = append(r.races, race)
		if race.Outside == nil {
			fair++
		}
		if race.LeaderLost {
			lost++
		}
		r.options.printf("race %d: %s", n, describe(&race))
	}
	r.summary.count("races", float64(fair), float64(races))
	r.summary.count("races in which a killed leader had requests in flight", float64(lost), float64(races/4))
	return nil
}

func describe(race *checker.Race) string {
	parts := []string{fmt.Sprintf("dispatcher %d", race.Dispatcher)}
	for _, op := range race.Operations {
		parts = append(parts, fmt.Sprintf("%s through %v: %s", op.Spec.Kind, op.Tries, op.Answer.Brief()))
	}
	if race.Outside != nil {
		parts = append(parts, fmt.Sprintf("operator %d of %s won", race.Outside.ID, race.Outside.By))
	}
	if race.LeaderLost {
		parts = append(parts, "the leader was killed meanwhile")
	}
	return strings.Join(parts, "; ")
}

// race adds a table and races for its dispatcher before the scheduler has seen it.
func (r *admitRace) race(ctx context.Context, faults *fault.Scheduler, n int, loseLeader bool) (checker.Race, error) {
	if err := r.awaitServing(ctx, 60*time.Second); err != nil {
		return checker.Race{}, err
	}
	leader, err := r.awaitLeader(ctx)
	if err != nil {
		return checker.Race{}, err
	}
	now, err := r.pinned[0][0].Clock(ctx)
	if err != nil {
		return checker.Race{}, err
	}
	table := fmt.Sprintf("t%03d", n)
	if err := r.addTable(ctx, raceFeed, table); err != nil {
		return checker.Race{}, err
	}
	dispatcher, err := r.dispatcherOf(ctx, raceFeed, table)
	if err != nil {
		return checker.Race{}, err
	}
	race := checker.Race{Dispatcher: dispatcher}
	specs := [2]history.Spec{
		{Kind: history.Add, Dispatcher: dispatcher, To: "n1"}, {Kind: history.Move, Dispatcher: dispatcher, To: "n2"},
	}
	first := r.rand.IntN(len(r.servers))
	through := [2]int{first, (first + 1 + r.rand.IntN(len(r.servers)-1)) % len(r.servers)}
	skew, delay := time.Duration(r.rand.IntN(3000))*time.Microsecond, time.Duration(r.rand.IntN(6000))*time.Microsecond
	late, kill := r.rand.IntN(2), fault.Named("kill-leader")
	var wait sync.WaitGroup
	ops := make([]*history.Operation, len(specs))
	for i := range specs {
		wait.Go(func() {
			if i == late {
				time.Sleep(skew)
			}
			request := caller.Request{ID: fmt.Sprintf("race%d-%d", n, i), TimeMS: now}
			ops[i] = r.pinned[i][through[i]].Do(ctx, request, specs[i])
		})
	}
	if loseLeader {
		time.Sleep(delay)
		err = faults.Inject(ctx, kill, leader, func(killed fault.Record) error {
			race.LeaderLost = killed.Hit()
			sleep.For(ctx, time.Duration(r.rand.IntN(1500))*time.Millisecond)
			return nil
		})
	}
	wait.Wait()
	if err != nil {
		return race, err
	}
	race.Operations = ops
	return race, r.finishRace(ctx, &race, table)
}

// finishRace waits until the dispatcher runs, records its placements, and drops the table.
func (r *admitRace) finishRace(ctx context.Context, race *checker.Race, table string) error {
	err := sleep.Until(ctx, time.Minute, func() error {
		h, err := r.admin.History(ctx, race.Dispatcher, nil)
		if !steady(h.GetDispatcher()) {
			return errors.Join(fmt.Errorf("dispatcher %d is not running", race.Dispatcher), err)
		}
		r.recordEpochs(race.Dispatcher, h)
		return nil
	})
	if err != nil {
		return err
	}
	return errors.Join(r.recordOutsideWinner(ctx, race), r.dropTable(ctx, raceFeed, table))
}

func (r *admitRace) recordEpochs(dispatcher uint64, h *weirv1.GetHistoryResponse) {
	known := map[evidence.Epoch]string{}
	for _, p := range h.GetRecords() {
		known[evidence.Epoch(p.GetEpoch())] = p.GetNode()
	}
	known[evidence.Epoch(h.GetDispatcher().GetEpoch())] = h.GetDispatcher().GetNode()
	r.epochs[dispatcher] = known
}

// recordOutsideWinner records whether an operator other than the contenders' won the race.
func (r *admitRace) recordOutsideWinner(ctx context.Context, race *checker.Race) error {
	ours := map[uint64]bool{}
	for _, op := range race.Operations {
		if op.Answer.Outcome == history.OK {
			ours[op.Answer.Operator] = true
		}
	}
	for op, err := range r.admin.Operators(ctx, &weirv1.ListOperatorsRequest{
		State: weirv1.OperatorState_OPERATOR_STATE_FINISHED, Dispatcher: race.Dispatcher,
	}) {
		if err != nil {
			return fmt.Errorf("list operators of dispatcher %d: %w", race.Dispatcher, err)
		}
		r.Observer.recordOperator(op)
		if !ours[op.GetId()] {
			race.Outside = &checker.Operator{
				ID: op.GetId(), Dispatcher: op.GetDispatcher(), By: op.GetBy(), Since: op.GetSince(), Ended: op.GetEnded(),
			}
			race.OutsideEpoch = op.GetEpoch()
		}
	}
	return nil
}

// Settle resends every request.
func (r *admitRace) Settle(ctx context.Context) error {
	_, err := r.checkDurable(ctx)
	return err
}

// Collect has nothing to add.
func (r *admitRace) Collect(context.Context) error { return nil }

func (r *admitRace) verify(_ context.Context, agents *evidence.Agents) error {
	dispatchers := slices.Sorted(maps.Keys(r.epochs))
	r.summary.add(checker.Races(r.races), checker.Starts(agents, dispatchers, r.epochs), checker.Gates(agents, r.incarnations()))
	return nil
}
