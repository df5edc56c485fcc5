// Package control implements the loops with which the Raft leader manages nodes.
//
// It combines views of the applied state, node sessions, the server's half of the lease protocol, and the scheduler. It
// must not depend on gRPC or Raft, which it reaches through small interfaces.
//
// A [Leader] lasts as long as its process, and each call to [Leader.Run] serves one leader term. During a term the leader:
//
//   - proposes periodic ticks with the incarnations that sent heartbeats, and then acknowledges those heartbeats;
//   - derives orders from the state, without storing them, and retransmits them until the state changes;
//   - proposes placement and barrier reports, batched per node, unless the view shows that they are no-ops;
//   - polls the nodes that an overdue barrier is waiting for;
//   - advances watermarks once per second, as far as the state and the nodes' minimum positions allow;
//   - detects and stops orphans: placements that a node runs but the state does not assign to it;
//   - expires, by compare-and-set, incarnations whose lease must have ended;
//   - confirms a drain once both the state and the node show that the node is empty;
//   - runs the scheduler, which places dispatchers and repairs stuck operators.
//
// # Invariants
//
//   - Trackers, timers, queues and progress are discarded with the term. After Run returns, the term proposes nothing
//     and sends only Close messages.
//   - An ack is sent only after the tick that captured its heartbeat is applied here and has accepted the incarnation.
//   - Orders carry the term and index of their view, and a session sends them in that order. Unsent orders are derived
//     again from a newer state.
//   - Only a node reports a placement as stopped. If it lacks one that the state has, a stop order prompts the report.
//   - A barrier report bypasses the log only if Apply would return the same result and change nothing.
//   - A watermark is proposed only with a minimum for every running set, and no minimum exceeds the written position of
//     any member of its set.
//   - A rejected scheduler command is retried only after its subject changes, or with exponential backoff.
//   - An epoch or generation that this server has not issued proves the server stale. It then closes the session
//     without sending orders.
//   - Every queue and map is bounded, and a slow session delays neither other sessions nor the loops.
//   - A loop that stops making progress ends the term, even while ticks still commit.
package control
