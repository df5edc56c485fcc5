// Package scheduler decides where dispatchers should run. It is a pure function from a view of the state to proposed
// commands.
//
// Its other inputs are limits, reported row rates and the set of reachable nodes. It must not depend on clocks, sessions,
// leases or the log. Time is state-machine time, read from the view.
//
// [Make] runs these policies in order, sharing one budget per round:
//
//	repair   cancels stuck operators and fences the nodes they wait for, if the replicated policy enables it
//	place    starts absent dispatchers on the least loaded nodes, spreading each table
//	drain    moves dispatchers off draining nodes
//	balance  evens out dispatcher counts, then row rates
//	split    splits busy dispatchers at Input.SplitKeys, if fsm.SpanPolicy or Limits enables it
//	merge    merges adjacent idle dispatchers, likewise
//
// # Invariants
//
//   - Plans are deterministic: nothing depends on map order, clocks or randomness.
//   - The proposals and scans of a plan are bounded regardless of the number of dispatchers. The one exception: to find a
//     movable dispatcher on a node, a plan skips any number that no other node supports.
//   - Every destination supports the changefeed's source and sink.
//   - Every destination can take work in the view. If only draining nodes remain, running dispatchers stay where they are
//     and absent ones stay absent.
//   - Every operator request carries the epoch that it was planned for. Proposals are ordinary commands, which Apply may
//     reject because the state has changed since the view.
//   - Policies do not undo each other. Load balancing keeps counts within their slack, and a cooldown protects dispatchers
//     that were just placed, moved, split or merged.
package scheduler
