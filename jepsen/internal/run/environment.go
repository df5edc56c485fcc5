package run

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"time"

	"github.com/weir-project/weir/jepsen/cluster"
	"github.com/weir-project/weir/jepsen/internal/hosts"
	"github.com/weir-project/weir/jepsen/internal/link"
	"github.com/weir-project/weir/jepsen/internal/sleep"
	"github.com/weir-project/weir/jepsen/internal/workload"
)

// Environment is what a workload runs in: the running cluster, an observer and the lease timing.
type Environment struct {
	*harness
	// Seed is the run's seed.
	Seed uint64
	// Observer polls the cluster.
	Observer *observer
	// Board is the clients' shared view of the cluster.
	Board *workload.ClusterView
	// Lease and Heartbeat are those of the agents. Heartbeat is known only for the profile "fast".
	Lease, Heartbeat time.Duration

	net *hosts.Net // nil: the processes share the harness's network
}

// newEnvironment wraps a harness and creates its observer.
func newEnvironment(ctx context.Context, h *harness, net *hosts.Net) (*Environment, error) {
	node, err := h.admin.Node(ctx, h.cluster.Node(h.cluster.Agents[0].Name), nil)
	if err != nil {
		return nil, fmt.Errorf("read the lease duration: %w", err)
	}
	s := &Environment{harness: h, Seed: h.options.Seed, Lease: time.Duration(node.GetLeaseMs()) * time.Millisecond, net: net}
	if h.config.Profile == "fast" {
		s.Heartbeat = 250 * time.Millisecond
	}
	s.Board = workload.NewClusterView(s.agents())
	s.Observer, err = newObserver(h, s.Board)
	return s, err
}

// Reach exposes a server of the harness, usually a database, to the agents and returns the URL for them. That traffic
// crosses the virtual network and is subject to its faults.
func (env *Environment) Reach(raw string) (string, error) {
	if env.net == nil {
		return raw, nil
	}
	u, err := url.Parse(raw)
	if err != nil {
		return "", fmt.Errorf("let agents reach a server: %w", err)
	}
	relay, err := link.At(env.net.Address(hosts.Own), u.Host)
	if err != nil {
		return "", fmt.Errorf("let agents reach %s: %w", u.Redacted(), err)
	}
	env.onClose(relay.Close)
	u.Host = relay.Address()
	return u.String(), nil
}

// awaitLeader returns the current leader.
func (env *Environment) awaitLeader(ctx context.Context) (leader *cluster.Process, err error) {
	err = sleep.Until(ctx, time.Minute, func() error {
		name := env.Observer.leader(ctx)
		for _, leader = range env.cluster.Servers {
			if leader.Name == name {
				return nil
			}
		}
		return errors.New("there is no leader")
	})
	return leader, err
}
