// Package scheduler decides where dispatchers should run. It is a part of the server, and is not meant for users.
//
// Work without an owner needs one quickly, and the load should be even. But every move interrupts work, and a broken node or a shard that
// kills its workers must not take the rest down. The rules that weigh these aims change often, so they cannot be part of Apply, where each
// change would need a feature level.
//
// The scheduler is therefore only an adviser. It is a pure function from a view of the state to proposed commands, which the leader calls
// in rounds, and [Explain] gives the reasons for its decisions. Apply admits those commands by the same rules as a user's, so a bad plan
// can delay work, but cannot give a dispatcher two owners.
//
// Its other inputs are limits, reported row rates, and which nodes can reach what. It must not depend on clocks, sessions,
// leases or the log. Time is state-machine time, and past failures are read from the placement history, so a new leader
// continues where its predecessor stopped.
//
// [Make] plans the changefeeds together and each shard group by itself. For each, it runs these policies in order:
//
//	repair    cancels stuck operators and fences the nodes they wait for, if the replicated policy enables it
//	undo      replaces broken shards when their group is resized back
//	isolate   retries shards that kill their workers, apart from the other shards
//	place     starts absent dispatchers
//	warm-ups  hands over the shards whose destinations have warmed up
//	evacuate  moves dispatchers off nodes that are draining or cannot reach their source or sink
//	audit     moves dispatchers that break a pin or a placement rule, and gathers lightly loaded changefeeds
//	balance   evens out the nodes' loads, relative to their weights
//	hosts     spreads groups with few shards over the hosts
//	resize    splits and merges shards, toward the count that is requested or that suits their load
//	split     splits busy dispatchers at Input.SplitKeys, if fsm.SpanPolicy or Limits enables it
//	merge     merges adjacent idle dispatchers, likewise
//
// # Invariants
//
//   - Plans are deterministic: nothing depends on map order, clocks or randomness.
//   - The proposals and scans of a plan are bounded regardless of the number of dispatchers. The exceptions: to find a
//     movable dispatcher on a node, a plan skips any number that belong to other changefeeds. It also passes over all running
//     operators if there are groups, and over the shards of a group whose workers or shards keep failing.
//   - Every destination is eligible: it supports the changefeed's source and sink, has its required labels, and is the node
//     of the dispatcher's pin, if there is one.
//   - Every destination can take work in the view. If only draining nodes remain, running dispatchers stay where they are
//     and absent ones stay absent.
//   - Running work goes to a node one dispatcher at a time until that node runs some of the same changefeed. A worker
//     then gets shards at a pace that grows with each success.
//   - Every operator request carries the epoch that it was planned for. Proposals are ordinary commands, which Apply may
//     reject because the state has changed since the view.
//   - Policies do not undo each other. Balancing keeps the placement rules and divides a changefeed only at twice the load at
//     which it is gathered, and a cooldown protects dispatchers that were just placed, moved, split or merged.
package scheduler
