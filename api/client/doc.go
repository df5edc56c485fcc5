// Package client is the Go client of the weir.v1 API. It is meant for users: for programs that manage a cluster, and for
// workers that embed package dispatcher.
//
// A [Client] finds the leader, follows leader hints, and fails over from unreachable or unresponsive servers. It retries a
// request under the same request id until the outcome is known or the context is done. [NodeDialer] connects a worker's
// runtime to the leader. The package links neither Raft nor a database driver.
//
// Invariant: an unknown outcome is never reported as [Rejected] or [NotProposed]. Once an attempt may have been applied, the
// request stays [Unknown] until a verdict for its id arrives.
package client
