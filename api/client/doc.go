// Package client is the Go client of the weir.v1 API.
//
// A [Client] finds the leader, follows leader hints, and fails over from unreachable or unresponsive servers. It retries a
// request under the same request id until the outcome is known or the context is done. [NodeDialer] is the transport of a
// worker's runtime. The package depends on the public API and the node session messages, not on Raft or the state machine's
// rules.
//
// Invariant: an unknown outcome is never reported as [Rejected] or [NotProposed]. Once an attempt may have been applied, the
// request stays [Unknown] until a verdict for its id arrives.
package client
