package client

import (
	"cmp"
	"context"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"
	"google.golang.org/grpc/metadata"

	"github.com/weir-project/weir/fence/clock"
	"github.com/weir-project/weir/internal/base/advice"
	"github.com/weir-project/weir/internal/rpc/outcome"
)

const (
	// replacedAfter is how long only other clusters must have responded before the client gives up its own. Behind a load balancer, it has
	// opened at least ten connections by then.
	replacedAfter    = 5 * time.Second
	logSightingEvery = time.Minute
)

// sighting is a meeting with a server of another cluster. Its id is unknown if a follower has forwarded the call there.
type sighting struct {
	address, cluster string
	at               time.Time
}

// clusterPin keeps a client with one cluster; see Config.OneCluster. The tokens of two clusters are not comparable, and each of them
// gives out every shard. It is safe for concurrent use.
type clusterPin struct {
	enabled bool
	log     hclog.Logger

	mu      sync.Mutex
	cluster string
	last    sighting
	// foreignSince is the time of the first sighting since the client's own cluster has responded, or zero.
	foreignSince time.Time
	loggedAt     time.Time
}

func newClusterPin(config *Config) *clusterPin {
	return &clusterPin{
		enabled: config.OneCluster || config.Cluster != "", cluster: config.Cluster, log: cmp.Or(config.Logger, hclog.NewNullLogger()),
	}
}

// Cluster returns the id of the cluster that the client stays with, or "" if there is none yet; see Config.OneCluster.
func (c *Client) Cluster() string {
	cluster, _ := c.pin.state()
	return cluster
}

func (p *clusterPin) state() (cluster string, last sighting) {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.cluster, p.last
}

// outgoing makes the servers of other clusters reject a call before they act on it.
func (p *clusterPin) outgoing(ctx context.Context) context.Context {
	if !p.enabled {
		return ctx
	}
	cluster, _ := p.state()
	return metadata.AppendToOutgoingContext(ctx, outcome.MetaCluster, cluster)
}

func clusterOf(header metadata.MD) string { return strings.Join(header.Get(outcome.MetaCluster), "") }

// check takes the result of an attempt, and the cluster that the server has named, if any. It returns that result, unless it comes from
// another cluster. Only a success chooses the cluster, so that a leftover server without a quorum cannot capture the client.
func (p *clusterPin) check(address, cluster string, result *Error) *Error {
	if !p.enabled {
		return result
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.cluster == "" && result == nil {
		p.cluster = cluster
	}
	rejected := result != nil && result.Reason == outcome.ReasonWrongCluster
	switch {
	case p.cluster == "":
		return result
	case cluster == p.cluster && rejected: // a follower has forwarded to an address that its leader no longer has
		return p.noteSighting(address, "")
	case rejected || (cluster != "" && cluster != p.cluster):
		return p.noteSighting(address, cluster)
	case cluster == p.cluster:
		p.foreignSince = time.Time{}
	}
	return result
}

// noteSighting requires p.mu.
func (p *clusterPin) noteSighting(address, cluster string) *Error {
	now := clock.Wall()
	if p.foreignSince.IsZero() || now.Sub(p.last.at) > replacedAfter {
		p.foreignSince = now
	}
	p.last = sighting{address, cluster, now}
	e := (&Error{Class: NotProposed, Reason: outcome.ReasonSecondCluster, Facts: map[string]string{}}).saying(
		advice.Sayf("%s leads to another cluster (%s), and this process stays with cluster %s", address, cmp.Or(cluster, "id unknown"), p.cluster).
			Next("stop the wrong cluster's servers, or correct the addresses"))
	if now.Sub(p.loggedAt) >= logSightingEvery {
		p.loggedAt = now
		go p.log.Error("the servers' addresses lead to two clusters", "error", e.Error()) // a logger may block, and a lease may be running out
	}
	return e
}

// replaced returns an error if another cluster has taken over every address. While any member of the client's own cluster is merely
// unreachable, the client must wait: a process that gave up would be restarted, and would then join the other cluster.
func (p *clusterPin) replaced(round *search) *Error {
	allForeign := round.allForeign()
	p.mu.Lock()
	defer p.mu.Unlock()
	if !allForeign {
		p.foreignSince = time.Time{}
	}
	if p.foreignSince.IsZero() || p.last.at.Sub(p.foreignSince) < replacedAfter {
		return nil
	}
	return (&Error{Class: Rejected, Reason: outcome.ReasonWrongCluster, Facts: map[string]string{}}).saying(
		advice.Sayf("this process belongs to cluster %s, but all its addresses lead to another", p.cluster).
			Next("check the addresses, or restart the process if the cluster was replaced on purpose"))
}
