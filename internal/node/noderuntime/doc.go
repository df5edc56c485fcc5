// Package noderuntime runs the placements that the leader assigns to a worker process, whatever work they stand for. It
// registers the node, keeps its lease and its session, applies orders, and reports what has started and stopped.
//
// The leader gives a placement to the next owner once this node has reported it as stopped, or its lease has ended. Both must mean that
// the work has really stopped here, although orders arrive late or twice, sessions break, and work can be slow to return. The runtime is
// the one place that ensures this, so that no kind of work has to implement the protocol itself.
//
// The work itself is behind two interfaces: a [Workload] creates a [Runner] for each placement. Package dispatcher implements
// them to replicate rows, and package shards to call a user's handler. This package must not depend on those, on Raft, on gRPC
// or on a database driver.
//
// # Structure
//
// A [Node] runs one [Incarnation] at a time, and registers the next when it ends. An incarnation has:
//
//   - a gate, which is open while the lease is valid (package fence);
//   - a session with the leader, which reconnects after a failure (session.go);
//   - a placement table, which filters duplicate and delayed orders and holds the unacknowledged reports (orders.go and package
//     placement);
//   - one [Placement] and one goroutine for each dispatcher that it runs (placement.go).
//
// A lease that lapses only closes the gate. The placements stay, and may continue if the lease is renewed. A gate that is fenced
// never opens again, and ends the incarnation (incarnation.go).
//
// # Invariants
//
// The runtime guarantees the following:
//
//   - An incarnation starts a (dispatcher, epoch) pair at most once, and starts nothing after its gate is fenced.
//   - A placement is reported as stopped, or released by a Goodbye, only after its runner has returned.
//   - No placement starts while the runner of an overlapping one is still active in this process, even if that runner belongs to
//     an earlier incarnation.
//
// Exclusive ownership follows if each runner keeps the two rules of [Runner]: it checks the gate before every side effect, and
// returns only when none of its effects can still happen.
//
// # Locking
//
// Locks are taken in this order: the incarnation's, the gate's, the node's. A runner's own locks come after the incarnation's,
// because the runtime asks runners for their progress while it holds that lock. The gate reports its transitions under its own
// lock, so the callback only records them and signals a channel.
package noderuntime
