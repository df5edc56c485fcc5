package fault

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"

	"github.com/weir-project/weir/jepsen/cluster"
	"github.com/weir-project/weir/jepsen/network"
)

// targetSelector chooses targets among the free processes. An empty result skips the fault.
type targetSelector func(ctx context.Context, s *Scene, free []*cluster.Process, r *rand.Rand) []*cluster.Process

// anyone selects an agent or a server with equal probability.
func anyone(ctx context.Context, s *Scene, free []*cluster.Process, r *rand.Rand) []*cluster.Process {
	if r.IntN(2) == 0 {
		return agent(ctx, s, free, r)
	}
	return server(ctx, s, free, r)
}

func agent(_ context.Context, _ *Scene, free []*cluster.Process, r *rand.Rand) []*cluster.Process {
	return one(free, r, func(p *cluster.Process) bool { return p.Role == cluster.AgentRole })
}

func server(_ context.Context, _ *Scene, free []*cluster.Process, r *rand.Rand) []*cluster.Process {
	return one(free, r, func(p *cluster.Process) bool { return p.Role == cluster.ServerRole })
}

func leader(ctx context.Context, s *Scene, free []*cluster.Process, r *rand.Rand) []*cluster.Process {
	name := s.Leader(ctx)
	return one(free, r, func(p *cluster.Process) bool { return p.Name == name })
}

func follower(ctx context.Context, s *Scene, free []*cluster.Process, r *rand.Rand) []*cluster.Process {
	name := s.Leader(ctx)
	return one(free, r, func(p *cluster.Process) bool { return p.Role == cluster.ServerRole && name != "" && p.Name != name })
}

// allServers selects every server, if all are free.
func allServers(_ context.Context, s *Scene, free []*cluster.Process, _ *rand.Rand) []*cluster.Process {
	for _, p := range s.Cluster.Servers {
		if !slices.Contains(free, p) {
			return nil
		}
	}
	return s.Cluster.Servers
}

func one(free []*cluster.Process, r *rand.Rand, fits func(*cluster.Process) bool) []*cluster.Process {
	list := slices.DeleteFunc(slices.Clone(free), func(p *cluster.Process) bool { return !fits(p) })
	if len(list) == 0 {
		return nil
	}
	return []*cluster.Process{list[r.IntN(len(list))]}
}

// leader returns the leader, or the first server if no leader is known.
func (s *Scene) leader() string {
	if name := s.Leader(context.Background()); name != "" {
		return name
	}
	return s.Cluster.Servers[0].Name
}

// cut partitions an agent from the servers until heal is called.
func (s *Scene) cut(agent string) (heal func()) {
	if s.Net != nil {
		lift := s.Net.Apply(partition([]string{agent}, s.servers())...)
		return func() { lift() }
	}
	s.Cluster.Network.Cut(agent, network.Both)
	return func() { s.Cluster.Network.Heal(agent) }
}

// servers includes the spare machines, so that a partition also holds against a server that joins.
func (s *Scene) servers() []string { return processNames(s.Cluster.Machines()) }
func (s *Scene) agents() []string  { return processNames(s.Cluster.Agents) }

// others are all processes but one.
func (s *Scene) others(target string) []string {
	return slices.DeleteFunc(processNames(s.Cluster.WithSpares()), func(name string) bool { return name == target })
}

func (s *Scene) anotherServer(target string, r *rand.Rand) string {
	list := slices.DeleteFunc(processNames(s.Cluster.Servers), func(name string) bool { return name == target })
	return list[r.IntN(len(list))]
}

func processNames(list []*cluster.Process) []string {
	out := make([]string, len(list))
	for i, p := range list {
		out[i] = p.Name
	}
	return out
}

// names lists processes in a sentence.
func names(targets []*cluster.Process) string {
	list := processNames(targets)
	if len(list) < 2 {
		return strings.Join(list, "")
	}
	return fmt.Sprintf("%s and %s", strings.Join(list[:len(list)-1], ", "), list[len(list)-1])
}
