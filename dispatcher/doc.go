// Package dispatcher is the node runtime. It runs the dispatchers that the leader assigns to a worker process, and
// allows writes only under a valid lease.
//
// The package must not depend on Raft or on a database driver. Implementations of [Source] and [Sink] live under
// dispatcher/source and dispatcher/sink.
//
// # Structure
//
// A [Node] runs one incarnation at a time. An incarnation has a gate, which enforces its lease; a session with the leader,
// which reconnects on failure; a placement table, which deduplicates orders and tracks unacknowledged reports; and one
// worker per placement.
//
// A worker opens the sink, claims its span, opens the source and writes batches. When the lease lapses, the gate closes and
// workers pause, keeping their pending batches. When it reopens, they claim again before writing. Fencing the gate ends
// the incarnation: its workers close independently, and each holds its key range until its sink has returned.
//
// # Barriers
//
// A dispatcher blocks at every sync point and at every schema change that affects it. It writes everything before the
// barrier, and nothing beyond it until the leader acknowledges its "written" or "passed" report. The barrier tracker
// batches and retransmits these reports. Every barrier after a placement's start position is reported, even if the sink
// is already past it.
//
// # Locking
//
// The incarnation's lock is taken before that of a worker, the node or the gate. The gate's transition callback runs under
// the gate's lock, so it only records the transition and signals a channel.
//
// # Invariants
//
//   - An incarnation starts a (dispatcher, epoch) pair at most once.
//   - A write starts only if the lease is valid according to a clock reading taken in the same call.
//   - "Stopped" is reported only after the sink has returned and no write can start.
//   - No row beyond a barrier is written, and no position beyond it is reported, before the acknowledgement.
//   - A barrier is written only under a permission for that exact (barrier, dispatcher, epoch). A writer that stops
//     reports the outcome of the write first.
package dispatcher
