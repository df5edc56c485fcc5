// Package reach decides how a server gets to the leader's API, and when a leader that cannot be called gives way. Raft and the API
// have separate ports, so an election says nothing about either. The package does no I/O.
package reach

import (
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/weir-project/weir/fsm"
)

const (
	// BrokenAfter is how long a link may be silent. A worker with the default lease looks for another server after 5 s, and by then
	// the servers must have found their routes.
	BrokenAfter = 3 * time.Second
	// probeAfter exceeds the period of the state check, whose calls count as probes. A healthy cluster thus needs no others.
	probeAfter = 1250 * time.Millisecond
)

// link is what a server knows about the API connections between itself and one peer.
type link struct {
	// responded is when the peer last responded to a probe, and called when its own probe last arrived.
	responded, called time.Time
	// path is the peer's way to the leader, from the peer itself to the leader. It is empty if the peer has none.
	path    []fsm.ServerID
	probing bool
	// badCertificate is set if either side rejected the other's certificate in the latest attempt to connect.
	badCertificate bool
}

// Links holds the results of one server's probes. The zero value is ready, and safe for concurrent use.
type Links struct {
	mu    sync.Mutex
	peers map[fsm.ServerID]*link
}

// Track sets the peers. The links of a new one count as working until it has had time to respond.
func (l *Links) Track(peers []fsm.ServerID, now time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.peers == nil {
		l.peers = map[fsm.ServerID]*link{}
	}
	maps.DeleteFunc(l.peers, func(id fsm.ServerID, _ *link) bool { return !slices.Contains(peers, id) })
	for _, id := range peers {
		if l.peers[id] == nil {
			l.peers[id] = &link{responded: now, called: now}
		}
	}
}

// with calls f if the peer is tracked.
func (l *Links) with(id fsm.ServerID, f func(*link)) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if peer := l.peers[id]; peer != nil {
		f(peer)
	}
}

// BeginProbe reports whether a probe is due. If so, the caller must call EndProbe when it has ended.
func (l *Links) BeginProbe(id fsm.ServerID, urgent bool, now time.Time) (due bool) {
	l.with(id, func(peer *link) {
		due = !peer.probing && (urgent || now.Sub(peer.responded) >= probeAfter)
		peer.probing = peer.probing || due
	})
	return due
}

// EndProbe allows the next probe of a peer.
func (l *Links) EndProbe(id fsm.ServerID) { l.with(id, func(peer *link) { peer.probing = false }) }

// Responded records a peer's response to a probe, with its path to the leader.
func (l *Links) Responded(id fsm.ServerID, path []fsm.ServerID, now time.Time) {
	l.with(id, func(peer *link) { peer.responded, peer.path = now, path })
}

// Called records that a peer's probe has arrived.
func (l *Links) Called(id fsm.ServerID, now time.Time) {
	l.with(id, func(peer *link) { peer.called = now })
}

// Broken reports whether this server has been unable to call a peer for BrokenAfter.
func (l *Links) Broken(id fsm.ServerID, now time.Time) (broken bool) {
	l.with(id, func(peer *link) { broken = now.Sub(peer.responded) >= BrokenAfter })
	return broken
}

// OneWay reports whether a peer still calls this server, well after its last response. Such a peer is running.
func (l *Links) OneWay(id fsm.ServerID, now time.Time) (oneWay bool) {
	l.with(id, func(peer *link) {
		oneWay = now.Sub(peer.called) < BrokenAfter && peer.called.Sub(peer.responded) >= BrokenAfter
	})
	return oneWay
}

// SetBadCertificate records whether a certificate has prevented the latest connection to a peer.
func (l *Links) SetBadCertificate(id fsm.ServerID, bad bool) {
	l.with(id, func(peer *link) { peer.badCertificate = bad })
}

// BadCertificate returns what SetBadCertificate has recorded.
func (l *Links) BadCertificate(id fsm.ServerID) (bad bool) {
	l.with(id, func(peer *link) { bad = peer.badCertificate })
	return bad
}

// Callable reports whether a majority can call this server, which counts itself.
func (l *Links) Callable(otherVoters []fsm.ServerID, now time.Time) bool {
	callers := 1
	for _, id := range otherVoters {
		l.with(id, func(peer *link) {
			if now.Sub(peer.called) < BrokenAfter {
				callers++
			}
		})
	}
	return 2*callers > len(otherVoters)+1
}

// Path returns the fewest servers through which self reaches the leader, which is the last of them, or nil if there is no way.
// With an empty leader, it accepts any that the peers know. Paths that lead back through self are ignored, so they cannot form a loop.
func (l *Links) Path(self, leader fsm.ServerID, now time.Time) (shortest []fsm.ServerID) {
	if leader != "" && !l.Broken(leader, now) {
		return []fsm.ServerID{leader}
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, id := range slices.Sorted(maps.Keys(l.peers)) {
		switch path := l.peers[id].path; {
		case len(path) == 0, now.Sub(l.peers[id].responded) >= BrokenAfter, slices.Contains(path, self):
		case leader != "" && path[len(path)-1] != leader:
		case shortest == nil || len(path) < len(shortest):
			shortest = path
		}
	}
	return shortest
}
