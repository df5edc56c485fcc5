package client

import (
	"context"
	"slices"
	"sync"
	"time"

	"google.golang.org/grpc/metadata"

	"github.com/weir-project/weir/api/internal/conns"
	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/fence/clock"
	"github.com/weir-project/weir/internal/rpc/outcome"
)

const (
	// A load balancer leads to the other cluster only now and then, so the client keeps looking for a while after a sighting.
	revisitEvery = 10 * time.Second
	revisitFor   = 5 * time.Minute
)

// survey looks for a second cluster, and reports it to the client's own. A client whose first server works would otherwise never try the
// others. In an ordinary cluster, all addresses are those of members, which check each other, and the survey opens no connection.
type survey struct {
	client *Client

	probedAt time.Time
	reported sighting
}

func (s *survey) step(ctx context.Context) {
	c, now := s.client, clock.Wall()
	cluster, last := c.pin.state()
	switch {
	case cluster == "":
		return
	case c.knownMembers.hash.Load() == 0: // the servers may be too busy to list them, and every address would cost them a handshake
	case s.probedAt.IsZero():
		s.probe(ctx, slices.DeleteFunc(slices.Clone(c.config.Addresses), c.finder.isAdvertised))
	case now.Sub(last.at) < revisitFor && now.Sub(s.probedAt) >= revisitEvery:
		s.probe(ctx, []string{last.address})
	}
	s.report(ctx)
}

// probe uses connections of its own, so that a load balancer chooses again, and so that none stays open.
func (s *survey) probe(ctx context.Context, addresses []string) {
	c := s.client
	s.probedAt = clock.Wall()
	pool := conns.New(conns.Config{Credentials: c.config.Credentials, Dial: c.config.Dial})
	defer pool.Close()
	ctx, cancel := context.WithTimeout(ctx, discoveryPeriod)
	defer cancel()
	var probes sync.WaitGroup
	for _, address := range addresses {
		if cc, err := pool.Get(address); err == nil {
			probes.Go(func() { _ = c.staleMembersCall(&weirv1.ListMembersResponse{}).invoke(ctx, cc) }) // the pin notes a sighting
		}
	}
	probes.Wait()
}

// report sends a new sighting with a read that reaches the leader, which lists the concerns.
func (s *survey) report(ctx context.Context) {
	_, last := s.client.pin.state()
	if last.at.Equal(s.reported.at) || clock.Wall().Sub(last.at) > revisitEvery { // an outage may have outlasted the other cluster
		return
	}
	ctx, cancel := context.WithTimeout(ctx, discoveryPeriod)
	defer cancel()
	ctx = metadata.AppendToOutgoingContext(ctx, outcome.MetaSecondCluster, last.address+" "+last.cluster)
	if _, err := weirv1.NewMembersClient(s.client).ListMembers(ctx, &weirv1.ListMembersRequest{}); err == nil {
		s.reported = last
	}
}
