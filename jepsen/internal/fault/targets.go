package fault

import (
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"

	"github.com/weir-project/weir/jepsen/cluster"
	"github.com/weir-project/weir/jepsen/internal/network"
)

// targetSelector chooses targets among the free processes. An empty result skips the fault.
type targetSelector func(ctx context.Context, env *Environment, free []*cluster.Process, r *rand.Rand) []*cluster.Process

// anyone selects an agent or a server with equal probability.
func anyone(ctx context.Context, env *Environment, free []*cluster.Process, r *rand.Rand) []*cluster.Process {
	if r.IntN(2) == 0 {
		return agent(ctx, env, free, r)
	}
	return server(ctx, env, free, r)
}

func agent(_ context.Context, _ *Environment, free []*cluster.Process, r *rand.Rand) []*cluster.Process {
	return one(free, r, func(p *cluster.Process) bool { return p.Role == cluster.AgentRole })
}

func server(_ context.Context, _ *Environment, free []*cluster.Process, r *rand.Rand) []*cluster.Process {
	return one(free, r, func(p *cluster.Process) bool { return p.Role == cluster.ServerRole })
}

func leader(ctx context.Context, env *Environment, free []*cluster.Process, r *rand.Rand) []*cluster.Process {
	name := env.Leader(ctx)
	return one(free, r, func(p *cluster.Process) bool { return p.Name == name })
}

func follower(ctx context.Context, env *Environment, free []*cluster.Process, r *rand.Rand) []*cluster.Process {
	name := env.Leader(ctx)
	return one(free, r, func(p *cluster.Process) bool { return p.Role == cluster.ServerRole && name != "" && p.Name != name })
}

// allServers selects every server, if all are free.
func allServers(_ context.Context, env *Environment, free []*cluster.Process, _ *rand.Rand) []*cluster.Process {
	for _, p := range env.Cluster.Servers {
		if !slices.Contains(free, p) {
			return nil
		}
	}
	return env.Cluster.Servers
}

// AllAgents selects every agent, free or not.
func AllAgents(_ context.Context, env *Environment, _ []*cluster.Process, _ *rand.Rand) []*cluster.Process {
	return env.Cluster.Agents
}

func one(free []*cluster.Process, r *rand.Rand, fits func(*cluster.Process) bool) []*cluster.Process {
	list := slices.DeleteFunc(slices.Clone(free), func(p *cluster.Process) bool { return !fits(p) })
	if len(list) == 0 {
		return nil
	}
	return []*cluster.Process{list[r.IntN(len(list))]}
}

// leader returns the leader, or the first server if no leader is known.
func (env *Environment) leader() string {
	return cmp.Or(env.Leader(context.Background()), env.Cluster.Servers[0].Name)
}

// partitionAgent partitions an agent from the servers until heal is called.
func (env *Environment) partitionAgent(agent string) (heal func()) {
	if env.Net != nil {
		lift := env.Net.Apply(partition([]string{agent}, env.servers())...)
		return func() { lift() }
	}
	env.Cluster.Network.Partition(agent, network.Both)
	return func() { env.Cluster.Network.Heal(agent) }
}

// servers includes the spare machines, so that a partition also holds against a server that joins.
func (env *Environment) servers() []string { return cluster.Names(env.Cluster.Machines()) }
func (env *Environment) agents() []string  { return cluster.Names(env.Cluster.Agents) }

// others returns the names of all processes except the target.
func (env *Environment) others(target string) []string {
	return slices.DeleteFunc(cluster.Names(env.Cluster.WithSpares()), func(name string) bool { return name == target })
}

func (env *Environment) anotherServer(target string, r *rand.Rand) string {
	list := slices.DeleteFunc(cluster.Names(env.Cluster.Servers), func(name string) bool { return name == target })
	return list[r.IntN(len(list))]
}

// names lists processes in a sentence.
func names(targets []*cluster.Process) string {
	list := cluster.Names(targets)
	if len(list) < 2 {
		return strings.Join(list, "")
	}
	return fmt.Sprintf("%s and %s", strings.Join(list[:len(list)-1], ", "), list[len(list)-1])
}
