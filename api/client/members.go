package client

import (
	"context"
	"net"
	"slices"
	"sync/atomic"
	"time"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/fence"
	"github.com/weir-project/weir/fence/clock"
	"github.com/weir-project/weir/internal/rpc/nodewire"
)

// Members lists the servers by id, with their replication progress.
func (c *Client) Members(ctx context.Context, read *weirv1.ReadOptions) ([]*weirv1.MemberState, error) {
	resp, err := weirv1.NewMembersClient(c).ListMembers(ctx, &weirv1.ListMembersRequest{Read: read})
	if err == nil && !resp.GetHeader().GetStale() {
		c.learnMembers(c.finder.first(), resp.GetMembers())
	}
	return resp.GetMembers(), err
}

// Join adds the calling server to the cluster. The header is optional.
func (c *Client) Join(ctx context.Context, req *weirv1.JoinRequest) (*weirv1.JoinResponse, error) {
	return weirv1.NewMembersClient(c).Join(ctx, req)
}

// RemoveServer starts a server's removal, which is complete when Members omits it. The header is optional.
func (c *Client) RemoveServer(ctx context.Context, req *weirv1.RemoveServerRequest) (*weirv1.ResponseHeader, error) {
	resp, err := weirv1.NewMembersClient(c).RemoveServer(ctx, req)
	return resp.GetHeader(), err
}

// TransferLeadership makes a voter the leader and returns its id. An empty id selects any caught-up voter.
func (c *Client) TransferLeadership(ctx context.Context, id string) (string, error) {
	resp, err := weirv1.NewMembersClient(c).TransferLeadership(ctx, &weirv1.TransferLeadershipRequest{Id: id})
	return resp.GetLeader(), err
}

// discoveryPeriod is how often the client refreshes the member addresses. It is no longer than the leader waits before it
// promotes a new server, so the client knows a server by about the time that it can lead.
const discoveryPeriod = 2 * time.Second

// knownMembers spares a node the polls for as long as its acks confirm the addresses that it knows.
type knownMembers struct {
	hash atomic.Uint64 // zero before the first list
	skip atomic.Int64  // polls
}

// confirm takes the hash from an ack. A match lasts for the longest time between heartbeats.
func (k *knownMembers) confirm(hash uint64) {
	skip := int64(0)
	if hash != 0 && hash == k.hash.Load() {
		skip = int64(fence.MaxLease/3/discoveryPeriod) + 1
	}
	k.skip.Store(skip)
}

func (k *knownMembers) due() bool { return k.skip.Add(-1) < 0 }

// recordSuccess records a server that works, and starts discovery at the first one.
func (c *Client) recordSuccess(address string) {
	c.finder.succeeded(address)
	c.silent.set(address, false)
	c.retries.succeeded()
	c.discovering.Do(func() {
		ctx, cancel := context.WithCancel(context.Background())
		done := make(chan struct{})
		c.stopDiscovery = func() {
			cancel()
			<-done
		}
		go func() {
			defer close(done)
			survey := survey{client: c}
			for clock.Sleep(ctx, clock.SystemTimers{}, discoveryPeriod) == nil {
				if c.knownMembers.due() {
					c.discover(ctx)
				}
				c.standby.step(c.conns)
				survey.step(ctx)
			}
		}()
	})
}

// discover refreshes the member addresses, so that a client outlives all the servers that it was configured with.
func (c *Client) discover(ctx context.Context) {
	resp := &weirv1.ListMembersResponse{}
	k := c.staleMembersCall(resp)
	find := c.finder.search()
	for address, ok := find.next(); ok && ctx.Err() == nil; address, ok = find.next() {
		if k.attempt(ctx, address) == nil && resp.GetHeader().GetAgeMs() < uint64(discoveryPeriod.Milliseconds()) {
			c.learnMembers(address, resp.GetMembers())
			return
		}
	}
}

func (c *Client) staleMembersCall(resp *weirv1.ListMembersResponse) *call {
	return &call{
		client: c, method: weirv1.Members_ListMembers_FullMethodName, resp: resp, attemptTimeout: c.config.Try,
		req: &weirv1.ListMembersRequest{Read: &weirv1.ReadOptions{Consistency: weirv1.Consistency_CONSISTENCY_STALE}},
	}
}

// learnMembers adds the members' advertised addresses to those that the client tries. from is the address that listed them.
// If it is a member's own address, the client reaches the servers directly, and prefers their addresses to the configured
// ones.
func (c *Client) learnMembers(from string, members []*weirv1.MemberState) {
	// Behind a tunnel or a proxy, a member's loopback address would lead to something else on this machine.
	direct := slices.ContainsFunc(members, func(m *weirv1.MemberState) bool { return m.GetAddress() == from })
	var addresses, advertised []string
	for _, m := range members {
		advertised = append(advertised, m.GetAddress())
		host, _, err := net.SplitHostPort(m.GetAddress())
		if err == nil && (direct || (host != "localhost" && !net.ParseIP(host).IsLoopback())) {
			addresses = append(addresses, m.GetAddress())
		}
	}
	c.finder.setAdvertised(advertised)
	c.knownMembers.hash.Store(nodewire.MembersHash(advertised))
	c.conns.Prefetch(addresses)
	if direct {
		c.standby.members.Store(&addresses)
		c.finder.replace(addresses, c.config.Addresses)
	} else {
		c.finder.replace(c.config.Addresses, addresses)
	}
}
