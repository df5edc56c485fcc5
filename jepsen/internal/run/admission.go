package run

import (
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/jepsen/cluster"
	"github.com/weir-project/weir/jepsen/history"
	"github.com/weir-project/weir/jepsen/internal/caller"
	"github.com/weir-project/weir/jepsen/internal/changelog"
	"github.com/weir-project/weir/jepsen/internal/fault"
	"github.com/weir-project/weir/jepsen/internal/sleep"
	"github.com/weir-project/weir/jepsen/internal/workload"
)

const contestFeed = "contest"

// contest is a workload in which clients race for a few dispatchers, each of which is replaced after a number of requests.
type contest struct {
	*Environment
	rate    int
	readers int // readers pinned to each server; there are as many unpinned readers as pinned ones
	clients []*workload.Client
	watch   []*caller.Caller
	race    *workload.Contest
	insist  func() workload.Doer
	streams *streams // nil in the workload reads
}

func admission() *Workload {
	return &Workload{
		Name: "admission", Does: "clients race all operator kinds on ten tables; a model replays the log and checks each response and watch stream",
		Tune: keepLog, New: func(env *Environment) Execution { return &contest{Environment: env, rate: 900} },
		Checks: []Check{checkConvergence, checkAdmissions, checkStreamsAgainstLog}, Forbids: fault.Rewinds,
	}
}

func reads() *Workload {
	return &Workload{
		Name: "reads", Does: "clients read owners and operators through every server while others change them",
		Tune: keepLog, New: func(env *Environment) Execution { return &contest{Environment: env, rate: 150, readers: 2} },
		Checks: []Check{checkConvergence, checkAdmissions, checkReads}, Forbids: fault.Rewinds,
	}
}

// keepLog disables log compaction, so that checkers can replay the whole log. Servers still take snapshots.
func keepLog(c *cluster.Config) { c.TrailingLogs = wholeLogLength }

// wholeLogLength is more entries than any run writes.
const wholeLogLength = 1 << 30

// Prepare creates the changefeed and clients. It raises the retention limits, because the model does not simulate eviction.
func (w *contest) Prepare(ctx context.Context) error {
	err := w.updatePolicy(ctx, func(p *weirv1.Policy) {
		p.KeepRequests, p.KeepOperators, p.KeepRequestsMs = 4_000_000, 1_000_000, 1000*3_600_000
	})
	if err != nil {
		return err
	}
	if err := w.create(ctx, &feed{name: contestFeed, tables: changelog.SmallTables("first", 1)}); err != nil {
		return err
	}
	w.clients, err = w.newClients(clientMix{Roaming: 18, GoClients: 4, Batching: 6, Pinned: 2})
	if err != nil {
		return err
	}
	w.insist, err = w.retryingCallers()
	if err != nil {
		return err
	}
	keeper, _, err := w.pair("keeper", -1, rand.New(rand.NewPCG(w.Seed, 77)))
	if err != nil {
		return err
	}
	w.race = &workload.Contest{
		Changefeed: contestFeed, Tables: 10, Most: 1200, Removals: 1, Board: w.Board, Look: w.targetLister(contestFeed), Nodes: w.agents(),
		Keeper: &workload.Client{Name: "keeper", Doer: keeper, Clock: keeper.Clock, Rand: keeper.Rand},
		Key:    func(n int64) string { return hex.EncodeToString(changelog.IntegerKey(n)) },
	}
	if w.readers > 0 {
		return w.makeReaders()
	}
	w.streams, err = w.startStreams(ctx, modelState)
	return err
}

// readTimeout is shorter than an election.
const readTimeout = 150 * time.Millisecond

func (w *contest) makeReaders() error {
	for i := range 2 * w.readers * len(w.servers) {
		name, pinned := fmt.Sprintf("reader%d", i+1), -1
		if i%2 == 0 {
			pinned = i / 2 % len(w.servers)
			name += "-" + w.servers[pinned].ID
		}
		one, _, err := w.pair(name, pinned, rand.New(rand.NewPCG(w.Seed, uint64(5000+i))))
		if err != nil {
			return err
		}
		// A stale read from a deposed leader is detectable only if it began after the new leader's first write. Reads
		// therefore time out quickly and are not retried.
		one.Try = readTimeout
		one.Total = one.Try
		w.watch = append(w.watch, one)
	}
	return nil
}

