package fault

import (
	"cmp"
	"context"
	"math/rand/v2"
	"time"

	"github.com/weir-project/weir/jepsen/cluster"
	"github.com/weir-project/weir/jepsen/internal/hosts"
	"github.com/weir-project/weir/jepsen/internal/sleep"
)

// delayedStartFailures makes dispatcher starts fail and delays the agent's reports, so that the leader retransmits its
// orders.
func delayedStartFailures() *Kind {
	return &Kind{
		Name: "unheard-failures", Family: Processes, Aim: agent,
		Does:  "makes dispatcher starts fail, and delays the agent's reports for most of a lease",
		How:   "prlimit sets its file limit to zero; switch rules",
		Least: 2 * time.Second, Most: 5 * time.Second,
		Missing: func(env *Environment) string { return cmp.Or(withoutRoot(env), withoutHosts(env)) },
		Begin: func(_ context.Context, env *Environment, targets []*cluster.Process, r *rand.Rand) (Injection, error) {
			target := targets[0].Name
			files, err := limitFiles(targets[0], 0, target+" cannot open files, and its reports are delayed")
			if err != nil {
				return Injection{}, err
			}
			late := hosts.Rule{From: []string{target}, To: env.servers(), Hold: true}
			return during(files.Detail, func(ctx context.Context) error {
				for ctx.Err() == nil {
					free := env.Net.Apply(late)
					sleep.For(ctx, between(r, env.Lease*6/10, env.Lease*3/4))
					free()
					sleep.For(ctx, env.Lease/5) // let heartbeats renew the lease
				}
				return nil
			}, files.Mend), nil
		},
	}
}
