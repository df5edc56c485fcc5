package nemesis

import (
	"context"
	"fmt"
	"math/rand/v2"
	"strings"
	"time"

	"github.com/weir-project/weir/jepsen/cluster"
	"github.com/weir-project/weir/jepsen/internal/fault"
	"github.com/weir-project/weir/jepsen/internal/link"
)

// The classes that only [ReplicationFaultPlan] uses: pausing an agent, and partitioning all agents from the source or from the
// sink.
const (
	Pause     Class = "pause"
	SourceCut Class = "source cut"
	SinkCut   Class = "sink cut"
)

// Fault describes a fault of a [ReplicationFaultPlan] after it has been healed. Victim is the name of the target process, or
// "source" or "sink" for a partition.
type Fault struct {
	Class  Class
	Victim string
	// For is how long the fault lasted.
	For time.Duration
	// Calls is the number of sink calls in flight at injection.
	Calls int
}

func (f Fault) String() string {
	return fmt.Sprintf("%s of %s for %v, %d writes in flight", f.Class, f.Victim, f.For.Round(time.Millisecond), f.Calls)
}

// ReplicationFaultPlan describes the faults that interrupt replication between two databases: kills of agents and of the
// leader, pauses of agents, and partitions from the source or the sink. Only one is active at a time. Each waits for a sink
// call to be in flight, because an interrupted write is what can lose or repeat rows.
//
// Cluster, Leader, Rand and Tell are used only by the deprecated Run.
type ReplicationFaultPlan struct {
	Cluster *cluster.Cluster
	// Leader returns the current leader, or "".
	Leader func(ctx context.Context) string
	Rand   *rand.Rand
	// Want is the minimum count of each class. A class that it lacks is injected only if the caller extends the quota with
	// [fault.Quota.More].
	Want map[Class]int
	// Links has the relays through which the agents reach the databases, under the keys SourceCut and SinkCut. A class without a
	// relay is left out.
	Links map[Class]*link.Link
	// Tell is called after each fault is healed.
	Tell func(Fault)
}

// Quota returns the schedule for Want. A kill of the leader counts as a hit if any agent is in a sink call.
func (p *ReplicationFaultPlan) Quota() *fault.Quota {
	kinds := []*fault.Kind{
		fault.Named("kill-agent").WithDuration(0, 2*time.Second),
		fault.Named("kill-leader").WithDuration(0, 2*time.Second),
		fault.Named("pause-agent").WithDuration(500*time.Millisecond, 6500*time.Millisecond), // usually longer than a lease
	}
	if l := p.Links[SourceCut]; l != nil {
		kinds = append(kinds, fault.LinkPartition("source", l))
	}
	if l := p.Links[SinkCut]; l != nil {
		kinds = append(kinds, fault.LinkPartition("sink", l))
	}
	q := &fault.Quota{Concurrency: 1, PauseMin: 300 * time.Millisecond, PauseMax: 1500 * time.Millisecond, AnyWriter: true}
	for _, k := range kinds {
		q.Goals = append(q.Goals, fault.Goal{Kind: k, Count: p.Want[classOf(k.Name)]})
	}
	return q
}

// Run injects faults until ctx is done, and returns once the last is healed. After Want is met, it chooses classes at random.
//
// Deprecated: Pass the result of [ReplicationFaultPlan.Quota] to [fault.Scheduler.Fill].
func (p *ReplicationFaultPlan) Run(ctx context.Context) ([]Fault, error) {
	q := p.Quota()
	q.More = func(context.Context) bool { return true }
	s := &fault.Scheduler{Scene: &fault.Environment{Cluster: p.Cluster, Leader: p.Leader}, Seed: p.Rand.Uint64()}
	return fill(ctx, s, q, faultOf, p.Tell)
}

// faultOf converts a record. A partition targets all agents, so its victim is the database, which the kind's name begins with.
func faultOf(r fault.Record) Fault {
	victim, isLink := strings.CutSuffix(r.Kind, "-cut")
	if !isLink {
		victim = r.Targets[0]
	}
	return Fault{Class: classOf(r.Kind), Victim: victim, For: time.Duration(r.Mended - r.Begun), Calls: r.Calls}
}
