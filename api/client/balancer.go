package client

import (
	"slices"
	"time"

	"github.com/weir-project/weir/api/internal/conns"
	"github.com/weir-project/weir/internal/rpc/outcome"
)

// A client may know only the address of a load balancer, and have no route to the addresses that the servers advertise.
// Two things make that work: followers relay the calls that they would otherwise redirect (relay.go), and the client reconnects when
// the server behind its connection cannot help.

// leaveServer reconnects after a failed attempt at an address that may belong to a load balancer, so that the balancer
// chooses another server. It keeps a connection that is still young. Otherwise a slow link would spend every attempt on a
// new handshake.
func (c *Client) leaveServer(address string, e *Error) {
	if c.finder.isAdvertised(address) && e.Reason != outcome.ReasonSecondCluster {
		return
	}
	switch e.Reason {
	case outcome.ReasonUnreachable, outcome.ReasonOutcomeUnknown:
		c.conns.Redial(address, c.config.Try)
		c.conns.Overtake(address, c.handshakePatience())
	case outcome.ReasonNotLeader, outcome.ReasonNoLeader, outcome.ReasonLeaderUnreachable, outcome.ReasonServerFenced,
		outcome.ReasonNotReady, outcome.ReasonWatchExpired, outcome.ReasonSecondCluster:
		c.conns.Redial(address, c.config.OpenTry)
	}
}

// handshakePatience is a little shorter than a default attempt, so that the next one gets the new connection. Several configured
// addresses are probably the servers' own, and a second handshake would only slow down the first.
func (c *Client) handshakePatience() time.Duration {
	if len(c.config.Addresses) > 1 {
		return 5 * time.Second
	}
	return 900 * time.Millisecond
}

// explainRedirect adds to a redirect why the client could not follow it.
func (c *Client) explainRedirect(e *Error) *Error {
	leader := e.Facts[outcome.FactLeaderAddress]
	if e.Reason != outcome.ReasonNotLeader || !slices.Contains(c.conns.Unreachable(), leader) {
		return e
	}
	if cc, err := c.conns.Get(leader); err == nil {
		failure := cc.Failure(conns.ErrNoResponse)
		e.Message, e.Explanation = e.Message+"; "+failure.Error(), e.Parts().Because("%v", failure)
	}
	return e
}
