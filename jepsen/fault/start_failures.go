package fault

import (
	"context"
	"math/rand/v2"
	"time"

	"github.com/weir-project/weir/jepsen/cluster"
	"github.com/weir-project/weir/jepsen/hosts"
)

// delayedStartFailures makes dispatcher starts fail and delays the agent's reports, so that the leader retransmits its
// orders.
func delayedStartFailures() *Kind {
	return &Kind{
		Name: "unheard-failures", Family: Processes, Aim: agent,
		Does:  "makes dispatcher starts fail, and delays the agent's reports for most of a lease",
		How:   "prlimit sets its file limit to zero; switch rules",
		Least: 2 * time.Second, Most: 5 * time.Second,
		Missing: func(s *Scene) string {
			if why := withoutRoot(s); why != "" {
				return why
			}
			return withoutHosts(s)
		},
		Begin: func(_ context.Context, s *Scene, targets []*cluster.Process, r *rand.Rand) (Injury, error) {
			target := targets[0].Name
			files, err := limitFiles(targets[0], 0, target+" cannot open files, and its reports are delayed")
			if err != nil {
				return Injury{}, err
			}
			late := hosts.Rule{From: []string{target}, To: s.servers(), Hold: true}
			return during(files.Detail, func(ctx context.Context) error {
				for ctx.Err() == nil {
					free := s.Net.Apply(late)
					sleep(ctx, between(r, s.Lease*6/10, s.Lease*3/4))
					free()
					sleep(ctx, s.Lease/5) // let heartbeats renew the lease
				}
				return nil
			}, files.Mend), nil
		},
	}
}
