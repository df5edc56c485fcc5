// Package fence implements the lease protocol: when a node must stop writing, and when a server may reassign its work.
//
// The package is meant for users who implement the worker protocol themselves, and need a [Gate] in front of their writes.
// Programs that embed package dispatcher get one from it, and use only [Timing].
//
// It must not depend on Raft, gRPC, the state machine or dispatchers; incarnations, terms and log indexes are plain integers. The
// node and server sides share a package because their timeouts depend on each other:
//
//   - [Timing] derives the protocol's durations and rejects settings that would break it.
//   - [Lease] is the node side. It tracks heartbeats, acks and the deadline that every write checks. [Gate] adds a clock,
//     cancels in-flight writes when the lease lapses, and signals when it reopens. Each period for which a lease is
//     continuously valid is an opening.
//   - [Tracker] is the server side for one leader term. It batches heartbeats into ticks (log entries that renew the leases
//     of the incarnations they name), releases acks, and finds incarnations to expire. [Appends] records when this process
//     received log entries, across terms. [Guard] rate-limits mass expiry.
//
// # Safety
//
// A node must have stopped writing before its work is reassigned, although the two sides cannot reach each other at that moment
// and their clocks are not synchronized. Each side therefore measures a duration on its own clock, and the protocol makes sure
// that the server's begins later and lasts longer:
//
//	node    s: sends a heartbeat ... gets the ack ...... s+L: stops writing
//	server     a: appends tick k, applies it, acks ......... a+W: proposes to expire the node
//
// A node writes until s + L, where s is the send time of its latest acknowledged heartbeat and L the lease. The leader sends that
// ack only after it has applied a tick that accepted the incarnation and was appended after the heartbeat arrived. A leader
// expires an incarnation by compare-and-set on its last tick k, at least W after its own log received k. W is the lease plus an
// allowance for both clocks: W >= L*(1+server drift)/(1-node drift).
//
// Every server receives k after s, so the lease has lapsed W later. A newer ack requires a newer tick, which makes the
// compare-and-set fail, and no tick accepts an expired incarnation. The argument needs no bound on message delay, no clock
// synchronization and no leader lease. It fails if a clock is paused together with its process; sinks that check fencing
// tokens are safe even then.
//
// # Invariants
//
//   - A deadline never moves backwards, and advances only on the ack of a heartbeat that this incarnation sent.
//   - A fenced lease never reopens.
//   - The append time that a server uses for an entry is never earlier than the true time.
//   - Only [Gate] reads the time, through [clock.Clock].
package fence
