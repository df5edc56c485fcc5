package client

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"

	"github.com/weir-project/weir/internal/rpc/outcome"
)

// maxAddresses bounds the number of known server addresses.
const maxAddresses = 64

// finder keeps server addresses in the order in which to try them. It is safe for concurrent use.
type finder struct {
	mu    sync.Mutex // guards the fields below
	order []string
	// advertised are the members' own addresses, once they are known. Any other address may belong to a load balancer.
	advertised []string
}

func newFinder(addresses []string) *finder {
	f := &finder{}
	for _, a := range addresses {
		if !slices.Contains(f.order, a) {
			f.order = append(f.order, a)
		}
	}
	return f
}

// succeeded moves a server to the front: it is the leader, or can forward to the leader.
func (f *finder) succeeded(address string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.order[0] == address {
		return
	}
	f.remove(address)
	f.order = slices.Insert(f.order, 0, address)
	if len(f.order) > maxAddresses {
		f.order = f.order[:maxAddresses]
	}
}

// failed moves a server to the back.
func (f *finder) failed(address string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if slices.Contains(f.order, address) {
		f.remove(address)
		f.order = append(f.order, address)
	}
}

// demoteIfOutdated moves a server to the back if its cluster has since been restored elsewhere, so that the next call may
// find the restored cluster.
func (f *finder) demoteIfOutdated(address string, e *Error) {
	if e.Reason == outcome.ReasonGenerationTooOld {
		f.failed(address)
	}
}

func (f *finder) setAdvertised(addresses []string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.advertised = addresses
}

func (f *finder) isAdvertised(address string) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return slices.Contains(f.advertised, address)
}

func (f *finder) first() string {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.order[0]
}

// replace keeps the first address, follows it with the preferred and then the fallback addresses, and forgets all others.
func (f *finder) replace(preferred, fallback []string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	known := slices.DeleteFunc(slices.Clone(f.order), func(a string) bool { return !slices.Contains(preferred, a) })
	f.order = newFinder(slices.Concat(f.order[:1], known, preferred, fallback)).order
}

func (f *finder) remove(address string) {
	if i := slices.Index(f.order, address); i >= 0 {
		f.order = slices.Delete(f.order, i, i+1)
	}
}

// search starts a round over the known servers.
func (f *finder) search() *search {
	s := &search{finder: f}
	s.restart()
	return s
}

// search tries each server at most once per round, so that leader hints that point at each other cannot cause a loop.
type search struct {
	finder   *finder
	queue    []string
	tried    map[string]bool
	failures []*Error // of this round
	foreign  []string // the addresses that have led to another cluster in this round
}

func (s *search) restart() {
	s.finder.mu.Lock()
	defer s.finder.mu.Unlock()
	s.queue, s.tried, s.failures, s.foreign = slices.Clone(s.finder.order), map[string]bool{}, nil, nil
}

// next returns the next server to try; ok is false at the end of the round.
func (s *search) next() (address string, ok bool) {
	for len(s.queue) > 0 {
		address, s.queue = s.queue[0], s.queue[1:]
		if !s.tried[address] && len(s.tried) < maxAddresses {
			s.tried[address] = true
			return address, true
		}
	}
	return "", false
}

// failed records a failed attempt and follows its leader hint.
func (s *search) failed(address string, e *Error) {
	s.failures = append(s.failures, e)
	if e.Reason == outcome.ReasonSecondCluster {
		s.foreign = append(s.foreign, address)
	}
	s.finder.failed(address)
	s.hint(e.Facts[outcome.FactLeaderAddress])
}

// hint makes address the next server, unless it has been tried in this round.
func (s *search) hint(address string) {
	if address != "" && !s.tried[address] {
		s.queue = slices.Insert(s.queue, 0, address)
	}
}

// allForeign reports whether every known address has led to another cluster in this round. Attempts can overlap, so a round may end
// before a slow server has responded.
func (s *search) allForeign() bool {
	s.finder.mu.Lock()
	defer s.finder.mu.Unlock()
	mayBeOwn := func(address string) bool { return !slices.Contains(s.foreign, address) }
	return !slices.ContainsFunc(s.finder.order, mayBeOwn) && !slices.ContainsFunc(s.finder.advertised, mayBeOwn)
}

// recordFailure notes an attempt after which the search goes on.
func (c *Client) recordFailure(round *search, address string, e *Error) {
	c.silent.set(address, isSilence(e))
	c.leaveServer(address, e)
	round.failed(address, e)
}

// finalRejection returns an error if the round that has just ended shows that further rounds are pointless.
func (c *Client) finalRejection(round *search) *Error {
	return cmp.Or(tlsRejection(round.failures), c.pin.replaced(round))
}

// findServer tries servers until one accepts a stream or returns a final error. It follows leader hints.
func (c *Client) findServer(ctx context.Context, open func(address string) *Error) *Error {
	return c.tryServers(ctx, c.backoff(), func(address string) (string, *Error) { return address, open(address) })
}

// tryServers is findServer for attempts that may overlap: try returns the outcome of any attempt, with that attempt's address.
func (c *Client) tryServers(ctx context.Context, wait *backoff, try func(address string) (string, *Error)) *Error {
	find := c.finder.search()
	var last *Error
	for ctx.Err() == nil {
		address, ok := find.next()
		if !ok {
			if e := c.finalRejection(find); e != nil {
				return e
			}
			if wait.wait(ctx) != nil {
				break
			}
			find.restart()
			continue
		}
		address, e := try(address)
		if e == nil {
			c.recordSuccess(address)
			return nil
		}
		c.finder.demoteIfOutdated(address, e)
		if e.Class != NotProposed {
			return e
		}
		last = moreInformative(last, e)
		c.recordFailure(find, address, e)
	}
	return c.explainRedirect(searchEnded(ctx, last))
}

// searchEnded returns the error of a search whose context is done. last is its most informative failure, or nil.
func searchEnded(ctx context.Context, last *Error) *Error {
	if last == nil {
		return &Error{
			Class: NotProposed, Reason: outcome.ReasonUnreachable, Facts: map[string]string{}, Err: context.Cause(ctx),
			Message: "the deadline passed before a server was tried",
		}
	}
	e := *last
	e.Err = errors.Join(context.Cause(ctx), last.Err)
	return &e
}
