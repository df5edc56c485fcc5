// Package failsafe has the rules by which a shard's fenced work continues after its worker's lease has lapsed. It reads no clock, so the
// lease simulation runs the same code as a worker. docs/internals/design.md explains why the rules are safe.
package failsafe

import (
	"sync"
	"time"

	"github.com/weir-project/weir/fence"
	"github.com/weir-project/weir/fence/clock"
)

const (
	// MaxStaleness is for how long a confirmation allows responses from memory.
	MaxStaleness = 2 * time.Second
	// longestPeriod leaves a confirmation enough time to return before the previous one is too old for that.
	longestPeriod = MaxStaleness / 4
)

// Permit tracks the store's confirmations of one token. It is safe for concurrent use.
//
// Its methods take leaseLeft, the time from now to the end of the latest lease, which is negative after a lapse.
type Permit struct {
	// Lease is how long a confirmation lasts. Limit is how long after the end of the lease confirmations still count.
	Lease, Limit time.Duration

	mu        sync.Mutex
	claimed   bool
	claimedAt clock.Reading
	askedAt   clock.Reading // when the latest successful confirmation, or else the claim, began
}

// Claimed records a claim that began at askedAt, and is complete now.
func (p *Permit) Claimed(askedAt, now clock.Reading) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.claimed, p.claimedAt, p.askedAt = true, now, askedAt
}

// Confirmed records a confirmation that began at askedAt. It counts from then, because the store may have changed since.
//
// A permit that has run out is not revived. The successor relies on that when it stops watching its own claim; see [Permit.Due].
func (p *Permit) Confirmed(askedAt, now clock.Reading, leaseLeft time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.left(now, leaseLeft) > 0 {
		p.askedAt = clock.Later(p.askedAt, askedAt)
	}
}

// Left returns for how long fenced work may continue if neither the cluster nor the store responds again.
func (p *Permit) Left(now clock.Reading, leaseLeft time.Duration) time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.left(now, leaseLeft)
}

func (p *Permit) left(now clock.Reading, leaseLeft time.Duration) time.Duration {
	if !p.claimed {
		return leaseLeft
	}
	confirmed := p.Lease - clock.MaxElapsed(p.askedAt, now)
	return max(leaseLeft, min(confirmed, leaseLeft+p.Limit))
}

// Recent reports whether no successor had claimed the shard [MaxStaleness] ago.
func (p *Permit) Recent(now clock.Reading) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.claimed && clock.MaxElapsed(p.askedAt, now) < MaxStaleness
}

// Period returns the time between confirmations, while they are due.
func (p *Permit) Period() time.Duration { return min(longestPeriod, p.Lease/8) }

// Due returns the time until confirmations are needed, which is not positive if they are now. They begin when half of the lease is left.
//
// A new owner needs them even under its lease. If the store loses its claim in a failover, a predecessor that is cut off would be
// confirmed again, and an idle owner would never notice. Once the claim has outlasted the longest lease, every earlier permit has run out.
func (p *Permit) Due(leaseLeft time.Duration) time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	if clock.MinElapsed(p.claimedAt, p.askedAt) < fence.MaxWait() {
		return 0
	}
	return leaseLeft - p.Lease/2
}
