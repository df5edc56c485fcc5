package fault

import (
	"context"
	"math/rand/v2"
	"time"

	"github.com/weir-project/weir/jepsen/cluster"
	"github.com/weir-project/weir/jepsen/internal/link"
)

// Lockout keeps one agent from a database. The agent still reaches the servers, so it keeps its lease.
type Lockout struct {
	// Peer is "source" or "sink".
	Peer string
	Link *link.PerClient
	// Victim returns the name of an agent that has work.
	Victim func(ctx context.Context) string
	For    time.Duration
}

// Kinds returns one kind in which the agent's connections hang, and one in which they fail at once.
func (l *Lockout) Kinds() []*Kind {
	return []*Kind{
		l.kind("-dropped", "one agent's packets to the "+l.Peer+" are dropped", (*link.PerClient).Drop),
		l.kind("-refused", "one agent's connections to the "+l.Peer+" are closed", (*link.PerClient).Refuse),
	}
}

func (l *Lockout) kind(suffix, does string, block func(*link.PerClient, string)) *Kind {
	return &Kind{
		Name: l.Peer + suffix, Family: Network, Does: does, Least: l.For, Most: l.For + time.Second,
		Aim: func(ctx context.Context, _ *Environment, free []*cluster.Process, r *rand.Rand) []*cluster.Process {
			name := l.Victim(ctx)
			return one(free, r, func(p *cluster.Process) bool { return p.Name == name })
		},
		Begin: func(_ context.Context, _ *Environment, targets []*cluster.Process, _ *rand.Rand) (Injection, error) {
			agent := targets[0].Name
			block(l.Link, agent)
			return Injection{Detail: agent + " cannot reach the " + l.Peer, Mend: Infallible(func() { l.Link.Heal(agent) })}, nil
		},
	}
}