// updatePolicy applies a change to the cluster's policy.
func (env *Environment) updatePolicy(ctx context.Context, change func(*weirv1.Policy)) error {
	ctx, cancel := context.WithTimeout(ctx, 20*time.Second)
	defer cancel()
	policy, err := env.admin.Policy(ctx, nil)
	if err != nil {
		return fmt.Errorf("read the cluster's policy: %w", err)
	}
	change(policy)
	if _, err := env.admin.SetPolicy(ctx, &weirv1.SetPolicyRequest{Policy: policy}); err != nil {
		return fmt.Errorf("change the cluster's policy: %w", err)
	}
	return nil
}

// targetLister returns a function that lists a changefeed's table dispatchers, except those being removed.
func (env *Environment) targetLister(changefeed string) func(context.Context) ([]workload.Target, error) {
	return func(ctx context.Context) ([]workload.Target, error) {
		ctx, cancel := context.WithTimeout(ctx, time.Second)
		defer cancel()
		var list []workload.Target
		for d, err := range env.admin.Dispatchers(ctx, &weirv1.ListDispatchersRequest{Changefeed: changefeed, PageSize: 500}) {
			if err != nil {
				return nil, err
			}
			if !d.GetTrigger() && !d.GetLeaving() {
				list = append(list, workload.Target{
					ID: d.GetId(), Table: d.GetTable(), Owner: d.GetNode(),
					From: hex.EncodeToString(d.GetSpan().GetStart()), To: hex.EncodeToString(d.GetSpan().GetEnd()),
				})
			}
		}
		return list, nil
	}
}

// Load runs the racing clients and any readers.
func (w *contest) Load(ctx context.Context) error {
	var wait sync.WaitGroup
	var keeperErr, requestErr error
	wait.Go(func() { keeperErr = w.race.Run(ctx) })
	wait.Go(func() {
		admissions := &workload.Admissions{
			Clients: w.clients, Board: w.Board, Rate: w.rate, TwinShare: 20, Choose: w.race.Choose, Insist: w.insist,
		}
		requestErr = admissions.Run(ctx)
	})
	for _, reader := range w.watch {
		wait.Go(func() { w.read(ctx, reader) })
	}
	wait.Wait()
	return errors.Join(keeperErr, requestErr)
}

// read reads the contested dispatchers and operators in a loop.
func (w *contest) read(ctx context.Context, reader *caller.Caller) {
	for ctx.Err() == nil {
		spec, ok := w.race.ChooseRead(reader.Rand)
		if operator, known := w.Board.Operator(reader.Rand); known && reader.Rand.IntN(3) == 0 {
			spec, ok = history.Spec{Kind: history.ReadOperator, Operator: operator}, true
		}
		if ok {
			spec.Stale = reader.Rand.IntN(10) == 0
			reader.Do(context.WithoutCancel(ctx), caller.Request{}, spec)
		} else {
			sleep.For(ctx, 20*time.Millisecond)
		}
		if reader.Pinned < 0 { // pinned readers never sleep, so that they catch their server stepping down
			sleep.For(ctx, time.Duration(2+reader.Rand.IntN(20))*time.Millisecond)
		}
	}
}

// Settle waits until no operator runs, and checks that the verdicts have outlasted the faults.
func (w *contest) Settle(ctx context.Context) error {
	if err := w.awaitServing(ctx, 30*time.Second); err != nil {
		w.summary.violate("the cluster did not serve within 30 s of the last fault: %v", err)
	}
	if err := w.awaitConvergence(ctx, nil); err != nil {
		return err
	}
	return w.checkDurableSample(ctx)
}

// Collect saves the watch streams. The log is read when the servers have stopped.
func (w *contest) Collect(ctx context.Context) error {
	if w.streams == nil {
		return nil
	}
	return w.streams.finish(ctx)
}
