// Package leader implements the leader's side of the node sessions, and the loops with which the Raft leader manages nodes. It is a part
// of the server, and is not meant for users.
//
// The state machine decides who owns what, but it has no clock and sends no messages. Something has to tell it that time has passed or
// that a node has fallen silent, and has to tell the nodes what it has decided. The leader does both, and can be replaced at any moment,
// in the middle of any of this work.
//
// The leader therefore keeps no plan that a successor would need. Its loops compare the applied state with what the nodes report, and
// propose a command or send an order to close the difference. Whatever is lost on the way is derived and sent again. A proposal that comes
// too late does no harm, because Apply checks it against the state of that moment. Everything else that the leader knows comes from the
// nodes' heartbeats, so a new leader can rebuild it.
//
// The package reads the state through a [Viewer], and changes it through a [Proposer]. It must not depend on gRPC or Raft.
//
// A [Leader] lasts as long as its process, and each call to [Leader.Run] serves one leader term. During a term the leader:
//
//   - acknowledges heartbeats, which renews the nodes' leases, after a log entry (tick.go) or a quorum check (renewal.go);
//   - advances the state machine's clock (logtime.go);
//   - expires the incarnations whose lease must have ended (expiry.go), unless it could not hear them itself (grace.go);
//   - derives orders from the state, and retransmits them until the state changes (orders.go);
//   - proposes the nodes' placement and barrier reports, unless they would change nothing (reports.go, barriers.go);
//   - polls the nodes that an overdue barrier is waiting for (barrier_poll.go);
//   - advances the watermarks once per second (watermarks.go);
//   - finds and stops orphans, which are placements that a node runs but the state does not assign to it (orphans.go);
//   - confirms a drain once both the state and the node show that the node is empty (draining.go);
//   - runs the scheduler, which places dispatchers and repairs stuck operators (plan.go);
//   - evaluates the health of changefeeds, and has nodes check their access to sources and sinks (health.go, checks.go).
//
// # Invariants
//
//   - Trackers, timers, queues and progress are discarded with the term. After Run returns, the term proposes nothing and sends
//     only Close messages.
//   - A heartbeat is acknowledged only after a tick of this term has accepted its incarnation. Either that tick or a quorum
//     check began after the heartbeat arrived.
//   - Orders carry the term and index of the state from which they were derived, and a session sends them in that order.
//   - Only a node reports a placement as stopped, because only the node knows that. If the node lacks a placement that the
//     state has, the leader sends a stop order, which prompts the report.
//   - A barrier report bypasses the log only if Apply would return the same result and change nothing.
//   - A watermark is proposed only with a minimum position for every running set, and no minimum exceeds the written position
//     of any member of its set. A running set consists of the running placements of one changefeed on one node.
//   - A rejected scheduler command is retried only after its subject changes, or with exponential backoff.
//   - If a node knows an epoch or a generation that this server has not issued, this server's state is stale. The server then
//     closes the session without sending orders.
//   - Every queue and map is bounded, and a slow session delays neither other sessions nor the loops.
//   - A loop that stops making progress ends the term, even while ticks still commit.
package leader
