package client

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"google.golang.org/grpc/connectivity"
	"google.golang.org/grpc/metadata"

	"github.com/weir-project/weir/api/internal/conns"
	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/fence/clock"
	"github.com/weir-project/weir/internal/rpc/outcome"
)

const (
	// silentFor lasts until gRPC's keepalive has closed a dead connection, whose state then shows the failure.
	silentFor = 12 * time.Second
	// returnEvery is how often, at most, a node with a relayed session tries the leader's own address.
	returnEvery = 2 * time.Second
)

var errLeaderReachable = errors.New("the leader is reachable again, so the session leaves the server that relayed it")

// silentServers holds addresses that have recently failed to respond. When a link drops packets, its connection still looks healthy.
type silentServers struct {
	mu sync.Mutex
	at map[string]time.Time
}

func (s *silentServers) set(address string, silent bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !silent {
		delete(s.at, address)
		return
	}
	if s.at == nil {
		s.at = map[string]time.Time{}
	}
	s.at[address] = clock.Wall()
}

func (s *silentServers) list() []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	maps.DeleteFunc(s.at, func(_ string, at time.Time) bool { return clock.Wall().Sub(at) >= silentFor })
	return slices.Collect(maps.Keys(s.at))
}

// isSilence reports whether an attempt has ended without a response from a server of the client's cluster.
func isSilence(e *Error) bool {
	if e == nil {
		return false
	}
	lost := e.Reason == outcome.ReasonUnreachable || e.Reason == outcome.ReasonOutcomeUnknown
	return lost && e.Facts[outcome.FactServer] == "" || e.Reason == outcome.ReasonSecondCluster
}

// allowRelay tells the server which addresses this client cannot reach, so that a follower relays a call instead of
// redirecting it to one of them. A redirect is therefore always tried first, and a direct connection is preferred.
func (c *Client) allowRelay(ctx context.Context, cc *conns.Conn) context.Context {
	addresses := append(c.conns.Unreachable(), c.silent.list()...)
	if len(addresses) == 0 {
		return ctx
	}
	slices.Sort(addresses)
	pairs := []string{outcome.MetaDialed, cc.Target()}
	for _, address := range slices.Compact(addresses) {
		pairs = append(pairs, outcome.MetaUnreachable, address)
	}
	for _, text := range pairs {
		if !printable(text) { // gRPC would fail the call
			return ctx
		}
	}
	return metadata.AppendToOutgoingContext(ctx, pairs...)
}

func printable(text string) bool {
	return !strings.ContainsFunc(text, func(r rune) bool { return r < ' ' || r > '~' })
}

// awaitResponse makes a harmless call on a connection whose session has fallen silent. If only the responses are lost, the leader would
// otherwise accept a session of which the node never learns, and reject the relayed attempt as its duplicate.
func (c *Client) awaitResponse(ctx context.Context, cc *conns.Conn) *Error {
	if cc.GetState() != connectivity.Ready || !slices.Contains(c.abandoned.list(), cc.Target()) {
		return nil
	}
	if e := c.staleMembersCall(&weirv1.ListMembersResponse{}).invoke(ctx, cc); isSilence(e) {
		return e
	}
	c.abandoned.set(cc.Target(), false)
	return nil
}

// awaitLeader tries the leader's address until it responds, and then makes it the first choice. It returns false if ctx ends before.
func (c *Client) awaitLeader(ctx context.Context, address string) bool {
	for clock.Sleep(ctx, clock.SystemTimers{}, returnEvery+jitter(returnEvery)) == nil {
		e := c.staleMembersCall(&weirv1.ListMembersResponse{}).attempt(ctx, address)
		if e == nil {
			c.recordSuccess(address)
			return true
		}
	}
	return false
}
