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
//     of the incarnations they name) and quorum checks, releases acks, and finds incarnations to expire. [Appends] records when
//     this process received log entries, across terms.
//
// # Safety
//
// A node must have stopped writing before its work is reassigned, although the two sides cannot reach each other at that moment
// and their clocks are not synchronized. Each side therefore measures a duration on its own clock, and the protocol makes sure
// that the server's begins later and lasts longer:
//
//	node    s: sends a heartbeat ... gets the ack ...... s+L: stops writing
//	server     a: renews the lease, and acks ............... a+W: proposes to expire the node
//
// A node writes until s + L, where s is the send time of its latest acknowledged heartbeat and L the lease. A leader waits for W,
// the lease plus an allowance for both clocks: W >= L*(1+server drift)/(1-node drift). It then expires the incarnation by
// compare-and-set on its LastTick. It remains to show that the wait of every expiry that succeeds has begun after s. A leader
// acknowledges a heartbeat in one of two ways.
//
// Through the log: it has applied a tick that accepted the incarnation, and was appended after the heartbeat arrived. No tick
// accepts an expired incarnation, so the expiry follows that tick, and has to name it or a later entry. Every server received
// that entry after s, and a leader waits from when it did.
//
// Through a quorum check: the incarnation is enrolled, which takes a tick of the leader's own term, and a majority has confirmed
// that term after the heartbeat arrived. The expiry is then of the same term or a later one:
//
//   - In the same term, the leader waits from the heartbeat's arrival. An expiry that it decided on earlier has ended the
//     enrollment, and the tick that has restored the enrollment since makes that expiry fail.
//   - A later leader needs a vote from that majority, so it was elected after s. The incarnation has a tick in the old term, so
//     the first entry of the next term becomes its LastTick, and every server received that entry after s.
//
// The argument needs no bound on message delay, no clock synchronization and no leader lease. It fails if a node's clock is
// paused together with its process; sinks that check fencing tokens are safe even then.
//
// # Invariants
//
//   - A deadline never moves backwards, and advances only on the ack of a heartbeat that this incarnation sent.
//   - A fenced lease never reopens.
//   - The append time that a server uses for an entry is never earlier than the true time.
//   - Only [Gate] reads the time, through [clock.Clock].
package fence
