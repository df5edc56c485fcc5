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

func (f *forwarder) probePeers() {
	var known map[traffic.Peer]uint64
	for round := 1; clock.Sleep(f.retired, clock.SystemTimers{}, probeEvery) == nil; round++ {
		self, neighborDue := f.meter.Node(), round%neighborEvery == 0
		if self == "" || !neighborDue && !f.meter.Peers.Any() {
			continue
		}
		known = f.followOwners(self, known)
		owners := slices.SortedFunc(maps.Keys(known), func(a, b traffic.Peer) int { return cmp.Compare(a.Node, b.Node) })
		peers := f.meter.Peers.ToProbe(owners)
		// The workers form a ring by name, so each is probed by another.
		next := max(0, slices.IndexFunc(owners, func(p traffic.Peer) bool { return p.Node > self }))
		if neighborDue && len(owners) > 0 && !slices.Contains(peers, owners[next]) {
			peers = append(peers, owners[next])
		}
		var probes sync.WaitGroup
		for _, peer := range peers {
			probes.Go(func() {
				if err := f.probe(peer.Address); err != nil {
					f.meter.Peers.Failed(peer, err, false)
				} else {
					f.meter.Peers.Connected(peer)
				}
			})
		}
		probes.Wait()
	}
}

// followOwners returns the other workers that have shards, each with the sum of its tokens, and notes those whose shards have changed.
func (f *forwarder) followOwners(self string, before map[traffic.Peer]uint64) map[traffic.Peer]uint64 {
	now := map[traffic.Peer]uint64{}
	for _, route := range f.router.Routes() {
		if route.Address != "" && route.Node != self {
			now[traffic.Peer{Node: route.Node, Address: route.Address}] += route.Token
		}
	}
	for peer, tokens := range before {
		if now[peer] != tokens {
			f.meter.Peers.Rerouted(peer)
		}
	}
	return now
}

// probe sends no request, because it knows neither the server's protocol nor its routes.
func (f *forwarder) probe(address string) error {
	if address == f.self {
		return errSameAddress
	}
	ctx, cancel := context.WithTimeout(f.retired, handshakeTimeout)
	defer cancel()
	target := url.URL{Host: address}
	switch {
	case target.Port() != "":
	case f.PeerTLS == nil:
		address += ":80"
	default:
		address += ":443"
	}
	conn, err := f.dial(ctx, address)
	if err != nil {
		return err
	}
	defer func() { _ = conn.Close() }()
	if f.PeerTLS == nil {
		return nil
	}
	config := f.PeerTLS.Clone()
	config.ServerName = cmp.Or(config.ServerName, target.Hostname())
	return tls.Client(conn, config).HandshakeContext(ctx)
}
