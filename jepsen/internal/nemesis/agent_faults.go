package nemesis

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/weir-project/weir/jepsen/cluster"
	"github.com/weir-project/weir/jepsen/internal/fault"
	"github.com/weir-project/weir/jepsen/internal/jsonfile"
	"github.com/weir-project/weir/jepsen/internal/network"
)

// Kind is a type of non-fatal agent fault.
type Kind string

// The kinds.
const (
	// Cut partitions the agent from the servers in one or both directions.
	Cut Kind = "cut"
	// Stop pauses the agent with SIGSTOP during a write.
	Stop Kind = "stop"
	// Edge partitions the agent, and pauses or resumes it within milliseconds of its lease expiry.
	Edge Kind = "edge"
)

// AgentFault is a line of nemesis.jsonl in the workload fence-faults. Cut and Healed are when the agent's partition began and
// ended, and Way is its direction. Stopped and Resumed are when its pause began and ended. Times are CLOCK_BOOTTIME in
// nanoseconds, or 0 for steps that did not occur.
type AgentFault struct {
	N       int    `json:"n"`
	Kind    Kind   `json:"kind"`
	Victim  string `json:"victim"`
	Way     string `json:"way,omitempty"`
	Cut     int64  `json:"cut,omitempty"`
	Healed  int64  `json:"healed,omitempty"`
	Stopped int64  `json:"stopped,omitempty"`
	Resumed int64  `json:"resumed,omitempty"`
}

// Begun returns the injection time.
func (f *AgentFault) Begun() int64 {
	if f.Cut != 0 {
		return f.Cut
	}
	return f.Stopped
}

// AgentFaultPlan describes partitions and pauses of several agents at once. Cluster, Seed, Heartbeat, LogFile and Tell are used
// only by the deprecated Run.
type AgentFaultPlan struct {
	Cluster *cluster.Cluster
	Seed    uint64
	// Want is the minimum count of each kind.
	Want map[Kind]int
	// Together is the number of concurrent faults.
	Together int
	// Lease and Heartbeat are those of the agents.
	Lease, Heartbeat time.Duration
	// Ready reports whether an agent has recovered from its last fault and has work again.
	Ready func(ctx context.Context, agent string) bool
	// LogFile receives one JSON line per fault.
	LogFile string
	// Tell is an optional callback for each fault.
	Tell func(AgentFault)

	faults []AgentFault
}

// Quota returns the schedule for Want. Partitions and pauses last 0.1 to 3 leases, and count only if they hit a sink call. A
// fault of kind Edge is timed by the lease instead, and always counts.
func (p *AgentFaultPlan) Quota() *fault.Quota {
	partition := fault.RelayPartition(network.Both, network.Both, network.Both, network.ToServers, network.ToAgent)
	q := &fault.Quota{Concurrency: p.Together, PauseMax: 20 * time.Millisecond, Ready: p.Ready, Goals: []fault.Goal{
		{Kind: partition.WithDuration(p.Lease/10, 3*p.Lease), Count: p.Want[Cut]},
		{Kind: fault.Named("pause-agent").WithDuration(p.Lease/10, 3*p.Lease), Count: p.Want[Stop]},
		{Kind: fault.Named("pause-edge").WithDuration(p.Lease, 4*p.Lease), Count: p.Want[Edge], CountMisses: true},
	}}
	q.Goals = slices.DeleteFunc(q.Goals, func(g fault.Goal) bool { return g.Count == 0 })
	return q
}

// Run injects the faults in Want until ctx is done, whether or not they hit a sink call, and returns all faults so far. It may be
// called again with a new Want.
//
// Deprecated: Pass the result of [AgentFaultPlan.Quota] to [fault.Scheduler.Fill].
func (p *AgentFaultPlan) Run(ctx context.Context) ([]AgentFault, error) {
	q, earlier := p.Quota(), len(p.faults)
	for i := range q.Goals {
		q.Goals[i].CountMisses = true
	}
	env := &fault.Environment{Cluster: p.Cluster, Lease: p.Lease, Heartbeat: p.Heartbeat}
	s := &fault.Scheduler{Scene: env, Seed: p.Seed + uint64(earlier)}
	added, err := fill(ctx, s, q, func(r fault.Record) AgentFault {
		r.N += earlier
		return AgentFaultOf(r)
	}, p.Tell)
	for _, one := range added {
		p.Want[one.Kind]--
	}
	p.faults = append(p.faults, added...)
	return p.faults, errors.Join(err, ctx.Err(), jsonfile.WriteLines(p.LogFile, p.faults))
}

// AgentFaultOf converts a record of [AgentFaultPlan.Quota].
func AgentFaultOf(r fault.Record) AgentFault {
	if r.Kind == "pause-agent" {
		return AgentFault{N: r.N, Kind: Stop, Victim: r.Targets[0], Stopped: r.Injected, Resumed: r.Mended}
	}
	t := AgentFault{N: r.N, Kind: Cut, Victim: r.Targets[0], Way: network.Both.String(), Cut: r.Injected, Healed: r.Mended}
	for _, direction := range []network.Direction{network.ToServers, network.ToAgent} {
		if strings.HasSuffix(r.Detail, direction.String()) {
			t.Way = direction.String()
		}
	}
	if r.Kind == "pause-edge" {
		t.Kind = Edge
	}
	if len(r.Instants) == 2 {
		t.Stopped, t.Resumed = r.Instants[0], r.Instants[1]
	}
	return t
}
