package service

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"maps"
	"net/url"
	"slices"
	"sync"
	"time"

	"github.com/weir-project/weir/fence/clock"
	"github.com/weir-project/weir/shards/internal/traffic"
)

// Direct clients report nothing to the cluster, so a worker that nobody can reach would go unnoticed among them. Each worker therefore
// connects to one other now and then. It also keeps connecting to those that have failed, to learn of a repair without risking a request.

const (
	probeEvery = time.Second
	// neighborEvery is the number of rounds after which the neighbor is probed again.
	neighborEvery = 5
)

var errSameAddress = errors.New("both workers announce that address")

func (c *courier) probePeers() {
	var known map[traffic.Peer]uint64
	for round := 1; clock.Sleep(c.retired, clock.SystemTimers{}, probeEvery) == nil; round++ {
		self, neighborDue := c.meter.Node(), round%neighborEvery == 0
		if self == "" || !neighborDue && !c.meter.Peers.Any() {
			continue
		}
		known = c.followOwners(self, known)
		owners := slices.SortedFunc(maps.Keys(known), func(a, b traffic.Peer) int { return cmp.Compare(a.Node, b.Node) })
		peers := c.meter.Peers.ToProbe(owners)
		// The workers form a ring by name, so each is probed by another.
		next := max(0, slices.IndexFunc(owners, func(p traffic.Peer) bool { return p.Node > self }))
		if neighborDue && len(owners) > 0 && !slices.Contains(peers, owners[next]) {
			peers = append(peers, owners[next])
		}
		var probes sync.WaitGroup
		for _, peer := range peers {
			probes.Go(func() {
				if err := c.probe(peer.Address); err != nil {
					c.meter.Peers.Failed(peer, err, false)
				} else {
					c.meter.Peers.Connected(peer)
				}
			})
		}
		probes.Wait()
	}
}

// followOwners returns the other workers that have shards, each with the sum of its tokens, and notes those whose shards have changed.
func (c *courier) followOwners(self string, before map[traffic.Peer]uint64) map[traffic.Peer]uint64 {
	now := map[traffic.Peer]uint64{}
	for _, route := range c.router.Routes() {
		if route.Address != "" && route.Node != self {
			now[traffic.Peer{Node: route.Node, Address: route.Address}] += route.Token
		}
	}
	for peer, tokens := range before {
		if now[peer] != tokens {
			c.meter.Peers.Rerouted(peer)
		}
	}
	return now
}

// probe sends no request, because it knows neither the server's protocol nor its routes.
func (c *courier) probe(address string) error {
	if address == c.self {
		return errSameAddress
	}
	ctx, cancel := context.WithTimeout(c.retired, handshakeTimeout)
	defer cancel()
	target := url.URL{Host: address}
	switch {
	case target.Port() != "":
	case c.PeerTLS == nil:
		address += ":80"
	default:
		address += ":443"
	}
	conn, err := c.dial(ctx, address)
	if err != nil {
		return err
	}
	defer func() { _ = conn.Close() }()
	if c.PeerTLS == nil {
		return nil
	}
	config := c.PeerTLS.Clone()
	config.ServerName = cmp.Or(config.ServerName, target.Hostname())
	return tls.Client(conn, config).HandshakeContext(ctx)
}
