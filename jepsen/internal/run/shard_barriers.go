package run

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"math/rand/v2"
	"slices"
	"strconv"
	"time"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/jepsen/cluster"
	"github.com/weir-project/weir/jepsen/history"
	"github.com/weir-project/weir/jepsen/internal/checker"
	"github.com/weir-project/weir/jepsen/internal/evidence"
	"github.com/weir-project/weir/jepsen/internal/fault"
	"github.com/weir-project/weir/jepsen/internal/jsonfile"
	"github.com/weir-project/weir/jepsen/internal/sleep"
)

// The workload shard-barriers is shard-resize with a client that requests one barrier after another. It has no restore, which may take
// the watermark back and cancel a barrier whose action has committed.

const (
	barriersFile = "group-barriers.json"
	// slowAction is the kind of call with which a worker records an action that will take a while.
	slowAction = "slow action"
)

// ShardBarriers publishes checkpoints with a group's barriers, under kills, pauses, partitions and resizes. It checks that each checkpoint
// equals the store's content and was committed once, and that the watermark never goes back or passes a shard.
func ShardBarriers(ctx context.Context, o *Options) error { return checkpointedOutbox.run(ctx, o) }

// barrierEvidence is what the clients have learned, and what the actions have committed.
type barrierEvidence struct {
	Outcomes    []checker.BarrierOutcome       `json:"outcomes"`
	Watermarks  []checker.GroupWatermarkSample `json:"watermarks"`
	Checkpoints []checker.Checkpoint           `json:"checkpoints"`
}

func (f *shardFaults) barrierTasks() []task {
	r, number := rand.New(rand.NewPCG(f.Seed, 0xba221e2)), 0
	return []task{
		every(400*time.Millisecond, func(ctx context.Context) {
			number++
			f.passBarrier(ctx, number, r)
		}),
		every(200*time.Millisecond, f.sampleWatermark),
	}
}

// passBarrier requests a barrier and waits for its end. It never repeats a request, because that would open a canceled barrier again.
// Some deadlines and cancellations race with the last arrival, and others expire while a shard has no owner.
func (f *shardFaults) passBarrier(ctx context.Context, number int, r *rand.Rand) {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	groups, name := weirv1.NewGroupsClient(f.admin), "checkpoint-"+strconv.Itoa(number)
	timeouts := []uint64{100, 2_000, 20_000, 20_000, 20_000}
	request := &weirv1.RequestBarrierRequest{Group: shardGroup, Name: name, TimeoutMs: timeouts[r.IntN(len(timeouts))]}
	if _, err := groups.RequestBarrier(ctx, request); err != nil { // the run needs a minimum of barriers that end
		return
	}
	if number%4 == 0 {
		sleep.For(ctx, time.Duration(r.IntN(2)*r.IntN(200))*time.Millisecond)
		_, _ = groups.CancelBarrier(ctx, &weirv1.CancelBarrierRequest{Group: shardGroup, Name: name}) // rejected once the action has begun
	}
	for ; ctx.Err() == nil; sleep.For(ctx, 50*time.Millisecond) {
		response, _ := groups.GetGroupBarrier(ctx, &weirv1.GetGroupBarrierRequest{Group: shardGroup, Name: name, WaitMs: 1000})
		if outcome, ended := outcomeOfBarrier(response.GetBarrier()); ended {
			f.observed.Outcomes = append(f.observed.Outcomes, outcome)
			return
		}
	}
}

func outcomeOfBarrier(b *weirv1.GroupBarrier) (o checker.BarrierOutcome, ended bool) {
	o = checker.BarrierOutcome{Barrier: b.GetName(), Canceled: b.GetState() == weirv1.GroupBarrierState_GROUP_BARRIER_STATE_CANCELED}
	for _, a := range b.GetArrivals() {
		o.Arrivals = append(o.Arrivals, checker.Arrival{Shard: a.GetShard(), Count: int(a.GetCount()), Value: a.GetValue()})
	}
	return o, o.Canceled || b.GetState() == weirv1.GroupBarrierState_GROUP_BARRIER_STATE_COMPLETED
}

