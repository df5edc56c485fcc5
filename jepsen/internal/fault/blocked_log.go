package fault

import (
	"context"
	"math/rand/v2"
	"time"

	"github.com/weir-project/weir/jepsen/cluster"
)

func blockedLog() *Kind {
	return &Kind{
		Name: "blocked-log", Family: Processes, Least: 500 * time.Millisecond, Most: 4 * time.Second,
		Does: "blocks the log output of the leader or of any process, as a stuck journal does",
		How:  "the harness stops reading the pipe of its standard error, and fills it",
		Aim: func(ctx context.Context, env *Environment, free []*cluster.Process, r *rand.Rand) []*cluster.Process {
			if r.IntN(2) == 0 {
				return leader(ctx, env, free, r)
			}
			return anyone(ctx, env, free, r)
		},
		Begin: func(_ context.Context, _ *Environment, targets []*cluster.Process, _ *rand.Rand) (Injection, error) {
			p := targets[0]
			unblock, blocked := p.BlockOutput()
			if !blocked {
				return Injection{}, errIneligible
			}
			return Injection{Detail: "the log output of " + p.Name + " is blocked", Mend: Infallible(unblock)}, nil
		},
	}
}
