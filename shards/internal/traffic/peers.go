package traffic

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/weir-project/weir/dispatcher/session"
	"github.com/weir-project/weir/fence/clock"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/shards/internal/streak"
)

const (
	// A peer is reported after enoughFailures in a row that span complainAfter. A handover misdirects requests for much less than that.
	enoughFailures = 3
	complainAfter  = 2 * time.Second
	// forgetAfter ends a complaint that nothing has renewed.
	forgetAfter = 30 * time.Second
	// probeFor limits the probes of a peer that has no shards, because a router does not learn whether such a worker still exists.
	probeFor  = 10 * time.Minute
	maxDetail = 256
)

// Peer is another worker.
type Peer struct{ Node, Address string }

// Peers remembers the workers to which the latest delivery has failed.
type Peers struct {
	some atomic.Bool // failing is not empty

	mu      sync.Mutex
	failing map[Peer]*failures
	began   time.Time // the origin of the times in failures
}

type failures struct {
	streak.Streak

	// neededAt is when the peer last had a shard, as far as this worker knows.
	neededAt  time.Duration
	detail    string
	connected bool // the latest failure came after a connection had been opened
}

// Failed records a failed delivery, or a failed probe.
func (p *Peers) Failed(peer Peer, err error, connected bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.sweep()
	now, f := p.now(), p.failing[peer]
	if f == nil {
		f = &failures{neededAt: now}
		p.failing[peer] = f
		p.some.Store(true)
	}
	text := err.Error()
	f.Add(1, now, now)
	f.connected, f.detail = connected, strings.ToValidUTF8(text[:min(len(text), maxDetail)], "")
}

// Delivered records that a peer has executed a request.
func (p *Peers) Delivered(peer Peer) {
	if !p.some.Load() {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	delete(p.failing, peer)
}

// Connected records a probe that has passed. It does not show that the right program listens, so it refutes only failed connections.
func (p *Peers) Connected(peer Peer) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if f := p.failing[peer]; f != nil && !f.connected {
		delete(p.failing, peer)
	}
}

// Any reports whether a peer is failing.
func (p *Peers) Any() bool { return p.some.Load() }

// Rerouted records that a peer's shards have changed. It was right to refuse requests if the sender's routes were outdated, as they are
// after an outage of the cluster.
func (p *Peers) Rerouted(peer Peer) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if f := p.failing[peer]; f != nil && f.connected {
		delete(p.failing, peer)
	}
}

// ToProbe returns the peers that accept no connections. owners are those that have shards.
func (p *Peers) ToProbe(owners []Peer) (peers []Peer) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, peer := range p.sorted() {
		f := p.failing[peer]
		if slices.Contains(owners, peer) {
			f.neededAt = p.now()
		}
		if !f.connected && len(peers) < session.MaxUnreached {
			peers = append(peers, peer)
		}
	}
	return peers
}

func (p *Peers) unreached() (all []session.Unreached) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, peer := range p.sorted() {
		if f := p.failing[peer]; f.Reaches(enoughFailures, complainAfter) && len(all) < session.MaxUnreached {
			all = append(all, session.Unreached{Node: fsm.NodeName(peer.Node), Address: peer.Address, Detail: f.detail})
		}
	}
	return all
}

// sorted puts the peers that were needed last first, so that workers which have ended do not crowd them out. It requires the lock.
func (p *Peers) sorted() []Peer {
	p.sweep()
	return slices.SortedFunc(maps.Keys(p.failing), func(a, b Peer) int {
		return cmp.Or(cmp.Compare(p.failing[b].neededAt, p.failing[a].neededAt), cmp.Compare(a.Node, b.Node))
	})
}

// sweep requires the lock.
func (p *Peers) sweep() {
	if p.failing == nil {
		p.failing, p.began = map[Peer]*failures{}, clock.Wall()
	}
	now := p.now()
	maps.DeleteFunc(p.failing, func(_ Peer, f *failures) bool { return f.Pause(now) > forgetAfter || now-f.neededAt > probeFor })
	p.some.Store(len(p.failing) > 0)
}

func (p *Peers) now() time.Duration { return clock.Wall().Sub(p.began) }
