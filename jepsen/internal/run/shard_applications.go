package run

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"time"

	"github.com/weir-project/weir/jepsen/cluster"
	"github.com/weir-project/weir/jepsen/internal/fault"
	"github.com/weir-project/weir/jepsen/internal/sleep"
)

// applicationKinds returns the ways in which an application misbehaves on many workers at once. The servers are healthy meanwhile,
// so no election excuses a gap. Each fault outlasts the time in which Weir has to react to it.
func (f *shardFencing) applicationKinds() []*fault.Kind {
	killMost := leases("kill-agent", 3, 4)
	killMost.Name, killMost.Aim = "kill-workers", f.someWorkers(len(f.kindOf)-1)
	return []*fault.Kind{
		killMost,
		{
			Name: "random-errors", Family: fault.Work, Least: 3 * shardLease, Most: 5 * shardLease, Aim: f.someWorkers(len(f.kindOf)),
			Begin: f.failAtRandom,
		},
		{Name: "crash-loop", Family: fault.Processes, Aim: f.someWorkers(len(f.kindOf) / 2), Begin: crashLoop},
	}
}

// someWorkers aims a fault at n random workers.
func (f *shardFencing) someWorkers(n int) func(context.Context, *fault.Environment, []*cluster.Process, *rand.Rand) []*cluster.Process {
	return func(_ context.Context, _ *fault.Environment, _ []*cluster.Process, r *rand.Rand) (targets []*cluster.Process) {
		for _, i := range r.Perm(len(f.cluster.Agents))[:n] {
			targets = append(targets, f.cluster.Agents[i])
		}
		return targets
	}
}

func (f *shardFencing) failAtRandom(context.Context, *fault.Environment, []*cluster.Process, *rand.Rand) (fault.Injection, error) {
	marker := f.path("flaky")
	return fault.Injection{
		Detail: "some writes of all workers fail at random", Mend: func(context.Context) error { return os.Remove(marker) },
	}, os.WriteFile(marker, nil, 0o600)
}

// crashLoop kills and restarts each target several times. A process lives a little longer than it has to wait for its name, so it
// dies just after it has registered.
func crashLoop(_ context.Context, _ *fault.Environment, targets []*cluster.Process, r *rand.Rand) (fault.Injection, error) {
	const crashes = 4
	var loops []task
	for _, p := range targets {
		life := shardLease + 500*time.Millisecond + time.Duration(r.Int64N(int64(time.Second)))
		loops = append(loops, func(ctx context.Context) error {
			for range crashes {
				_, _ = p.Kill() // fails only if the process is already down
				if err := p.Start(); err != nil && !errors.Is(err, cluster.ErrRunning) {
					return err
				}
				sleep.For(ctx, life)
			}
			return nil
		})
	}
	return fault.Injection{
		Detail: fmt.Sprintf("%d workers crash %d times each", len(targets), crashes),
		Mend:   func(ctx context.Context) error { return concurrently(ctx, loops...) },
	}, nil
}
