package run

import (
	"errors"
	"fmt"
	"net/url"
	"time"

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
	// Lease and Heartbeat are those of the agents.
	Lease, Heartbeat time.Duration

	net    *hosts.Net // nil: the processes share the harness's network
	relays []*link.Link
}

// newStage wraps a harness and creates its observer.
func newStage(b *harness, net *hosts.Net) (*Stage, error) {
	var nodes []string
	for _, a := range b.cluster.Agents {
		nodes = append(nodes, a.Name)
	}
	s := &Stage{harness: b, Seed: b.options.Seed, Board: workload.NewBoard(nodes), Lease: fenceLease, Heartbeat: fenceHeartbeat, net: net}
	var err error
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
	s.relays = append(s.relays, relay)
	u.Host = relay.Address()
	return u.String(), nil
}

// closeRelays closes the relays opened by Reach.
func (s *Stage) closeRelays() error {
	var errs []error
	for _, r := range s.relays {
		errs = append(errs, r.Close())
	}
	return errors.Join(errs...)
}