// sampleWatermark reads the store after the watermark. The store only advances, so a delay in between cannot cause a false alarm.
func (f *shardFaults) sampleWatermark(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	watermark, err := f.admin.Watermark(ctx, shardGroup)
	sample := checker.GroupWatermarkSample{At: history.Now(), Watermark: watermark}
	if err == nil && f.store.db.QueryRowContext(ctx, "SELECT min(stamp) FROM offsets").Scan(&sample.Stored) == nil {
		f.observed.Watermarks = append(f.observed.Watermarks, sample)
	}
}

func (f *shardFaults) saveBarriers(ctx context.Context) error {
	if !f.barriers {
		return nil
	}
	var text []byte
	if err := f.store.db.QueryRowContext(ctx, "SELECT coalesce(json_agg(checkpoints), '[]') FROM checkpoints").Scan(&text); err != nil {
		return err
	}
	err := json.Unmarshal(text, &f.observed.Checkpoints)
	return errors.Join(err, jsonfile.Write(f.path(barriersFile), &f.observed))
}

// injectAtBarriers runs rounds of faults, and waits for the group to converge after each.
func (f *shardFaults) injectAtBarriers(ctx context.Context, faults *fault.Scheduler) {
	duration := cmp.Or(f.options.Time, sized(f.options, 30*time.Minute, 0))
	s, from, kinds := &shardSchedule{shardFaults: f, faults: faults}, history.Now(), f.barrierKinds()
	for end := time.Now().Add(duration); s.once(ctx, kinds, 2) && s.converged(ctx); {
		s.completed++
		if s.completed >= 2 && time.Now().After(end) { // one short round has too few barriers
			break
		}
	}
	f.windows = append(f.windows, checker.Window{From: from, To: history.Now()})
	minimum := float64(max(1, duration/f.slowestRound()))
	for _, k := range kinds {
		f.summary.count(k.Name+" faults that hit a write or an action", float64(fault.Goal{Kind: k}.Reached(s.records)), minimum)
	}
	f.summary.count("admitted moves", float64(f.moves.Load()), 3*minimum)
	f.summary.count("rounds after which every shard converged", float64(s.completed), minimum)
}

func (f *shardFaults) barrierKinds() []*fault.Kind {
	kinds := []*fault.Kind{
		f.againstAction("kill", leases("kill-agent", 0.01, 1)),
		f.againstAction("pause", leases("pause-agent", 1.5, 2)),
		f.againstAction("one-way", leases("one-way-agent", 1.5, 2)),
	}
	if f.options.Short {
		return append(kinds, leases("kill-leader", 0.5, 1), leases("isolate-leader", 0.5, 1))
	}
	kinds = append(kinds, f.againstAction("isolate", leases("isolate-agent", 1.5, 3)), f.againstAction("brief-pause", leases("pause-agent", 0.6, 1.2)))
	return append(kinds, f.overlappingKinds()...)
}

// againstAction renames a fault, and aims it at the next worker that begins a slow action.
func (f *shardFaults) againstAction(name string, k *fault.Kind) *fault.Kind {
	k.Name = name + "-actor"
	k.Aim = func(ctx context.Context, _ *fault.Environment, free []*cluster.Process, _ *rand.Rand) []*cluster.Process {
		for end := time.Now().Add(shardLease); ctx.Err() == nil && time.Now().Before(end); sleep.For(ctx, 30*time.Millisecond) {
			if i := slices.IndexFunc(free, f.beginsSlowAction); i >= 0 {
				return []*cluster.Process{free[i]}
			}
		}
		return nil
	}
	return k
}

func (f *shardFaults) beginsSlowAction(p *cluster.Process) bool {
	if f.kindOf[p.Name] == "" {
		return false
	}
	at, err := evidence.Newest(f.cluster.Ledger(p.Name), func(l *evidence.Line) bool { return l.Event == "attempt" && l.Call == slowAction })
	return err == nil && time.Duration(history.Now()-at) < 400*time.Millisecond
}
