package bubble

import (
	"slices"
	"testing"
	"time"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/internal/testing/availability"
	"github.com/weir-project/weir/internal/testing/testflag"
)

// The Jepsen workload shard-fencing leaves a group no time to forget one fault before the next, so that healthy shards and workers
// collect evidence against them. This world has the same faults of workers under fake time.
func TestWorld_UnrelatedFaultsInQuickSuccession(t *testing.T) {
	onSite(t, testflag.Seed(), func(s *site) {
		a := s.launch(appConfig{name: "churn", shards: 12, workers: 6, lease: 2 * time.Second, step: 200 * time.Millisecond, fixedNames: true})
		end := 5 * time.Second
		for range 4 {
			end = a.churn(end)
		}
		a.moveShards(period{From: 5 * time.Second, To: end})
		s.runUntil(end + aftermath)
		s.requireAvailable()
	})
}

// churn schedules one round of faults, and returns its end.
func (a *app) churn(at time.Duration) time.Duration {
	const second = time.Second
	s := a.site
	pause := func() time.Duration { return s.between(100*time.Millisecond, 1500*time.Millisecond) }
	for _, i := range slices.Concat(s.rand.Perm(a.workers), s.rand.Perm(a.workers)) {
		a.killWorkers(s.draw(at, 0, 2*a.lease), func() []*slot { return a.slots[i : i+1] })
		if i%2 == 0 {
			a.partitionWorker(s.draw(at+pause(), a.lease/2, 3*a.lease))
		}
		at += 1300*time.Millisecond + pause()
	}
	for _, from := range []time.Duration{at - 16*second, at - 10*second, at - 4*second} {
		s.killLeader(s.draw(from, 300*time.Millisecond, 3*second))
	}
	at += 3 * a.lease
	breakOne := func(from time.Duration) time.Duration {
		during := s.draw(from, 3*second, 20*second)
		a.breakWorker(during, a.slots[s.rand.IntN(a.workers)])
		return during.To
	}
	faults := []func(from time.Duration) time.Duration{
		breakOne, breakOne, breakOne,
		func(from time.Duration) time.Duration {
			a.rollingDeploy(period{From: from, To: from + 9*second}, false)
			return from + 10*second
		},
		func(from time.Duration) time.Duration {
			during, spared := s.draw(from, 3*a.lease, 4*a.lease), s.rand.IntN(a.workers)
			a.killWorkers(during, func() []*slot { return slices.Delete(a.wanted(), spared, spared+1) })
			return during.To + second
		},
		func(from time.Duration) (end time.Duration) {
			for _, i := range s.rand.Perm(a.workers)[:a.workers/2] {
				life := a.lease + s.between(second/2, 3*second/2)
				for crash := range time.Duration(4) {
					a.killWorkers(period{From: from + crash*life, To: from + crash*life}, func() []*slot { return a.slots[i : i+1] })
				}
				end = max(end, from+4*life)
			}
			return end
		},
	}
	for _, i := range s.rand.Perm(len(faults)) {
		at = faults[i](at) + pause()
	}
	return at
}

// breakWorker makes every step on one worker fail, without a restart. The checker excuses a backoff after each of those errors, so
// the trouble itself requires that every shard has found another worker.
func (a *app) breakWorker(during period, sl *slot) {
	const escape = 12 * time.Second
	var p *process
	a.trouble(during, "worker broken", "", func() {
		p = sl.process
		a.site.notef(a.name, "%s fails every shard", p.id)
		a.change(func() {
			p.release.failing = true
			p.record.Ineligible = append(p.record.Ineligible, during)
		})
	}, func() {
		a.change(func() { p.release.failing = false })
		for _, shard := range a.record().Shards {
			worked := slices.ContainsFunc(shard.Ownerships, func(o availability.Ownership) bool {
				return len(o.Work) > 0 && o.Work[len(o.Work)-1].To > during.To-escape
			})
			if !worked && during.Length() > escape {
				a.site.t.Errorf("violation: shard %s did not leave the broken worker %s, %v", shard.Name, p.id, during)
			}
		}
	})
}

// moveShards keeps moving a random shard to the worker that has the fewest, as an administrator might.
func (a *app) moveShards(during period) {
	s := a.site
	for at := during.From; at < during.To; at += 1400 * time.Millisecond {
		s.at(at, func() {
			leader := s.Leader()
			if leader == nil {
				return
			}
			view, counts := leader.View(), a.holdings()
			group, _ := view.Group(a.name)
			_, row, _ := view.Shard(group, a.records[s.rand.IntN(a.shards)].Name)
			to := a.slots[slices.Index(counts, slices.Min(counts))].process
			// The move is rejected if the worker is dead or the shard is not running.
			_, _ = s.admin.AdmitOperator(s.t.Context(), &weirv1.OperatorSpec{
				Kind: weirv1.OperatorKind_OPERATOR_KIND_MOVE, Dispatcher: uint64(row.ID), FromAny: true, To: a.name + "/" + to.record.Name,
			})
		})
	}
}
