// Package explore is a bounded model checker for the real state machine and a model of the nodes that execute its orders.
//
// It uses only the public API of packages fsm and scenario, and must not depend on transports, clocks, Raft or the node runtime.
//
// A [World] is a model with a few nodes, tables and barriers and a set of enabled commands. [Explore] searches its reachable
// states breadth first. The actions are user requests, node reports (including late, duplicate and reordered ones), expiries,
// fencing, and the nodes' local steps. Every world begins as a new cluster does, by recording the highest feature level.
//
// # State space reduction
//
// A global state combines a state machine state with the nodes' states, of which there are far more. Each distinct state
// machine state is therefore interned (an [fsmState]). Each command is applied to it once, by fsm.State.Apply on a fork, and
// the result is memoized (an [edge]).
//
// Two state machine states are equivalent if they are equal after ids are replaced by their rank. Epochs, operator ids, log
// indexes, time and retained history (placements, finished operators, cached responses) are ignored.
// TestAuditRememberedSteps checks that this is sound, by comparing long random walks on real states with the memoized edges.
//
// # Network model
//
// Any order that was ever valid for a node may be delivered at any later time, repeatedly and in any order. That includes the
// orders that a deposed leader could still send. A node rejects orders from an older state than the newest order that it has
// executed. The model assumes the worst case for that protection: an order carries the oldest log position (a [mark]) at which it
// was valid, so executing it makes the node reject as few other orders as possible. Any report may enter the log repeatedly, at
// any time after it became true.
//
// # Properties
//
//   - Every state machine transition preserves fsm.CheckInvariants. Rejections change nothing, epochs are never reused, and
//     a placement ends only by its node's report or with its node's incarnation.
//   - In every global state, each key has at most one writer.
//   - In failsafe mode, no former owner commits beside a handler, and the state reports each one that still can.
//   - At a group's barrier, the shards' stores equal the values with which their current owners have arrived. A group's watermark
//     passes no shard.
//   - From every global state, all work in progress can finish once user requests and faults stop.
//
// A counterexample is printed as a script for `weir scenario run`.
package explore
