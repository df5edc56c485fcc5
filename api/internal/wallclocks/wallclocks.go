// Package wallclocks compares the servers' wall clocks. The leader dates events, concerns and requests, so its own wrong clock would
// misdate even the report of that clock. A server that is outvoted therefore uses the time of the majority. No lease depends on this.
package wallclocks

import (
	"cmp"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// Tolerance is the skew from which events would visibly be out of order.
	Tolerance = 5 * time.Second
	// memory outlasts a few lost probes, of which each peer gets one a second.
	memory = 10 * time.Second
)

// Clocks holds what one server knows of all clocks. Its methods take the time as now, of which they use only the monotonic reading.
type Clocks struct {
	self string
	own  func() int64
	// majority is nil unless this server is outvoted.
	majority atomic.Pointer[sample]

	mu    sync.Mutex
	peers map[string]sample
}

// sample is a clock's time at one moment. Unlike an offset, it stays true when this server's own clock is set.
type sample struct {
	unixMS int64
	at     time.Time
}

func (s sample) unixMSAt(now time.Time) int64 { return s.unixMS + now.Sub(s.at).Milliseconds() }

// Reading says how far a server's clock is ahead of this server's.
type Reading struct {
	Server string
	Offset time.Duration
}

// New returns the clocks as seen by the server self, whose own clock returns Unix milliseconds.
func New(self string, own func() int64) *Clocks {
	return &Clocks{self: self, own: own, peers: map[string]sample{}}
}

// OwnMS returns the time of this server's clock.
func (c *Clocks) OwnMS() int64 { return c.own() }

// AgreedMS returns OwnMS, unless most of the clocks agree on a clearly different time.
func (c *Clocks) AgreedMS(now time.Time) int64 {
	if majority := c.majority.Load(); majority != nil && now.Sub(majority.at) < memory {
		return majority.unixMSAt(now)
	}
	return c.own()
}

// Observe records the response to a probe that was sent at sentMS by OwnMS. It assumes the smallest offset that explains the response,
// so that a slow one is not taken for skew. A peerMS of 0 is no time, and is ignored.
func (c *Clocks) Observe(peer string, sentMS, peerMS int64, now time.Time) {
	if peerMS == 0 {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	ownMS := c.own()
	// A longer round trip means that this server's clock was set in between.
	sentMS = max(sentMS, ownMS-memory.Milliseconds())
	c.peers[peer] = sample{unixMS: ownMS + peerMS - min(max(peerMS, sentMS), ownMS), at: now}
	c.majority.Store(outvoting(c.readings(ownMS, now), ownMS, now))
}

// Extend keeps a peer's recent reading current, assuming that its clock has not been set since. A clock that is wrong enough makes
// certificates look invalid, and so stops the very probes that would show it.
func (c *Clocks) Extend(peer string, now time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	last, known := c.peers[peer]
	if !known || now.Sub(last.at) >= memory {
		return
	}
	// Advancing by whole milliseconds keeps rounding errors from adding up to a skew.
	at := last.at.Add(now.Sub(last.at).Truncate(time.Millisecond))
	c.peers[peer] = sample{unixMS: last.unixMSAt(at), at: at}
	ownMS := c.own()
	c.majority.Store(outvoting(c.readings(ownMS, now), ownMS, now))
}

// outvoting returns the time on which most of the readings agree, or nil if there is none or it is this server's.
func outvoting(readings []Reading, ownMS int64, now time.Time) *sample {
	median, agreeing := readings[len(readings)/2].Offset, 0
	for _, r := range readings {
		if (r.Offset - median).Abs() < Tolerance {
			agreeing++
		}
	}
	if median.Abs() < Tolerance || 2*agreeing <= len(readings) {
		return nil
	}
	return &sample{unixMS: ownMS + median.Milliseconds(), at: now}
}

// Readings returns this server and the peers that have responded recently, from the slowest clock to the fastest.
func (c *Clocks) Readings(now time.Time) []Reading {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.readings(c.own(), now)
}

func (c *Clocks) readings(ownMS int64, now time.Time) []Reading {
	all := []Reading{{Server: c.self}}
	for peer, s := range c.peers {
		if now.Sub(s.at) < memory {
			all = append(all, Reading{Server: peer, Offset: time.Duration(s.unixMSAt(now)-ownMS) * time.Millisecond})
		}
	}
	slices.SortFunc(all, func(a, b Reading) int {
		return cmp.Or(cmp.Compare(a.Offset, b.Offset), cmp.Compare(a.Server, b.Server))
	})
	return all
}
