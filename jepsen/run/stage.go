package run

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"time"

	"github.com/weir-project/weir/jepsen/cluster"
	"github.com/weir-project/weir/jepsen/hosts"
	"github.com/weir-project/weir/jepsen/link"
	"github.com/weir-project/weir/jepsen/workload"
)

// Stage is a workload's environment: the running cluster, an observer and the lease timing.
type Stage struct {
	*harness
	// Seed is the run's seed.
	Seed uint64
	// Observer polls the cluster.
	Observer *observer
	// Board is the clients' shared view of the cluster.
	Board *workload.Board
	// Lease and Heartbeat are those of the agents. Heartbeat is known only for the profile "fast".
	Lease, Heartbeat time.Duration

	net *hosts.Net // nil: the processes share the harness's network
}

// newStage wraps a harness and creates its observer.
func newStage(ctx context.Context, b *harness, net *hosts.Net) (*Stage, error) {
	node, err := b.admin.Node(ctx, b.cluster.Agents[0].Name, nil)
	if err != nil {
		return nil, fmt.Errorf("read the lease duration: %w", err)
	}
	s := &Stage{harness: b, Seed: b.options.Seed, Lease: time.Duration(node.GetLeaseMs()) * time.Millisecond, net: net}
	if b.config.Profile == "fast" {
		s.Heartbeat = 250 * time.Millisecond
	}
	s.Board = workload.NewBoard(s.agents())
	s.Observer, err = newObserver(b, s.Board, map[string]workload.Group{})
	return s, err
}

// Group assigns a changefeed to a workload group. It must be called before the load begins.
func (s *Stage) Group(changefeed string, g workload.Group) { s.Observer.groups[changefeed] = g }

// Reach exposes a server of the harness, usually a database, to the agents and returns the URL for them. That traffic
// crosses the virtual network and is subject to its faults.
func (s *Stage) Reach(raw string) (string, error) {
	if s.net == nil {
		return raw, nil
	}
	u, err := url.Parse(raw)
	if err != nil {
		return "", fmt.Errorf("let agents reach a server: %w", err)
	}
	relay, err := link.At(s.net.Address(hosts.Own), u.Host)
	if err != nil {
		return "", fmt.Errorf("let agents reach %s: %w", u.Redacted(), err)
	}
	s.onClose(relay.Close)
	u.Host = relay.Address()
	return u.String(), nil
}

// awaitLeader returns the current leader.
func (s *Stage) awaitLeader(ctx context.Context) (leader *cluster.Process, err error) {
	err = eventually(ctx, time.Minute, func() error {
		name := s.Observer.leader(ctx)
		for _, leader = range s.cluster.Servers {
			if leader.Name == name {
				return nil
			}
		}
		return errors.New("there is no leader")
	})
	return leader, err
}
