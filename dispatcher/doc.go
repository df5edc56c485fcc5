// Package dispatcher turns a Go program into a Weir worker that replicates rows. It is meant for users who bring their own
// source or sink; the command "weir agent" is built on it too.
//
// A program creates a [Node] with a [Dialer] from package api/client, and with functions that return a [Source] and a [Sink]
// for a URI. The node then runs the dispatchers that the leader assigns to it. Each dispatcher reads one key range of one table
// from a [Reader], and writes it through a [SpanWriter]. The built-in sources and sinks are in the packages under
// dispatcher/source and dispatcher/sink, so importing this package links no database driver. examples/embed is a complete
// program.
//
// # What a sink must do
//
// A dispatcher can be reassigned at any time, even while its old owner is paused in the middle of a write. Two checks keep the
// old owner from writing afterwards:
//
//   - Every method of a SpanWriter that changes the sink receives a function allow, which checks the node's lease. The sink
//     must call it immediately before each side effect.
//   - A sink that can do so also stores the [Token] of the latest claim, and rejects older tokens in the same transaction as
//     the write. That holds even if the clocks are wrong. Any other sink must declare how long a write can take; see
//     [SinkProperties].
//
// # Guarantees
//
//   - An incarnation of a node starts a (dispatcher, epoch) pair at most once.
//   - allow succeeds only if the lease is valid according to a clock reading that it takes itself.
//   - A writer receives no change whose key is outside its span, whatever the source delivers.
//   - A dispatcher is reported as stopped only after its sink has returned and no write can start.
//   - A dispatcher blocks at every sync point, and at every schema change that affects it. These are its barriers. It writes no
//     row and reports no position beyond a barrier until the leader has acknowledged that the dispatcher has written or passed
//     it.
//   - A barrier is written only under a permission for that exact barrier, dispatcher and epoch.
//
// # Reading the code
//
// Registration, the lease, orders and reports are in internal/node/noderuntime, which knows nothing about rows. workload.go plugs
// replication into it. Then read worker.go for the life of a dispatcher and its parts, call.go for one fenced call to the sink,
// write.go for the main loop, and barrier.go for schema changes and sync points.
//
// Three packages below this directory belong to Weir's core and not to replication: dispatcher/session has the messages between nodes
// and the leader, leader the leader's loops, and leader/scheduler the placement policy. They import nothing from here.
package dispatcher
