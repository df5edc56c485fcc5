package run

import (
	"context"
	"time"

	"github.com/weir-project/weir/jepsen/internal/checker"
	"github.com/weir-project/weir/jepsen/internal/fault"
)

// The first control run also disables the leases, so it does not show that the faults ever need the fence. In this one, only the SQL
// fence is switched off. A worker that is paused between its last lease check and its commit must then cause a stale write. In failsafe
// mode, a partition from the servers is enough.

func (u *shardSetup) unfencedWorkload() *Workload {
	setup := *u
	setup.unfenced = true
	w := setup.workload(true)
	w.Name, w.Checks[0] = u.name+"-unfenced", setup.checkUnfenced
	return w
}

func (f *shardFencing) injectUntilStale(ctx context.Context, faults *fault.Scheduler) {
	goal := fault.Goal{Kind: f.against(goWorker, "pause", leases("pause-agent", 2.5, 3)), Count: 1}
	if f.failsafe {
		goal = fault.Goal{Kind: f.against(goWorker, "one-way", leases("one-way-agent", 2.5, 3)), Count: 2}
	}
	f.fill(ctx, faults, &fault.Quota{
		Concurrency: 2, PauseMax: time.Second,
		Goals: []fault.Goal{goal},
		More: func(ctx context.Context) bool {
			writes, _ := f.commits(ctx, 0) // the final check reports an error
			return checker.SinkOrder("PostgreSQL", writes).Count == 0
		},
	}, 4*time.Minute)
}

func (u *shardSetup) checkUnfenced(_ context.Context, rec *recording, s *Summary) error {
	e, err := u.readEvidence(rec)
	if err != nil {
		return err
	}
	s.note("control run: the leases work, but the transactions are not fenced")
	e.noteTable(s)
	s.count("stale writes that the token checker found", float64(checker.SinkOrder("PostgreSQL", e.writes).Count), 1)
	if u.failsafe {
		s.count("stale writes that the succession checker found", float64(checker.Succession(e.agents, e.writes, nil).Count), 1)
		s.add(checker.Owners(e.leased(), nil)) // Check does not depend on the store
	}
	return nil
}
