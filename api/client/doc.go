// Package client is the Go client of the weir.v1 API. It is meant for users: for programs that manage a cluster, and for
// workers that embed package dispatcher.
//
// Only the leader can change the state, and it can change or fail at any moment. A call that has timed out may therefore have been applied.
// Sending it again as a new request could apply it twice, and reporting a failure could be false.
//
// A [Client] gives each mutation a request id, and the cluster caches the verdict under that id. The client finds the leader, follows
// leader hints, and fails over from unreachable or unresponsive servers. It retries under the same id until the outcome is known or the
// context is done. The [Class] of an [Error] then says what the caller may assume.
//
// [NodeDialer] connects a worker's runtime to the leader. The package links neither Raft nor a database driver.
//
// Invariant: an unknown outcome is never reported as [Rejected] or [NotProposed]. Once an attempt may have been applied, the
// request stays [Unknown] until a verdict for its id arrives.
package client
