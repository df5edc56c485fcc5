package run

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/weir-project/weir/jepsen/cluster"
	"github.com/weir-project/weir/jepsen/internal/checker"
	"github.com/weir-project/weir/jepsen/internal/evidence"
	"github.com/weir-project/weir/jepsen/internal/fault"
	"github.com/weir-project/weir/jepsen/internal/hosts"
	"github.com/weir-project/weir/jepsen/internal/jsonfile"
)

// outagePrefix begins the names of the faults that take the cluster away and do nothing else, so that all work must continue.
const outagePrefix = "outage-"

// ShardFailsafe is [ShardResize] in failsafe mode. It adds long outages of the cluster, through which the work must continue, and
// failovers of PostgreSQL that lose claims.
//
// In the control run, the database checks no tokens. The checkers must find stale writes there.
func ShardFailsafe(ctx context.Context, o *Options) error { return failsafeOutbox.run(ctx, o) }

func renamed(name string, k *fault.Kind) *fault.Kind {
	k.Name = name
	return k
}

func (f *shardFencing) outageKinds() []*fault.Kind {
	unreachable := leases("kill-servers", 5, 8)
	unreachable.Family = fault.Network
	unreachable.Begin = func(context.Context, *fault.Environment, []*cluster.Process, *rand.Rand) (fault.Injection, error) {
		heal := f.cutFromServers(f.cluster.Agents...)
		return fault.Injection{Detail: "no worker reaches a server", Mend: fault.Infallible(heal)}, nil
	}
	kinds := []*fault.Kind{
		renamed(outagePrefix+"killed", leases("kill-servers", 5, 8)),
		renamed(outagePrefix+"unreachable", unreachable),
		// The full length outlasts the 37 s in which a new owner confirms its claim in any case.
		renamed(outagePrefix+"no-quorum", leases("ring", sized(f.options, 20.0, 5), sized(f.options, 35.0, 8))),
	}
	for _, k := range kinds {
		f.recoverBefore(k)
	}
	return kinds
}

// recoverBefore makes a fault wait until the effects of the previous one have ended.
func (f *shardFencing) recoverBefore(k *fault.Kind) {
	aim := k.Aim
	k.Aim = func(ctx context.Context, env *fault.Environment, free []*cluster.Process, r *rand.Rand) []*cluster.Process {
		if err := f.converge(ctx, ""); err != nil && ctx.Err() == nil {
			f.summary.violate("the shards did not converge before the fault %s: %v", k.Name, err)
		}
		return aim(ctx, env, free, r)
	}
}

func (f *shardFencing) cutFromServers(workers ...*cluster.Process) (heal func()) {
	from, to := cluster.Names(workers), cluster.Names(f.cluster.Servers)
	lift := f.net.Apply(hosts.Rule{From: from, To: to, Cut: true}, hosts.Rule{From: to, To: from, Cut: true})
	return func() { lift() }
}

// leased returns the calls for which Check has succeeded. Without failsafe mode, there are no others.
func (e *shardEvidence) leased() *evidence.Agents {
	return &evidence.Agents{Calls: slices.DeleteFunc(slices.Clone(e.agents.Calls), func(c evidence.Call) bool { return c.Allowed == 0 })}
}

// checkFailsafe returns the writes that failovers have lost.
func (e *shardEvidence) checkFailsafe(rec *recording, s *Summary, rounds float64) (lost []evidence.Entry, err error) {
	failovers, err := jsonfile.ReadLines[checker.StoreFailover](rec.path(failoversFile))
	if err != nil {
		return nil, err
	}
	for i, failover := range failovers {
		s.add(checker.SinkOrder(fmt.Sprintf("PostgreSQL before failover %d", i+1), failover.Abandoned(e.writes)))
		lost = append(lost, failover.Lost...)
	}
	succession := checker.Succession(e.agents, e.writes, failovers)
	s.add(succession)
	s.count("writes that a failover lost", float64(len(lost)), 100*rounds)
	s.count(checker.LostClaims, float64(succession.Figures[checker.LostClaims]), rounds)
	s.count(checker.RevivedOwners, float64(succession.Figures[checker.RevivedOwners]), rounds)
	e.checkOutages(s, rec.faults, rounds)
	for _, kind := range e.kinds() {
		outcomes := map[string]float64{}
		for i := range e.agents.Calls {
			if c := &e.agents.Calls[i]; c.Allowed == 0 && e.kindOf[c.Node] == kind {
				outcomes[c.Outcome]++
			}
		}
		s.count(fmt.Sprintf("%s: writes committed without a lease", kind), outcomes["accepted"], 300*rounds)
		s.count(fmt.Sprintf("%s: writes without a lease that the fence rejected", kind), outcomes["fenced"], rounds)
	}
	return lost, nil
}

func (e *shardEvidence) checkOutages(s *Summary, records []fault.Record, rounds float64) {
	var outages []checker.Window
	var length time.Duration
	for i := range records {
		if r := &records[i]; strings.HasPrefix(r.Kind, outagePrefix) {
			// After half a lease, the owners that were told to stop have done so, and the others still have their leases.
			outages = append(outages, checker.Window{From: r.Injected + int64(shardLease/2), To: r.Mended})
			length += time.Duration(r.Mended - r.Injected)
		}
	}
	r := checker.Continuity(e.agents, outages, shardLease)
	s.add(r)
	continued := float64(r.Figures[checker.ContinuedOwners])
	s.count("seconds of outages of the cluster", length.Seconds(), 30*rounds)
	// The other keys were between two owners, and the other owners were moved or resized as soon as the cluster returned.
	s.count("percent of the keys that were written during the outages", 100*float64(r.Looked)/float64(max(1, len(outages)*e.keys)), 60)
	s.count(checker.ContinuedOwners, continued, 6*rounds)
	s.count(checker.RenewedOwners, float64(r.Figures[checker.RenewedOwners]), 0.75*continued)
}

// longestOutage returns for how long a key may have been idle because it was between two owners when the cluster went away.
func longestOutage(records []fault.Record) (longest time.Duration) {
	for i := range records {
		if r := &records[i]; strings.HasPrefix(r.Kind, outagePrefix) {
			longest = max(longest, time.Duration(r.Mended-r.Begun))
		}
	}
	return longest
}

// stagedTime returns the total length of the outages and failovers, which have checkers of their own.
func stagedTime(records []fault.Record) (total time.Duration) {
	for i := range records {
		if r := &records[i]; strings.HasPrefix(r.Kind, outagePrefix) || strings.HasPrefix(r.Kind, failoverPrefix) {
			total += time.Duration(r.Mended - r.Begun)
		}
	}
	return total
}
