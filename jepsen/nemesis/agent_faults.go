package nemesis

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/weir-project/weir/jepsen/cluster"
	"github.com/weir-project/weir/jepsen/fault"
	"github.com/weir-project/weir/jepsen/internal/jsonfile"
	"github.com/weir-project/weir/jepsen/network"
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

// Trouble records an agent fault. Times are CLOCK_BOOTTIME, or 0 for steps that did not occur.
type Trouble struct {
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
func (t *Trouble) Begun() int64 {
	if t.Cut != 0 {
		return t.Cut
	}
	return t.Stopped
}

// Troubler partitions and pauses several agents concurrently.
type Troubler struct {
	Cluster *cluster.Cluster
	Seed    uint64
	// Want is how often each kind happens.
	Want map[Kind]int
	// Together is the number of concurrent faults.
	Together int
	// Lease and Heartbeat are those of the agents.
	Lease, Heartbeat time.Duration
	// Ready reports whether an agent is back and has work.
	Ready func(ctx context.Context, agent string) bool
	// LogFile receives one JSON line per fault.
	LogFile string
	// Tell is an optional callback for each fault.
	Tell func(Trouble)

	troubles []Trouble
}

// Quota returns the schedule for Want. Partitions and pauses last 0.1 to 3 leases, and count only if they hit a sink call.
func (t *Troubler) Quota() *fault.Quota {
	partition := fault.RelayCut(network.Both, network.Both, network.Both, network.ToServers, network.ToAgent)
	q := &fault.Quota{Concurrency: t.Together, PauseMax: 20 * time.Millisecond, Ready: t.Ready, Goals: []fault.Goal{
		{Kind: partition.Lasting(t.Lease/10, 3*t.Lease), Count: t.Want[Cut]},
		{Kind: fault.Named("pause-agent").Lasting(t.Lease/10, 3*t.Lease), Count: t.Want[Stop]},
		{Kind: fault.Named("pause-edge").Lasting(t.Lease, 4*t.Lease), Count: t.Want[Edge], CountMisses: true},
	}}
	q.Goals = slices.DeleteFunc(q.Goals, func(g fault.Goal) bool { return g.Count == 0 })
	return q
}

// Run injects the faults in Want until ctx is done, whether or not they hit a sink call, and returns all faults so far. It may be
// called again with a new Want.
func (t *Troubler) Run(ctx context.Context) ([]Trouble, error) {
	q, earlier := t.Quota(), len(t.troubles)
	for i := range q.Goals {
		q.Goals[i].CountMisses = true
	}
	c := &fault.Conductor{Scene: &fault.Scene{Cluster: t.Cluster, Lease: t.Lease, Heartbeat: t.Heartbeat}, Seed: t.Seed + uint64(earlier)}
	added, err := fill(ctx, c, q, func(r fault.Record) Trouble {
		r.N += earlier
		return TroubleOf(r)
	}, t.Tell)
	for _, one := range added {
		t.Want[one.Kind]--
	}
	t.troubles = append(t.troubles, added...)
	return t.troubles, errors.Join(err, ctx.Err(), jsonfile.WriteLines(t.LogFile, t.troubles))
}

// TroubleOf converts a record of [Troubler.Quota].
func TroubleOf(r fault.Record) Trouble {
	if r.Kind == "pause-agent" {
		return Trouble{N: r.N, Kind: Stop, Victim: r.Targets[0], Stopped: r.Injected, Resumed: r.Mended}
	}
	t := Trouble{N: r.N, Kind: Cut, Victim: r.Targets[0], Way: network.Both.String(), Cut: r.Injected, Healed: r.Mended}
	for _, way := range []network.Way{network.ToServers, network.ToAgent} {
		if strings.HasSuffix(r.Detail, way.String()) {
			t.Way = way.String()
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
